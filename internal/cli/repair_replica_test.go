package cli

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testpg"
)

// A pair is two brokers with the topic flights, which the first one leads.
type pair struct {
	t       *testing.T
	url     string
	brokers [2]*program
	dirs    [2]string
	addr    string
	client  *kgo.Client
}

// startPair starts the brokers with a bucket, or without one if that is empty. The brokers in
// dozing (0 or 1) neither scrub nor compact until their settings are changed.
func startPair(t *testing.T, bucket string, topicSettings map[string]string, dozing ...int) *pair {
	t.Helper()
	p := &pair{t: t, url: testpg.URL(t)}
	for i := range p.brokers {
		settings := map[string]string{"node.id": fmt.Sprint(i + 1), "varve.metadata.url": p.url,
			"remote.log.manager.task.interval.ms": "100", "log.local.retention.ms": "-1", "log.retention.ms": "-1",
			"log.segment.bytes": "1048576", "log.cleaner.backoff.ms": "100", "varve.scrub.interval.ms": "1000"}
		if bucket != "" {
			settings["varve.bucket.url"] = "file://" + bucket
		}
		if slices.Contains(dozing, i) {
			settings["log.cleaner.backoff.ms"] = "86400000"
			settings["varve.scrub.interval.ms"] = "86400000"
		}
		p.brokers[i], p.addr, p.dirs[i] = startBroker(t, settings)
	}
	p.client = newClient(t, p.addr, kgo.DefaultProduceTopic("flights"),
		kgo.ProducerBatchCompression(kgo.NoCompression()))

	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = "flights"
	topic.NumPartitions = -1
	topic.ReplicationFactor = -1
	topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}}
	for name, value := range topicSettings {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = append(create.Topics, topic)
	eventually(t, func() error { // the second broker may not be known yet
		resp, err := create.RequestWith(t.Context(), p.client)
		if err == nil && resp.Topics[0].ErrorCode != 0 {
			err = fmt.Errorf("creating the topic: error %d", resp.Topics[0].ErrorCode)
		}
		return err
	})
	return p
}

// third is a value of which three fill a segment.
func third(i int) string { return fmt.Sprintf("%-300000d", i) }

// produce sends a batch for each key. The value tells its offset.
func (p *pair) produce(keys string) {
	p.t.Helper()
	for i, key := range keys {
		r := kgo.KeyStringRecord(string(key), third(i))
		if err := p.client.ProduceSync(p.t.Context(), r).FirstErr(); err != nil {
			p.t.Fatal(err)
		}
	}
}

func (p *pair) file(broker int, base int64) string {
	return filepath.Join(p.dirs[broker], "flights-0", fmt.Sprintf("%020d.log", base))
}

// rot changes a byte in the value of the nth batch of a segment.
func (p *pair) rot(broker int, base, n int64) {
	p.t.Helper()
	file, err := os.OpenFile(p.file(broker, base), os.O_WRONLY, 0)
	if err != nil {
		p.t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	if _, err := file.WriteAt([]byte("rotten"), n*300_000+150_000); err != nil {
		p.t.Fatal(err)
	}
}

// awaitSound waits until a segment has no damage, and the value of an offset.
func (p *pair) awaitSound(broker int, base int64, offset int) {
	p.t.Helper()
	eventually(p.t, func() error {
		data, err := os.ReadFile(p.file(broker, base))
		if err != nil || bytes.Contains(data, []byte("rotten")) || !bytes.Contains(data, []byte(third(offset))) {
			return fmt.Errorf("segment %d is not sound: %v\n%s", base, err, p.brokers[broker].said())
		}
		return nil
	})
}

func (p *pair) set(name, value string) {
	p.t.Helper()
	_, err := kadm.NewClient(p.client).AlterTopicConfigs(p.t.Context(),
		[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: name, Value: &value}}, "flights")
	if err != nil {
		p.t.Fatal(err)
	}
}

// setOnBroker changes a setting of the first broker (0) or of the second one (1).
func (p *pair) setOnBroker(broker int, name, value string) {
	p.t.Helper()
	eventually(p.t, func() error { // the client may not know the broker yet
		answers, err := kadm.NewClient(p.client).AlterBrokerConfigs(p.t.Context(),
			[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: name, Value: &value}}, int32(broker+1))
		if err != nil {
			return err
		}
		return answers[0].Err
	})
}

// consume checks that a consumer gets the records at offsets, and no others before them.
func (p *pair) consume(offsets ...int) {
	p.t.Helper()
	consumer := newClient(p.t, p.addr, kgo.ConsumeTopics("flights"))
	ctx, cancel := context.WithTimeout(p.t.Context(), processTime)
	defer cancel()
	for len(offsets) > 0 {
		fetched := consumer.PollRecords(ctx, 1)
		if ctx.Err() != nil {
			p.t.Fatalf("nothing at offset %d: %v", offsets[0], fetched.Err())
		}
		fetched.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(offsets[0]) || string(r.Value) != third(offsets[0]) {
				p.t.Fatalf("offset %d with %.10q, want %d", r.Offset, r.Value, offsets[0])
			}
			offsets = offsets[1:]
		})
	}
}

// TestReplicasRepairEachOther: before its upload, one segment rots on the leader and on the
// follower, in different places. So do another one on each of them, and the leader's active one.
// All are repaired, uploads go on, and a consumer reads every record.
func TestReplicasRepairEachOther(t *testing.T) {
	p := startPair(t, t.TempDir(), map[string]string{"remote.log.copy.disable": "true"})
	p.produce("abcdefgh")
	p.rot(0, 0, 1)
	p.rot(1, 0, 2)
	p.rot(1, 3, 0)
	p.awaitSound(1, 0, 2)
	p.awaitSound(1, 3, 3)

	p.rot(0, 3, 2)
	p.rot(0, 6, 0)
	p.set("remote.log.copy.disable", "false")
	p.awaitSound(0, 0, 1)
	p.awaitSound(0, 3, 5)
	p.awaitSound(0, 6, 6)
	awaitTiered(t, p.client, 8)
	p.consume(0, 1, 2, 3, 4, 5, 6, 7)
}

// TestADamagedCompactedLogIsCopiedAnew: a cluster has no bucket. A batch rots on one replica while
// the other one compacts it away. The damaged replica is copied anew, and is in sync again.
func TestADamagedCompactedLogIsCopiedAnew(t *testing.T) {
	for damaged, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			// Neither scrubber nor cleaner must find the damage before the other replica has
			// compacted. That one would still have the batch, and repair the segment with it.
			p := startPair(t, "", map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0",
				"min.compaction.lag.ms": "3600000"}, damaged)
			p.produce("abcbdef")
			p.rot(damaged, 0, 1)
			p.set("min.compaction.lag.ms", "0")
			eventually(t, func() error {
				data, err := os.ReadFile(p.file(1-damaged, 0))
				if err != nil || bytes.Contains(data, []byte(third(1))) {
					return fmt.Errorf("the sound replica has not compacted: %v", err)
				}
				return nil
			})
			p.setOnBroker(damaged, "varve.scrub.interval.ms", "1000")
			p.setOnBroker(damaged, "log.cleaner.backoff.ms", "1000")

			p.brokers[damaged].await(t, "the disk does not give back what was acknowledged")
			p.awaitSound(damaged, 0, 2)
			eventually(t, func() error {
				if testpg.Count(t, p.url, `SELECT count(*) FROM partition WHERE cardinality(isr) = 2`) != 1 {
					return fmt.Errorf("the replica is not in sync:\n%s", p.brokers[damaged].said())
				}
				return nil
			})
			if testpg.Count(t, p.url, `SELECT count(*) FROM partition WHERE leader_epoch > 0`) != 1 {
				t.Error("the log was cut in the leader epoch in which it had been whole")
			}
			p.consume(0, 2, 3, 4, 5, 6)
		})
	}
}
