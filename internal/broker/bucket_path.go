package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/admin/health"
	"varve/internal/replication/bucketpath"
	"varve/internal/replication/topicdefaults"
	"varve/metadata"
	"varve/replica"
)

// paths counts the led partitions that have chosen the bucket, by path and topic.
func (b *broker) paths() map[bucketpath.Path]map[metadata.TopicID]int {
	all := map[bucketpath.Path]map[metadata.TopicID]int{bucketpath.Bucket: {}, bucketpath.Fallback: {},
		bucketpath.Refusing: {}}
	b.partitions.Each(func(p *replica.Partition) {
		if topics := all[p.BucketPath().Path()]; topics != nil {
			topics[p.Key().TopicID]++
		}
	})
	return all
}

func (b *broker) isRefusing() bool { return len(b.paths()[bucketpath.Refusing]) > 0 }

// probeAccess is takeover.AccessConfig.Probe.
func (b *broker) probeAccess(_ context.Context, write bool) error {
	_, err := sharedProbe(&b.healthProbes, fmt.Sprint("access ", write), storeProbeTimeout,
		func(ctx context.Context) (bool, error) {
			err := b.tier.ProveOwnership(ctx)
			if err != nil || !write {
				return false, err
			}
			return b.tier.CanFence(ctx) // its PUT leaves no new object
		})
	return err
}

func (b *broker) replicationFacts() *health.ReplicationFacts {
	paths := b.paths()
	slow, onePartition := b.replication.Producers.Names(time.Now())
	return &health.ReplicationFacts{Fallback: slices.Collect(maps.Keys(paths[bucketpath.Fallback])),
		Refusing:      slices.Collect(maps.Keys(paths[bucketpath.Refusing])),
		SlowProducers: slow, OnePartitionProducers: onePartition, ByDefault: topicdefaults.ViaBucket(b.current()),
		NoFallback: topicdefaults.ViaBucket(b.current()) && b.current().BucketPath.DefaultFallback == "none",
		CanFence:   b.canFence()}
}

// fenceProbeLife is how long health reports go by one probe of the store, which takes two PUTs.
const fenceProbeLife = 10 * time.Minute

// A fenceProbe is what the store has answered at some time.
type fenceProbe struct {
	at       time.Time
	canFence bool
}

// canFence returns health.ReplicationFacts.CanFence. It takes up to storeProbeTimeout.
func (b *broker) canFence() *bool {
	if b.bucket == nil || !b.node.IsController() || !health.NeedsFences(b.publisher.Image()) {
		return nil
	}
	if last := b.fenceProbe.Load(); last != nil && time.Since(last.at) < fenceProbeLife {
		return new(last.canFence)
	}

	canFence, err := sharedProbe(&b.healthProbes, "fence", storeProbeTimeout, b.tier.CanFence)
	if err != nil {
		return nil
	}
	b.fenceProbe.Store(&fenceProbe{at: time.Now(), canFence: canFence})
	return &canFence
}

var pathPartitions = prometheus.NewDesc("varve_replication_path_partitions",
	"Led partitions with varve.replication.path=bucket, by the path in use: bucket, fallback or refusing.",
	[]string{"path"}, nil)

// pathMetrics implements prometheus.Collector.
type pathMetrics struct{ b *broker }

func (pathMetrics) Describe(out chan<- *prometheus.Desc) { out <- pathPartitions }

func (m pathMetrics) Collect(out chan<- prometheus.Metric) {
	for path, topics := range m.b.paths() {
		sum := 0
		for _, n := range topics {
			sum += n
		}
		out <- prometheus.MustNewConstMetric(pathPartitions, prometheus.GaugeValue, float64(sum), string(path))
	}
}
