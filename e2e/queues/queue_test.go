//go:build e2e

package queues

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/internal/test/testshare"
)

var against = flag.String("against", "varve", "kafka runs TestClients against the reference Kafka")

const timeout = 90 * time.Second

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

type position struct {
	partition int32
	offset    int64
}

// A queue is a topic and a share group of the same name, with the histories of its records.
type queue struct {
	t          *testing.T
	addr, name string
	partitions int
	client     *kgo.Client
	admin      *kadm.Client

	clock, produced, delivered atomic.Int64

	mu        sync.Mutex
	histories map[position]*history
}

func newQueue(t *testing.T, addr string, partitions int, configs map[string]*string) *queue {
	q := &queue{t: t, addr: addr, name: strings.ReplaceAll(t.Name(), "/", "-"), partitions: partitions,
		histories: map[position]*history{}}
	q.client = q.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(4096))
	q.admin = kadm.NewClient(q.client)
	_, err := q.admin.CreateTopic(t.Context(), int32(partitions), -1, configs, q.name)
	q.must(err)
	return q
}

func (q *queue) must(errs ...error) {
	q.t.Helper()
	if err := errors.Join(errs...); err != nil {
		q.t.Fatal(err)
	}
}

func (q *queue) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(q.addr, ",")...),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.AlwaysRetryEOF(),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
	q.must(err)
	q.t.Cleanup(client.Close)
	return client
}

func (q *queue) configure(settings ...string) {
	q.t.Helper()
	q.must(testshare.Configure(q.t.Context(), q.client, q.name, settings...))
}

// note changes the history of a record.
func (q *queue) note(at position, change func(*history)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.histories[at] == nil {
		q.histories[at] = &history{}
	}
	change(q.histories[at])
}

func (q *queue) noteDelivery(at position, d *delivery) {
	q.note(at, func(h *history) {
		if h.deliveries = append(h.deliveries, d); len(h.deliveries) == 1 {
			q.delivered.Add(1)
		}
	})
}

func (q *queue) noteConfirmed(deliveries []*delivery) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := q.clock.Add(1)
	for _, d := range deliveries {
		d.confirmed = now
	}
}

// produce writes n records to the partitions in turn, and cycles through their kinds.
func (q *queue) produce(n int, timestamp time.Time, kinds ...string) error {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: q.name, Partition: int32(i % q.partitions), Timestamp: timestamp,
			Value: fmt.Appendf(nil, "%s-%d", kinds[i%len(kinds)], q.produced.Add(1))}
	}
	ctx, cancel := context.WithTimeout(q.t.Context(), 2*timeout)
	defer cancel()
	if err := q.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	for _, r := range records {
		q.note(position{r.Partition, r.Offset}, func(h *history) { h.value = string(r.Value) })
	}
	return nil
}

// awaitDrained waits until the group has finished all records.
func (q *queue) awaitDrained() {
	q.t.Helper()
	testcluster.Eventually(q.t, timeout, func() error {
		ends, listErr := q.admin.ListEndOffsets(q.t.Context(), q.name)
		groups, err := q.admin.DescribeShareGroupOffsets(q.t.Context(), q.name)
		if err := errors.Join(listErr, ends.Error(), err, groups.Error()); err != nil {
			return err
		}
		for p := range int32(q.partitions) {
			o, ok := groups[q.name].Offsets.Lookup(q.name, p)
			// Kafka stores a new start offset only with its next write.
			if end := ends[q.name][p].Offset; !ok || o.Lag != 0 || o.StartOffset != end && *against != "kafka" {
				return fmt.Errorf("partition %d ends at %d, and the group is at %+v", p, end, o)
			}
		}
		return nil
	})
}

func (q *queue) enableDeadLetters() {
	_, err := q.admin.CreateTopic(q.t.Context(), 3, -1,
		map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dlq."+q.name)
	q.must(err)
	q.configure("errors.deadletterqueue.topic.name=dlq."+q.name, "errors.deadletterqueue.copy.record.enable=true")
}

func (q *queue) readDeadLetters() {
	ctx, cancel := context.WithTimeout(q.t.Context(), timeout)
	defer cancel()
	var left int64
	testcluster.Eventually(q.t, timeout, func() error {
		ends, err := q.admin.ListEndOffsets(ctx, "dlq."+q.name)
		left = 0
		ends.Each(func(o kadm.ListedOffset) { left += o.Offset })
		return errors.Join(err, ends.Error())
	})
	for reader := q.newClient(kgo.ConsumeTopics("dlq." + q.name)); left > 0; {
		fetches := reader.PollFetches(ctx)
		q.must(fetches.Err())
		for _, r := range fetches.Records() {
			left--
			headers := map[string]string{}
			for _, h := range r.Headers {
				headers[h.Key] = string(h.Value)
			}
			number := func(name string) int { return q.number(headers["__dlq.errors."+name]) }
			q.note(position{int32(number("partition")), int64(number("offset"))}, func(h *history) {
				h.deadLetters = append(h.deadLetters, deadLetter{string(r.Value), number("delivery.count")})
			})
		}
	}
}

func (q *queue) number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		q.t.Error(err)
	}
	return n
}

// check fails the test with a few examples of each violation that rule finds.
func (q *queue) check(rule func(*history) string) {
	q.t.Helper()
	q.mu.Lock()
	defer q.mu.Unlock()
	found := map[string]int{}
	for at, h := range q.histories {
		if v := rule(h); v != "" {
			if found[v]++; found[v] <= 3 {
				q.t.Errorf("%q at %+v: %s: deliveries %v, dead letters %v", h.value, at, v, h.deliveries, h.deadLetters)
			}
		}
	}
	if len(found) > 0 {
		q.t.Errorf("of %d records: %v", len(q.histories), found)
	}
}
