package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testpg"
)

// TestTheOnlyReplicaHasADamagedSegment: the batch at offset 4 rots before its upload. Later
// segments reach the bucket, but no consumer, fork or erasure gets past the damage. When the
// operator has put the file back, the bucket gets all records.
func TestTheOnlyReplicaHasADamagedSegment(t *testing.T) {
	useProcesses(t)
	url := testpg.URL(t)
	broker, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": url,
		"varve.bucket.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "100",
		"log.retention.ms": "-1", "log.local.retention.ms": "-1", "log.segment.bytes": "1048576",
		"varve.metadata.standby.lag.ms": "0"})
	config := filepath.Join(filepath.Dir(logDir), "varve.properties")
	p := &pair{t: t, dirs: [2]string{logDir}, addr: addr,
		client: newClient(t, addr, kgo.DefaultProduceTopic("flights"),
			kgo.ProducerBatchCompression(kgo.NoCompression()))}
	restart := func(meanwhile func()) {
		if err := errors.Join(broker.cmd.Process.Signal(syscall.SIGTERM), broker.end(t)); err != nil {
			t.Fatalf("%v\n%s", err, broker.said())
		}
		meanwhile()
		broker, p.addr = startConfigured(t, config)
		p.client = newClient(t, p.addr)
	}

	settings := map[string]*string{"remote.log.copy.disable": new("true")}
	if _, err := kadm.NewClient(p.client).CreateTopic(t.Context(), 1, 1, settings, "flights"); err != nil {
		t.Fatal(err)
	}
	p.produce("abcdefghij")
	sound, err := os.ReadFile(p.file(0, 3))
	if err != nil {
		t.Fatal(err)
	}
	p.rot(0, 3, 1)
	p.set("remote.log.copy.disable", "false")
	broker.await(t, "uploads have skipped a damaged segment")

	restart(func() {})
	p.set("local.retention.ms", "1")
	const earliestLocal = -4 // KIP-405
	awaitOffset(t, p.client, earliestLocal, 3)
	p.consume(0, 1, 2, 3)
	p.wantStorageError(4)
	for _, cut := range [][]string{nil, {"--offset", "0:8"}, {"--at", "2999-01-01T00:00", "--dry-run"}} {
		said, err := forkFlights(t, config, append(cut, "check")...)
		if err == nil || !strings.Contains(said, "lacks offsets 3 to 5") || !strings.Contains(said, "--offset 0:3") {
			t.Errorf("a fork with %q: %v\n%s", cut, err, said)
		}
	}
	if said, err := forkFlights(t, config, "early", "--offset", "0:3"); err != nil {
		t.Errorf("a fork before the gap: %v\n%s", err, said)
	}

	// An operator may give the gap up. That fork goes on behind it.
	if said, err := forkFlights(t, config, "gapped", "--allow-gaps"); err != nil {
		t.Fatalf("a fork with --allow-gaps: %v\n%s", err, said)
	}
	reader := newClient(t, p.addr, kgo.ConsumeTopics("gapped"))
	var got []int64
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for !slices.Contains(got, 9) && ctx.Err() == nil {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, r.Offset) })
	}
	if want := []int64{0, 1, 2, 6, 7, 8, 9}; !slices.Equal(got, want) {
		t.Errorf("the fork with --allow-gaps has offsets %v, want %v", got, want)
	}

	// No record has this key, but nobody can know that of the damaged batch.
	erasure := startProgram(t, "topic", "erase", "flights", "--key", "z", "--no-confirm", "--config", config)
	erasure.await(t, "corrupt at byte")

	restart(func() {
		if err := os.WriteFile(p.file(0, 3), sound, 0o644); err != nil {
			t.Fatal(err)
		}
	})
	awaitOffset(t, p.client, earliestLocal, 10)
	p.consume(0, 1, 2, 3, 4, 5, 6, 7, 8, 9)
	verify := startProgram(t, "tier", "verify", "flights", "early", "--config", config)
	for _, command := range []*program{erasure, verify} {
		if err := command.end(t); err != nil {
			t.Errorf("%v\n%s", err, command.said())
		}
	}
	if said, err := forkFlights(t, config, "check"); err != nil || !strings.Contains(said, "0 to 9") {
		t.Errorf("a fork after the repair: %v\n%s", err, said)
	}
}

// wantStorageError checks that a fetch at offset gets no records, and an error that consumers
// retry.
func (p *pair) wantStorageError(offset int64) {
	p.t.Helper()
	topics, err := kadm.NewClient(p.client).ListTopics(p.t.Context(), "flights")
	if err != nil {
		p.t.Fatal(err)
	}
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset = offset
	partition.PartitionMaxBytes = 10 << 20
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "flights", TopicID: topics["flights"].ID,
		Partitions: []kmsg.FetchRequestTopicPartition{partition}}}

	eventually(p.t, func() error {
		resp, err := req.RequestWith(p.t.Context(), p.client.Broker(1))
		if err != nil {
			return err
		}
		got := resp.Topics[0].Partitions[0]
		if len(got.RecordBatches) > 0 {
			p.t.Fatalf("a fetch at offset %d gets %d bytes", offset, len(got.RecordBatches))
		}
		if got.ErrorCode != kerr.KafkaStorageError.Code {
			return fmt.Errorf("a fetch at offset %d gets error %d", offset, got.ErrorCode)
		}
		return nil
	})
}

// TestRemovedRecordsWithGaps: uploads have passed two segments, and the log begins behind the
// second one by now.
func TestRemovedRecordsWithGaps(t *testing.T) {
	useProcesses(t)
	c := newFaultCluster(t)
	c.Create(t, "payments", 1)
	c.Upload(t, "payments", 0, 5)
	c.SQL.Exec(t, `DELETE FROM remote_segment WHERE base_offset IN (10, 30)`)
	c.Expire(t, "payments", 0)
	c.SQL.Exec(t, `UPDATE partition SET log_start_offset = 40`)

	var said bytes.Buffer
	cmd := root()
	cmd.SetArgs([]string{"topic", "restore", "payments", "--records", "--as", "again", "--url", c.URL})
	cmd.SetOut(&said)
	err := cmd.ExecuteContext(context.WithValue(t.Context(), bucketKey{}, c.Bucket))
	for _, lacking := range []string{"10 to 19", "30 to 39"} {
		if err != nil || !strings.Contains(said.String(), "offsets "+lacking+" of partition 0 are not in the bucket") {
			t.Errorf("nothing of offsets %s: %v\n%s", lacking, err, &said)
		}
	}
}
