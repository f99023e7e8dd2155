package cli

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testpg"
)

// TestAFollowersDiskHealsTheBucket: somebody deletes the segments in the bucket. The leader keeps
// nothing for long on its disk, but a follower does: consumers read everything from the start.
func TestAFollowersDiskHealsTheBucket(t *testing.T) {
	const records = 4
	bucket := t.TempDir()
	url := testpg.URL(t)
	var addr string
	for id, retention := range []string{"1", "-1"} { // of the leader and of the follower
		_, at, _ := startBroker(t, map[string]string{"node.id": fmt.Sprint(id + 1), "varve.metadata.url": url,
			"varve.bucket.url": "file://" + bucket, "remote.log.manager.task.interval.ms": "100",
			"log.local.retention.ms": retention, "log.retention.ms": "-1", "log.segment.bytes": "1048576",
			"varve.metadata.standby.lag.ms": "0"})
		if id == 0 {
			addr = at
		}
	}

	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = "flights"
	topic.NumPartitions = -1
	topic.ReplicationFactor = -1
	topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = append(create.Topics, topic)
	eventually(t, func() error { // the second broker may not be known yet
		resp, err := create.RequestWith(t.Context(), client)
		if err == nil && resp.Topics[0].ErrorCode != 0 {
			err = fmt.Errorf("creating the topic: error %d", resp.Topics[0].ErrorCode)
		}
		return err
	})
	for i := range records {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(large(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitTiered(t, client, records-1)
	const earliestLocal = -4 // KIP-405
	awaitOffset(t, client, earliestLocal, records-1)

	removed := 0
	err := filepath.WalkDir(bucket, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".log") && !strings.HasSuffix(path, ".idx") {
			return err
		}
		removed++
		return os.Remove(path)
	})
	if err != nil || removed != 2*(records-1) {
		t.Fatalf("%d objects were removed, %v", removed, err)
	}

	// A consumer waits for the records that are lost, and its broker reports them.
	consumer := newClient(t, addr, kgo.ConsumeTopics("flights"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()
	for next := 0; next < records; {
		fetched := consumer.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("nothing at offset %d: %v", next, fetched.Err())
		}
		fetched.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(next) || string(r.Value) != large(next) {
				t.Errorf("offset %d after %d, %d bytes", r.Offset, next-1, len(r.Value))
			}
			next++
		})
	}
}
