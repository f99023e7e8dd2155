package replica

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/metadata"
)

const (
	// openTransactionsInterval is how often the list of open transactions is updated.
	openTransactionsInterval = 10 * time.Second
	// longTransaction is from when on the metrics name a transaction.
	longTransaction = time.Minute
	// abortDelay is how long after transaction.max.timeout.ms the coordinator must have aborted a
	// transaction. One that is open for longer hangs (LATE_TRANSACTION_BUFFER_MS in
	// ProducerStateManager).
	abortDelay = 5 * time.Minute
)

// openTransactions knows since when the oldest open transaction of each partition led here is open.
// Such a transaction holds back consumers that read committed records, compaction, and uploads to the bucket
// while the disk has room.
type openTransactions struct {
	m       *Manager
	open    *prometheus.Desc
	hanging *prometheus.Desc

	mu struct {
		sync.Mutex
		oldest map[metadata.TopicPartition]openTransaction
	}
}

// An openTransaction is the oldest one of its partition.
type openTransaction struct {
	partition *Partition
	producer  int64 // its id
	first     int64 // its first offset
	// seen is when this broker saw it first. The records' own timestamps are whatever the client
	// says.
	seen    time.Time
	hanging bool
}

func newOpenTransactions(m *Manager) *openTransactions {
	return &openTransactions{m: m,
		open: prometheus.NewDesc("varve_replica_open_transaction_seconds",
			"For how long the oldest transaction of a partition led here is open, if that is more than a minute. It "+
				"holds back uploads and compaction.", []string{"topic", "partition", "producer_id"}, nil),
		hanging: prometheus.NewDesc("kafka_server_replicamanager_partitionswithlatetransactionscount",
			"Partitions led here with a transaction that its coordinator should have aborted.", nil, nil)}
}

// run updates the list from time to time, until the manager closes.
func (o *openTransactions) run() {
	for {
		select {
		case <-time.After(openTransactionsInterval):
			o.update(time.Now())
		case <-o.m.ctx.Done():
			return
		}
	}
}

// update notes which transactions are the oldest ones now, and logs a warning for each that hangs.
func (o *openTransactions) update(now time.Time) {
	tooLong := time.Duration(o.m.cfg.Broker().TransactionMaxTimeoutMs)*time.Millisecond + abortDelay
	o.mu.Lock()
	before := o.mu.oldest
	o.mu.Unlock()

	oldest := map[metadata.TopicPartition]openTransaction{}
	for key, p := range *o.m.partitions.Load() {
		t, found := oldestTransaction(p)
		if !found {
			continue
		}

		t.seen = now
		if known := before[key]; known.partition == p && known.producer == t.producer && known.first == t.first {
			t = known
		}

		// As in Kafka, only the operator aborts a transaction that hangs (KIP-664).
		if !t.hanging && now.Sub(t.seen) > tooLong {
			t.hanging = true
			remedy := fmt.Sprintf("if `varve cluster txn describe-producers --hanging` lists it, abort it with "+
				"`varve cluster txn abort --topic %s --partition %d --start-offset %d`", p.topic, p.key.Partition,
				t.first)
			if p.mirrorState().IsReadOnly() {
				remedy = "see varve mirror status, or abort it at the mirror's source"
			}
			o.m.cfg.Logger.Warn("a transaction hangs", "topic", p.topic, "partition", p.key.Partition,
				"producer", t.producer, "first_offset", t.first, "took", now.Sub(t.seen).Round(time.Second),
				"hint", "it holds back readers, uploads and compaction: "+remedy)
		}

		oldest[key] = t
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.oldest = oldest
}

// oldestTransaction returns false if p is not led here, or has no open transaction.
func oldestTransaction(p *Partition) (openTransaction, bool) {
	l := p.log.Load()
	if l == nil || !p.Leading() {
		return openTransaction{}, false
	}

	first, open := l.FirstUnstable()
	if !open {
		return openTransaction{}, false
	}
	for _, producer := range l.Producers() {
		if producer.TxnStartOffset == first {
			return openTransaction{partition: p, producer: producer.ProducerID, first: first}, true
		}
	}
	return openTransaction{}, false // it has ended meanwhile
}

// Describe implements prometheus.Collector.
func (o *openTransactions) Describe(ch chan<- *prometheus.Desc) {
	ch <- o.open
	ch <- o.hanging
}

// Collect implements prometheus.Collector.
func (o *openTransactions) Collect(ch chan<- prometheus.Metric) {
	o.mu.Lock()
	defer o.mu.Unlock()
	hanging := 0

	for key, t := range o.mu.oldest {
		if t.hanging {
			hanging++
		}
		if age := time.Since(t.seen); age > longTransaction {
			ch <- prometheus.MustNewConstMetric(o.open, prometheus.GaugeValue, age.Seconds(), t.partition.topic,
				strconv.Itoa(int(key.Partition)), strconv.FormatInt(t.producer, 10))
		}
	}
	ch <- prometheus.MustNewConstMetric(o.hanging, prometheus.GaugeValue, float64(hanging))
}
