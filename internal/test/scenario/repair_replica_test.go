package scenario

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// fastScrubs is the shortest interval at which a broker reads its logs.
const fastScrubs = "varve.scrub.interval.ms=1000"

func (c *tieredCluster) file(broker int, base int64) string {
	return filepath.Join(c.logDirs[broker], "flights-0", fmt.Sprintf("%020d.log", base))
}

// rot changes a byte in the value of the nth batch of a segment.
func (c *tieredCluster) rot(broker int, base, n int64) {
	c.t.Helper()
	file, err := os.OpenFile(c.file(broker, base), os.O_WRONLY, 0)
	check(c.t, err)
	defer func() { _ = file.Close() }()
	if _, err := file.WriteAt([]byte("rotten"), n*300_000+150_000); err != nil {
		c.t.Fatal(err)
	}
}

// awaitSound waits until a segment has no damage, and the value of an offset.
func (c *tieredCluster) awaitSound(broker int, base int64, offset int) {
	c.t.Helper()
	eventually(c.t, func() error {
		data, err := os.ReadFile(c.file(broker, base))
		if err != nil || bytes.Contains(data, []byte("rotten")) || !bytes.Contains(data, []byte(third(offset))) {
			return fmt.Errorf("segment %d is not sound: %v\n%s", base, err, c.brokers[broker].Said())
		}
		return nil
	})
}

// setOnBroker changes a setting of the first broker (0) or of the second one (1).
func (c *tieredCluster) setOnBroker(broker int, name, value string) {
	c.t.Helper()
	eventually(c.t, func() error { // the client may not know the broker yet
		answers, err := c.admin.AlterBrokerConfigs(c.t.Context(),
			[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: name, Value: &value}}, int32(broker+1))
		if err != nil {
			return err
		}
		return answers[0].Err
	})
}

// TestReplicasRepairEachOther: before its upload, one segment rots on the leader and on the
// follower, in different places. So do another one on each of them, and the leader's active one.
// All are repaired, uploads go on, and a consumer reads every record.
func TestReplicasRepairEachOther(t *testing.T) {
	t.Parallel()
	c := startTiered(t, keepRecords, fastScrubs).addBroker()
	c.create(smallSegments, noUploads)
	c.fill(third, 0, 8)
	c.rot(0, 0, 1)
	c.rot(1, 0, 2)
	c.rot(1, 3, 0)
	c.awaitSound(1, 0, 2)
	c.awaitSound(1, 3, 3)

	c.rot(0, 3, 2)
	c.rot(0, 6, 0)
	c.set("flights", "remote.log.copy.disable=false")
	c.awaitSound(0, 0, 1)
	c.awaitSound(0, 3, 5)
	c.awaitSound(0, 6, 6)
	awaitTiered(t, c.client, 8)
	c.wantOffsets("flights", third, offsetsIn(0, 8))
}

// TestADamagedCompactedLogIsCopiedAnew: a cluster has no bucket. A batch rots on one replica while
// the other one compacts it away. The damaged replica is copied anew, and is in sync again.
func TestADamagedCompactedLogIsCopiedAnew(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for damaged, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()

			// Neither scrubber nor cleaner must find the damage before the other replica has
			// compacted. That one would still have the batch, and repair the segment with it.
			var own [2][]string
			own[damaged] = []string{"log.cleaner.backoff.ms=86400000", "varve.scrub.interval.ms=86400000"}
			c := newTiered(t, testpg.URL(t), "varve.bucket.url=", keepRecords, fastScrubs, fastCleaner)
			c.addBroker(own[0]...).addBroker(own[1]...)
			c.create(smallSegments, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0",
				"min.compaction.lag.ms=3600000")
			for i, key := range "abcbdef" {
				c.write(c.client, kgo.KeyStringRecord(string(key), third(i)))
			}
			c.rot(damaged, 0, 1)
			c.set("flights", "min.compaction.lag.ms=0")
			eventually(t, func() error {
				data, err := os.ReadFile(c.file(1-damaged, 0))
				if err != nil || bytes.Contains(data, []byte(third(1))) {
					return fmt.Errorf("the sound replica has not compacted: %v", err)
				}
				return nil
			})
			c.setOnBroker(damaged, "varve.scrub.interval.ms", "1000")
			c.setOnBroker(damaged, "log.cleaner.backoff.ms", "1000")

			c.brokers[damaged].Await(t, "the disk does not give back what was acknowledged")
			c.awaitSound(damaged, 0, 2)
			c.awaitCount(1, `SELECT count(*) FROM partition WHERE cardinality(isr) = 2`)
			if c.count(`SELECT count(*) FROM partition WHERE leader_epoch > 0`) != 1 {
				t.Error("the log was cut in the leader epoch in which it had been whole")
			}
			c.wantOffsets("flights", third, []int{0, 2, 3, 4, 5, 6})
		})
	}
}
