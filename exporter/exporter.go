// Package exporter tells Prometheus about partitions, topics and groups, under the names that
// dashboards for kafka_exporter and for Kafka's JMX exporter read.
//
//	families.go    the metrics, in the order in which they get room
//	scrape.go      the series of one scrape, and their limit
//	partitions.go  series of the cluster and of partitions
//	tier.go        series of the bucket (KIP-405)
//	lag.go         series of groups
//	queues.go      series of share groups
//	survey.go      how the lag is found out, between scrapes
//
// # Invariants
//
//   - A scrape reads memory only. It waits neither for Postgres, nor for another broker, a disk or
//     the bucket.
//   - One broker tells each series that is about the cluster, so that sums over all brokers are
//     right: the controller, a partition's leader, or a group's coordinator.
//   - Nothing is done while nobody scrapes.
package exporter

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/internal/share/sharestats"
	"varve/metadata"
	"varve/replica"
	"varve/tiering"
)

// Config of an Exporter. All fields but Tier and ShareStats are required.
type Config struct {
	Self   metadata.BrokerID
	Broker func() *config.Broker  // current settings, dynamic ones included
	Image  func() *metadata.Image // never nil
	// Replaced returns true if other brokers have by now what the image gives to this one.
	Replaced func() bool

	Partitions *replica.Manager
	Tier       *tiering.Manager // nil without a bucket
	Offsets    OffsetStore
	ShareStats sharestats.Source
	// Members returns how many members each group has that this broker coordinates.
	Members func(ctx context.Context) (map[string]int, error)
	// Ask sends a request to a broker, which may be this one.
	Ask    func(ctx context.Context, broker metadata.BrokerID, req kmsg.Request) (kmsg.Response, error)
	Logger *slog.Logger
}

// OffsetStore reads committed offsets of many groups. Implemented by internal/store/postgres. Each method
// returns the offsets of whole groups, limit at most, and how many it has left unread.
type OffsetStore interface {
	PositionsInShards(ctx context.Context, shards []int32, limit int) ([]metadata.Position, int, error)
	PositionsInPartitions(ctx context.Context, tps []metadata.TopicPartition, limit int) ([]metadata.Position, int,
		error)
}

// An Exporter is a prometheus.Collector. It tells the lag of groups only while Run runs.
type Exporter struct {
	cfg     Config
	now     func() time.Time
	scraped chan struct{}          // holds a signal if there was a scrape since Run last looked
	latest  atomic.Pointer[survey] // nil: there is none
}

// New returns an exporter, which the caller has to register.
func New(cfg Config) *Exporter {
	return &Exporter{cfg: cfg, now: time.Now, scraped: make(chan struct{}, 1)}
}

// Describe implements prometheus.Collector.
func (e *Exporter) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range descs {
		ch <- desc
	}
	ch <- leftOutDesc
	ch <- surveyFailedDesc
}

// Collect implements prometheus.Collector.
func (e *Exporter) Collect(ch chan<- prometheus.Metric) {
	select {
	case e.scraped <- struct{}{}:
	default:
	}

	var s scrape
	e.addLogs(&s)
	if e.cfg.Tier != nil {
		e.addTierActivity(&s)
	}

	// Others tell these series by now, and this broker's image is out of date.
	if !e.cfg.Replaced() {
		im := e.cfg.Image()
		e.addCluster(&s, im)
		e.addPartitions(&s, im)
		e.addLag(&s, im)
		if e.cfg.Tier != nil {
			e.addTierSizes(&s, im)
		}
	}

	s.send(ch, int(e.cfg.Broker().MetricsMaxSeries))
	latest := e.latest.Load()
	ch <- prometheus.MustNewConstMetric(surveyFailedDesc, prometheus.GaugeValue, oneIf(latest != nil && latest.failed))
}

// led returns the partition if this broker leads it, and otherwise nil.
func (e *Exporter) led(tp metadata.TopicPartition) *replica.Partition {
	p, err := e.cfg.Partitions.Partition(tp)
	if err != nil || !p.Leading() {
		return nil
	}
	return p
}
