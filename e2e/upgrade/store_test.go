//go:build e2e

package upgrade

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
)

// layouts are the ways in which a topic is kept. Each phase of an upgrade makes a topic of each,
// named after both.
var layouts = []struct {
	name       string
	partitions int32
	replicas   int16
	configs    map[string]string
}{
	{"tiered", 2, 3, map[string]string{"segment.bytes": "1048576", "local.retention.ms": "1000"}},
	{"local", 2, 3, map[string]string{"segment.bytes": "1048576", "remote.storage.enable": "false"}},
	// The first copy for the bucket seals the active segment, and the cleaner then removes what is
	// superseded in it. So nothing may be: the last batch is an hour younger than the others, and
	// segment.ms gives it a segment of its own.
	{"compacted", 1, 3, map[string]string{"segment.bytes": "1048576", "cleanup.policy": "compact",
		"min.cleanable.dirty.ratio": "0", "segment.ms": "1800000"}},
	{"stamped", 1, 3, map[string]string{"message.timestamp.type": "LogAppendTime", "compression.type": "zstd"}},
	{"moved", 1, 2, nil},
}

// codecs are those that a client can compress with.
var codecs = []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(),
	kgo.Lz4Compression(), kgo.ZstdCompression()}

const (
	recordsPerCodec = 250  // to each partition
	valueSize       = 3000 // about: a partition has three segments and more
	keys            = 40
	// deletedBelow is what DeleteRecords leaves as the start of the partitions 1: inside a segment,
	// not at its edge.
	deletedBelow = 123
)

// store makes topics of every layout, writes every kind of record to them, and has groups commit
// offsets. It returns when the tier and the cleaner have done all that there is to do, so that
// nothing but a fault changes any of it later.
func (c *cluster) store(phase string, level feature.Level) {
	c.t.Helper()
	begun := time.Now()
	var names []string
	for _, l := range layouts {
		name := phase + "-" + l.name
		names = append(names, name)
		configs := map[string]*string{}
		for key, value := range l.configs {
			configs[key] = &value
		}

		_, err := c.admin.CreateTopic(c.t.Context(), l.partitions, l.replicas, configs, name)
		c.must(err)
		for p := range l.partitions {
			for i, codec := range codecs {
				c.write(name, p, codec, c.first.Add(time.Duration(i)*time.Second))
			}
			c.sendBatch(name, p)
		}
	}

	written := time.Now()
	for _, l := range []string{"tiered", "local"} {
		c.deleteRecords(phase+"-"+l, 1)
	}
	c.moveReplicas(phase + "-moved")
	c.commitOffsets(phase, names)

	c.awaitBucketOnly(phase + "-tiered")
	if level < feature.BucketCompaction {
		c.awaitCompacted(written)
	} else {
		c.awaitCompactedInBucket(phase + "-compacted")
	}
	c.t.Logf("%s: stored in %v", phase, time.Since(begun).Round(100*time.Millisecond))
}

// write sends records with and without keys, values and headers to a partition, compressed with one
// codec, a millisecond after another.
func (c *cluster) write(topic string, p int32, codec kgo.CompressionCodec, first time.Time) {
	c.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Broker(1).Addr), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(100_000))
	c.must(err)
	defer cl.Close()

	random := rand.New(rand.NewPCG(uint64(first.UnixNano()), uint64(p)))
	records := make([]*kgo.Record, recordsPerCodec)
	for i := range records {
		r := &kgo.Record{Partition: p, Key: fmt.Appendf(nil, "key-%d", random.IntN(keys)),
			Timestamp: first.Add(time.Duration(i) * time.Millisecond)}
		if i%7 != 0 { // else it is null: a tombstone where the topic is compacted
			r.Value = make([]byte, valueSize/2+random.IntN(valueSize))
			for at := range r.Value[:len(r.Value)*9/10] { // the rest is there for the codec
				r.Value[at] = byte(random.Uint32())
			}
		}
		if i%5 == 0 {
			r.Headers = []kgo.RecordHeader{{Key: "ключ", Value: []byte("значение")}, {Key: "twice", Value: nil},
				{Key: "twice", Value: []byte{}}}
		}
		if i%11 == 0 && !strings.HasSuffix(topic, "compacted") {
			r.Key = nil
		}
		records[i] = r
	}

	c.must(cl.ProduceSync(c.t.Context(), records...).FirstErr())
}

// deleteRecords moves the log start of a partition.
func (c *cluster) deleteRecords(topic string, p int32) {
	c.t.Helper()
	var to kadm.Offsets
	to.AddOffset(topic, p, deletedBelow, -1)
	deleted, err := c.admin.DeleteRecords(c.t.Context(), to)
	c.must(err, deleted.Error())
}

// moveReplicas gives the only partition of a topic with two replicas the broker that has none, in
// place of its leader.
func (c *cluster) moveReplicas(topic string) {
	c.t.Helper()
	replicas := func() []int32 {
		topics, err := c.admin.ListTopics(c.t.Context(), topic)
		c.must(err, topics.Error())
		return topics[topic].Partitions[0].Replicas
	}
	was := replicas()
	target := []int32{was[1], 1 + 2 + 3 - was[0] - was[1]}
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, target)
	moved, err := c.admin.AlterPartitionAssignments(c.t.Context(), req)
	c.must(err, moved.Error())
	testcluster.Eventually(c.t, wait, func() error {
		if now := replicas(); fmt.Sprint(now) != fmt.Sprint(target) {
			return fmt.Errorf("%s is on %v, not on %v", topic, now, target)
		}
		return nil
	})
}

// awaitBucketOnly waits until the history of a topic's partitions is in the bucket only: the local
// logs have nothing of the first half.
func (c *cluster) awaitBucketOnly(topic string) {
	c.t.Helper()
	testcluster.Eventually(c.t, wait, func() error {
		ends := c.list(c.admin.ListEndOffsets, topic)
		for _, o := range c.list(c.admin.ListLocalLogStartOffsets, topic)[topic] {
			if end := ends[topic][o.Partition].Offset; o.Offset < end/2 {
				return fmt.Errorf("%s-%d ends at %d, and its local log begins at %d still", topic, o.Partition, end,
					o.Offset)
			}
		}
		return nil
	})
}

// awaitCompacted waits until every broker's cleaner has found nothing to do, some time after the
// last record was written.
func (c *cluster) awaitCompacted(written time.Time) {
	c.t.Helper()
	settled := written.Add(time.Second) // followers learn the high watermark with their next fetch
	testcluster.Eventually(c.t, wait, func() error {
		for i, b := range c.Brokers() {
			last := b.Metric(c.t, "varve_replica_cleaner_last_run_seconds")
			dirty := b.Metric(c.t, "kafka_log_logcleanermanager_max_dirty_percent")
			if last < float64(settled.UnixMilli())/1000 || dirty > 0 {
				return fmt.Errorf("broker %d: the cleaner looked last at %.1f, and %.0f%% are dirty", i+1, last, dirty)
			}
		}
		return nil
	})
}

// awaitCompactedInBucket waits until consumers get one record for each key of a topic, and the last batch.
func (c *cluster) awaitCompactedInBucket(topic string) {
	c.t.Helper()
	ends := c.list(c.admin.ListEndOffsets, topic)
	testcluster.Eventually(c.t, wait, func() error {
		records := state{}
		c.addRecords(records, "record", ends)
		if want := keys + sentRecords; len(records) != want {
			return fmt.Errorf("%s has %d records, want %d", topic, len(records), want)
		}
		return nil
	})
}
