package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/admin"
	"varve/internal/admin/fork"
	"varve/internal/config"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/metadata"
)

// TestAllReplicasHaveTheSameDamage: the batch at offset 4 rots on both replicas before its upload.
// Later segments reach the bucket, also under the next leader. Then the follower gets its file
// back. The leader repairs its own from that and fills the gap, and a consumer reads each record
// once from the bucket.
func TestAllReplicasHaveTheSameDamage(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, keepRecords, without("auto.leader.rebalance.enable", "the test chooses the leader")).addBroker()
	c.create(smallSegments, noUploads)
	c.fill(third, 0, 10)
	sound, err := os.ReadFile(c.file(0, 3))
	check(t, err)

	// A running broker has the batch in memory, and would repair the other one from there.
	c.lose()
	c.rot(0, 3, 1)
	c.rot(1, 3, 1)
	c.start(0)
	c.start(1)
	c.makeLeader(0)
	c.set("flights", "remote.log.copy.disable=false")
	c.awaitLive("0-3 6-9")

	c.makeLeader(1)
	c.fill(third, 10, 13)
	c.awaitLive("0-3 6-9 9-12")
	c.wantOffsets("flights", third, offsetsIn(0, 4))

	file, err := os.OpenFile(c.file(0, 3), os.O_WRONLY, 0)
	check(t, err)
	_, err = file.WriteAt(sound, 0)
	check(t, errors.Join(err, file.Close()))
	c.awaitLive("0-3 3-6 6-9 9-12")
	c.awaitSound(1, 3, 4)

	c.set("flights", "local.retention.ms=1")
	awaitOffset(t, c.client, earliestLocal, 12)
	c.wantOffsets("flights", third, offsetsIn(0, 13))
}

// awaitLive waits until the live segments have these ranges of offsets.
func (c *tieredCluster) awaitLive(ranges string) {
	c.t.Helper()
	query := fmt.Sprintf(`SELECT count(*) FROM (SELECT string_agg(base_offset || '-' || end_offset, ' '
		ORDER BY base_offset) AS ranges FROM remote_segment WHERE state = %d) AS live WHERE ranges = '%s'`,
		metadata.SegmentLive, ranges)
	c.awaitCount(1, query)
}

// makeLeader has the first broker (0) or the second one (1) lead.
func (c *tieredCluster) makeLeader(broker int32) {
	c.t.Helper()
	var order kadm.AlterPartitionAssignmentsReq
	order.Assign("flights", 0, []int32{broker + 1, 2 - broker})
	eventually(c.t, func() error {
		_, err := c.admin.AlterPartitionAssignments(c.t.Context(), order)
		if err == nil {
			_, err = c.admin.ElectLeaders(c.t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"flights": {0: {}}})
		}
		if c.count(fmt.Sprintf(`SELECT count(*) FROM partition WHERE leader = %d`, broker+1)) != 1 {
			return fmt.Errorf("broker %d does not lead: %v", broker+1, err)
		}
		return nil
	})
}

// TestAGapIsFilledWhileAForkWaits: the moment of the fork lies in a gap of one partition, so the
// command finds its end behind the gap. The gap is filled while it waits for another partition.
// The fork would have records from after the moment.
func TestAGapIsFilledWhileAForkWaits(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := newFaultCluster(t)
	c.Create(t, "payments", 2)
	c.Upload(t, "payments", 0, 3)
	c.SQL.Exec(t, `DELETE FROM remote_segment WHERE base_offset = 10`)
	c.Upload(t, "payments", 1, 1)
	cfg, err := config.NewBroker(map[string]string{"varve.bucket.url": "file:///in-memory"})
	check(t, err)

	ended := make(chan error, 1)
	go func() {
		_, err := (&admin.Service{Config: cfg, Store: c.Store}).Fork(
			context.WithValue(t.Context(), testcli.BucketKey{}, c.Bucket), admin.Superuser{},
			fork.Request{Topic: "payments", As: "check", At: new(testfault.Stamp(15))}, nil)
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
