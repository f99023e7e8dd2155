package scenario

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testenv"
)

// TestTheOnlyReplicaHasADamagedSegment: the batch at offset 4 rots before its upload. Later
// segments reach the bucket, but no consumer, fork or erasure gets past the damage. When the
// operator has put the file back, the bucket gets all records.
func TestTheOnlyReplicaHasADamagedSegment(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, keepRecords)
	c.create(smallSegments, noUploads)
	c.fill(third, 0, 10)
	sound, err := os.ReadFile(c.file(0, 3))
	check(t, err)
	c.rot(0, 3, 1)
	c.set("flights", "remote.log.copy.disable=false")
	c.brokers[0].Await(t, "uploads have skipped a damaged segment")

	for range 2 { // also before the jobs have looked at the partition
		c.brokers[0].StopNeedingDisk(t)
		c.start(0)
	}
	c.set("flights", "local.retention.ms=1")
	awaitOffset(t, c.client, earliestLocal, 3)
	c.wantOffsets("flights", third, offsetsIn(0, 4))
	c.wantStorageError(4)
	for _, cut := range []string{"", "--offset 0:8", "--at 2999-01-01T00:00 --dry-run"} {
		c.refuses("topic fork flights check "+cut, "lacks offsets 3 to 5", "--offset 0:3")
	}
	c.says("topic fork flights early --offset 0:3")

	// An operator may give the gap up. That fork goes on behind it.
	c.says("topic fork flights gapped --allow-gaps")
	c.wantOffsets("gapped", third, []int{0, 1, 2, 6, 7, 8, 9})

	// No record has this key, but nobody can know that of the damaged batch.
	erasure := c.begin("erase", "flights", "--key", "z", "--no-confirm")
	erasure.Await(t, "corrupt at byte")

	c.brokers[0].StopNeedingDisk(t)
	check(t, os.WriteFile(c.file(0, 3), sound, 0o644))
	c.start(0)
	awaitOffset(t, c.client, earliestLocal, 10)
	c.wantOffsets("flights", third, offsetsIn(0, 10))
	c.says("tier verify flights early --max-rate 0")
	if err := erasure.End(t); err != nil {
		t.Errorf("%v\n%s", err, erasure.Said())
	}
	c.says("topic fork flights check", "0 to 9")
}

// wantStorageError checks that a fetch at offset gets no records, and an error that consumers
// retry.
func (c *tieredCluster) wantStorageError(offset int64) {
	c.t.Helper()
	topics, err := c.admin.ListTopics(c.t.Context(), "flights")
	check(c.t, err)
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset = offset
	partition.PartitionMaxBytes = 10 << 20
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "flights", TopicID: topics["flights"].ID,
		Partitions: []kmsg.FetchRequestTopicPartition{partition}}}

	eventually(c.t, func() error {
		resp, err := req.RequestWith(c.t.Context(), c.client.Broker(1))
		if err != nil {
			return err
		}
		got := resp.Topics[0].Partitions[0]
		if len(got.RecordBatches) > 0 {
			c.t.Fatalf("a fetch at offset %d gets %d bytes", offset, len(got.RecordBatches))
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
	testenv.CI(t)
	t.Parallel()
	c := newFaultCluster(t)
	c.Create(t, "payments", 1)
	c.Upload(t, "payments", 0, 5)
	c.SQL.Exec(t, `DELETE FROM remote_segment WHERE base_offset IN (10, 30)`)
	c.Expire(t, "payments", 0)
	c.SQL.Exec(t, `UPDATE partition SET log_start_offset = 40`)

	said, err := typedCommand("topic restore payments --records --as again").output(t, c)
	for _, lacking := range []string{"10 to 19", "30 to 39"} {
		if err != nil || !strings.Contains(said, "offsets "+lacking+" of partition 0 are not in the bucket") {
			t.Errorf("nothing of offsets %s: %v\n%s", lacking, err, said)
		}
	}
}
