package scenario

import (
	"os"
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestAFollowersDiskHealsTheBucket: somebody deletes the segments in the bucket. The leader keeps
// nothing for long on its disk, but a follower does: consumers read everything from the start.
func TestAFollowersDiskHealsTheBucket(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := newTiered(t, testpg.URL(t), keepRecords)
	c.addBroker("log.local.retention.ms=1").addBroker("log.local.retention.ms=-1").create(smallSegments)
	c.fill(large, 0, 4)
	awaitTiered(t, c.client, 3)
	awaitOffset(t, c.client, earliestLocal, 3)

	objects := append(c.objects(".log"), c.objects(".idx")...)
	if len(objects) != 6 {
		t.Fatalf("the bucket has %q", objects)
	}
	for _, path := range objects {
		check(t, os.Remove(path))
	}

	// A consumer waits for the records that are lost, and its broker reports them.
	c.wantOffsets("flights", large, offsetsIn(0, 4))
}
