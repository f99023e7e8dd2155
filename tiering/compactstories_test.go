package tiering

import (
	"math/rand/v2"
	"testing"
	"time"
)

// These histories are too rare among the random ones.

// tieredStory begins at feature level 5, with segments that are never joined.
func tieredStory(t *testing.T) *tieredWorld {
	t.Helper()
	w := newWorld(t, openDirs(t))
	t.Cleanup(w.end)
	x := w.raiseLevel(rand.New(rand.NewPCG(1, 0)), &coverage{})
	x.segmentBytes = 1
	x.setPolicy(true)
	for _, b := range x.brokers {
		b.learn()
	}
	return x
}

// checkAllMixtures draws so many that none of a short history is left out.
func (x *tieredWorld) checkAllMixtures() {
	for range 50 {
		x.checkMixtures()
	}
}

func TestATombstoneInAnOpenTransactionHasDeletedNothingYet(t *testing.T) {
	t.Parallel()
	x := tieredStory(t)
	x.put(0, "old", "key")
	x.rollLeader()
	x.put(1, "", "key")
	x.rollLeader()
	x.endTxn(1, true)
	x.uploadAll()
	x.pass(unlimited)

	x.sweepAll()
	x.wait()
	x.compactAll()
	x.checkAllMixtures()
}

func TestAMarkerOutlivesTheObjectsWithItsRecords(t *testing.T) {
	t.Parallel()
	x := tieredStory(t)
	x.put(1, "old", "key")
	x.putPlainRecord()
	x.rollLeader()
	x.endTxn(1, true)
	x.putPlainRecord()
	x.compactAll()
	x.sweepAll()
	x.wait()

	// The first pass takes the record, and the second stamps the marker, which lies below the horizon.
	for range 3 {
		x.put(0, "new", "key")
		x.compactAll()
		x.checkAllMixtures()
	}
}

// purge has b compact its log until the tombstones that may go are gone.
func (x *tieredWorld) purge(b *broker) {
	for range 2 {
		x.putPlainRecord()
		b.fetch(x.leader.log.End())
		b.roll()
		b.compact()
		x.now = x.now.Add(2 * time.Hour)
	}
}

func TestAReplicaThatHasMissedTheUpgradeServesItsOwnLog(t *testing.T) {
	t.Parallel()
	x := tieredStory(t)
	late := x.brokers[1]
	late.stale = policy(true)
	x.put(0, "old", "key")
	late.fetch(1)
	x.compactAll()
	x.put(0, "", "key")
	x.purge(late)

	late.learn()
	x.check()
	x.elect(late)
	x.settle()
}

func TestWithoutUploadsReplicasKeepTheTombstonesOfValuesInTheBucket(t *testing.T) {
	t.Parallel()
	x := tieredStory(t)
	x.put(0, "old", "key")
	x.wait()
	x.compactAll()
	x.wait()
	x.switchUploads(false)
	x.put(0, "", "key")
	x.purge(x.brokers[1])

	x.startConsumer()
	x.consume(x.consumers[0], x.leader, 1)
	x.consume(x.consumers[0], x.brokers[1], 100)
	x.catchUp()
}
