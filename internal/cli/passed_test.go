package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin"
	"varve/internal/config"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestAllReplicasHaveTheSameDamage: the batch at offset 4 rots on both replicas before its upload.
// Later segments reach the bucket, also under the next leader. Then the follower gets its file
// back. The leader repairs its own from that and fills the gap, and a consumer reads each record
// once from the bucket.
func TestAllReplicasHaveTheSameDamage(t *testing.T) {
	useProcesses(t)
	p := &pair{t: t, url: testpg.URL(t)}
	bucket := t.TempDir()
	for i := range p.brokers {
		p.brokers[i], p.addr, p.dirs[i] = startBroker(t, map[string]string{"node.id": fmt.Sprint(i + 1),
			"varve.metadata.url": p.url, "varve.bucket.url": "file://" + bucket, "log.segment.bytes": "1048576",
			"remote.log.manager.task.interval.ms": "100", "log.retention.ms": "-1", "log.local.retention.ms": "-1",
			"varve.metadata.standby.lag.ms": "0", "auto.leader.rebalance.enable": "false"})
	}
	p.connect()
	eventually(t, func() error { // the first broker may not be known yet
		_, err := kadm.NewClient(p.client).CreateTopic(t.Context(), 1, 2,
			map[string]*string{"remote.log.copy.disable": new("true")}, "flights")
		return err
	})
	p.produce("abcdefghij")
	sound, err := os.ReadFile(p.file(0, 3))
	if err != nil {
		t.Fatal(err)
	}

	// A running broker has the batch in memory, and would repair the other one from there.
	for i, broker := range p.brokers {
		if err := errors.Join(broker.cmd.Process.Signal(syscall.SIGTERM), broker.end(t)); err != nil {
			t.Fatalf("%v\n%s", err, broker.said())
		}
		p.rot(i, 3, 1)
	}
	for i, dir := range p.dirs {
		p.brokers[i], p.addr = startConfigured(t, filepath.Join(filepath.Dir(dir), "varve.properties"))
	}
	p.connect()
	p.makeLeader(0)
	p.set("remote.log.copy.disable", "false")
	p.awaitLive("0-3 6-9")

	p.makeLeader(1)
	for offset := 10; offset < 13; offset++ {
		p.produceAt(offset)
	}
	p.awaitLive("0-3 6-9 9-12")
	p.consume(0, 1, 2, 3)

	file, err := os.OpenFile(p.file(0, 3), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = file.WriteAt(sound, 0)
	if err := errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
	p.awaitLive("0-3 3-6 6-9 9-12")
	p.awaitSound(1, 3, 4)

	p.set("local.retention.ms", "1")
	const earliestLocal = -4 // KIP-405
	awaitOffset(t, p.client, earliestLocal, 12)
	p.consume(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12)
}

// connect gives p a client of the broker at addr.
func (p *pair) connect() {
	p.client = newClient(p.t, p.addr, kgo.DefaultProduceTopic("flights"),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
}

// produceAt sends the batch whose value tells offset.
func (p *pair) produceAt(offset int) {
	p.t.Helper()
	if err := p.client.ProduceSync(p.t.Context(), kgo.KeyStringRecord("z", third(offset))).FirstErr(); err != nil {
		p.t.Fatal(err)
	}
}

// awaitLive waits until the live segments have these ranges of offsets.
func (p *pair) awaitLive(ranges string) {
	p.t.Helper()
	query := fmt.Sprintf(`SELECT count(*) FROM (SELECT string_agg(base_offset || '-' || end_offset, ' '
		ORDER BY base_offset) AS ranges FROM remote_segment WHERE state = %d) AS live WHERE ranges = '%s'`,
		metadata.SegmentLive, ranges)
	eventually(p.t, func() error {
		if testpg.Count(p.t, p.url, query) != 1 {
			return fmt.Errorf("the bucket does not have %s:\n%s\n%s", ranges, p.brokers[0].said(), p.brokers[1].said())
		}
		return nil
	})
}

// makeLeader has the first broker (0) or the second one (1) lead.
func (p *pair) makeLeader(broker int32) {
	p.t.Helper()
	admin := kadm.NewClient(p.client)
	var order kadm.AlterPartitionAssignmentsReq
	order.Assign("flights", 0, []int32{broker + 1, 2 - broker})
	eventually(p.t, func() error {
		_, err := admin.AlterPartitionAssignments(p.t.Context(), order)
		if err == nil {
			_, err = admin.ElectLeaders(p.t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"flights": {0: {}}})
		}
		if testpg.Count(p.t, p.url, fmt.Sprintf(`SELECT count(*) FROM partition WHERE leader = %d`, broker+1)) != 1 {
			return fmt.Errorf("broker %d does not lead: %v", broker+1, err)
		}
		return nil
	})
}

// TestAGapIsFilledWhileAForkWaits: the moment of the fork lies in a gap of one partition, so the
// command finds its end behind the gap. The gap is filled while it waits for another partition.
// The fork would have records from after the moment.
func TestAGapIsFilledWhileAForkWaits(t *testing.T) {
	useProcesses(t)
	c := newFaultCluster(t)
	c.Create(t, "payments", 2)
	c.Upload(t, "payments", 0, 3)
	c.SQL.Exec(t, `DELETE FROM remote_segment WHERE base_offset = 10`)
	c.Upload(t, "payments", 1, 1)
	cfg, err := config.NewBroker(map[string]string{"varve.bucket.url": "file:///in-memory"})
	if err != nil {
		t.Fatal(err)
	}

	ended := make(chan error, 1)
	go func() {
		_, err := (&admin.ForkTask{Topic: "payments", As: "check", At: new(testfault.Stamp(15))}).Do(
			context.WithValue(t.Context(), bucketKey{}, c.Bucket),
			admin.Environment{Cfg: cfg, Store: c.Store, Out: io.Discard, Caller: admin.Superuser{}})
		ended <- err
	}()
	eventually(t, func() error {
		if wanted, err := c.Store.WantedUploads(t.Context()); len(wanted) == 0 {
			return fmt.Errorf("the command asks for no upload: %v", err)
		}
		return nil
	})

	gap := c.BeginUpload(t, c.Lead(t, "payments", 0), 10, 20)
	if err := errors.Join(c.Store.CommitSegment(t.Context(), gap, 30),
		c.Store.PromiseUpload(t.Context(), c.Lead(t, "payments", 1).TopicPartition, 10, 10)); err != nil {
		t.Fatal(err)
	}
	wantError(t, <-ended, "lacks offsets 10 to 19")
}
