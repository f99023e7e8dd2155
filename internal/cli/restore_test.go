package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testminio"
	"varve/internal/test/testpg"
)

// TestTheBucketIsEnough: Postgres and all disks are lost. What is left is the bucket in a real
// MinIO, and from it the topic comes back with its settings and records, and the group with its
// offset. The backup knows half of the segments, so the restore has to list the others.
func TestTheBucketIsEnough(t *testing.T) {
	useProcesses(t)
	bucket := startMinIOBucket(t)
	settings := func(url string) map[string]string {
		return map[string]string{"node.id": "1", "varve.metadata.url": url, "varve.bucket.url": bucket,
			"varve.backup.interval.ms": "100", "remote.log.manager.task.interval.ms": "100",
			"group.initial.rebalance.delay.ms": "0"}
	}
	p, addr, _ := startBroker(t, settings(testpg.URL(t)))
	ctx, cancel := context.WithTimeout(t.Context(), 3*processTime)
	defer cancel()

	// Each segment has one record, and the last segment is never sealed.
	const records = 8
	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(client)
	small := "1048576"
	if _, err := admin.CreateTopic(ctx, 1, 1, map[string]*string{"segment.bytes": &small}, "flights"); err != nil {
		t.Fatal(err)
	}
	for i := range records / 2 {
		mustProduce(t, client, large(i))
	}
	committed := kadm.Offsets{}
	committed.AddOffset("flights", 0, 2, -1)
	if err := admin.CommitAllOffsets(ctx, "readers", committed); err != nil {
		t.Fatal(err)
	}
	awaitTiered(t, client, records/2-1)
	moment := backedUpMoment(t, p)
	for i := records / 2; i < records; i++ {
		mustProduce(t, client, large(i))
	}
	awaitTiered(t, client, records-1)
	p.kill(t)

	fresh := testpg.EmptyURL(t)
	restore := startProgram(t, "restore", "--wait=0",
		"--bucket", bucket, "--metadata", fresh, "--disks-lost", "--until",
		moment.Format(time.RFC3339Nano))
	if err := restore.end(t); err != nil || !strings.Contains(restore.said(), "\n4 segments were uploaded after") {
		t.Fatalf("%v\n%s", err, restore.said())
	}

	p, addr, _ = startBroker(t, settings(fresh))
	client = newClient(t, addr, kgo.ConsumeTopics("flights"), kgo.ConsumerGroup("readers"))
	for want := 2; want < records-1; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d records: %v\n%s\n%s", want, err, restore.said(), p.said())
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(want) || string(r.Value) != large(want) {
				t.Fatalf("%.9q at offset %d, want %d", r.Value, r.Offset, want)
			}
			want++
		})
	}

	configs, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, "flights")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range configs[0].Configs {
		if c.Key == "segment.bytes" && c.MaybeValue() != small {
			t.Errorf("segment.bytes=%s", c.MaybeValue())
		}
	}
}

// startMinIOBucket returns the URL of an empty bucket, for the processes that the test starts.
func startMinIOBucket(t *testing.T) string {
	t.Helper()
	s := testminio.Start(t)
	s.Bucket(t, "logs")
	t.Setenv("AWS_ACCESS_KEY_ID", s.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s.SecretKey)
	return "s3://logs/varve?path-style=true&region=us-east-1&endpoint=http://" + s.Endpoint
}

// large returns a value that no other one shares a segment with.
func large(i int) string { return fmt.Sprintf("%-700000d", i) }

// awaitTiered waits until the bucket has the first records of topic flights up to offset end.
func awaitTiered(t *testing.T, client *kgo.Client, end int64) {
	t.Helper()
	const latestTiered = -5 // KIP-1005
	awaitOffset(t, client, latestTiered, end-1)
}

// awaitOffset waits until ListOffsets answers at least offset for a special timestamp of topic
// flights.
func awaitOffset(t *testing.T, client *kgo.Client, timestamp, offset int64) {
	t.Helper()
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = timestamp
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = "flights"
	topic.Partitions = append(topic.Partitions, partition)
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	req.Topics = append(req.Topics, topic)

	eventually(t, func() error {
		resp, err := req.RequestWith(t.Context(), client)
		if err != nil {
			return err
		}
		if at := resp.Topics[0].Partitions[0].Offset; at < offset {
			return fmt.Errorf("offset %d for %d, want %d", at, timestamp, offset)
		}
		return nil
	})
}

// TestNoBackupsOfTheDatabaseOfBefore: a cluster was restored from the bucket, and a broker with the
// database of before still runs. It writes no more backups, from which the next restore would
// begin.
func TestNoBackupsOfTheDatabaseOfBefore(t *testing.T) {
	useProcesses(t)
	bucket := t.TempDir()
	p, _, _ := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": testpg.URL(t),
		"varve.bucket.url": "file://" + bucket, "varve.backup.interval.ms": "100",
		"remote.log.manager.task.interval.ms": "3600000"})
	awaitBackup(t, p)
	if err := os.WriteFile(bucket+"/varve-owner", []byte("restored"), 0o600); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() error {
		at, err := lastBackup(p)
		if err == nil && at > 0 {
			err = errors.New("the broker goes on with backups")
		}
		return err
	})
}

// awaitBackup waits until the bucket has the metadata as it is now.
func awaitBackup(t *testing.T, p *program) {
	t.Helper()
	awaitBackupAfter(t, p, time.Now())
}

// awaitBackupAfter waits for a backup that is later than moment by the clock of Postgres.
func awaitBackupAfter(t *testing.T, p *program, moment time.Time) {
	t.Helper()
	began := float64(moment.UnixMilli()) / 1000
	eventually(t, func() error {
		// A backup of the same millisecond may have read the database before the caller's change.
		at, err := lastBackup(p)
		if err == nil && at <= began {
			err = fmt.Errorf("the last backup was taken at %f", at)
		}
		return err
	})
}

// backedUpMoment returns a moment whose backup has the metadata as it is now, and no later change.
func backedUpMoment(t *testing.T, p *program) time.Time {
	t.Helper()
	awaitBackup(t, p)
	moment := time.Now()

	// A backup has the time at which it begins, and reads a little later. One may have just begun.
	awaitBackup(t, p)
	return moment
}

// lastBackup returns of when the last backup is, in seconds since 1970; 0: the broker writes none.
func lastBackup(p *program) (at float64, err error) {
	return metricOf(p, "varve_backup_timestamp_seconds")
}
