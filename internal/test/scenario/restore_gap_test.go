package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// loseWithGap loses a cluster whose topic has so many records, each in a tail object of its own. The bucket lacks the
// second one, until arrive is called.
func loseWithGap(t *testing.T, records int, settings ...string) (c *tieredCluster, key string, arrive func()) {
	testenv.CI(t)
	t.Parallel()
	c = startTiered(t, fastBackups, fastTails)
	c.create(settings...)
	moment := backedUpMoment(t, c.brokers[0])
	var paths []string
	for i := range records {
		c.produce(c.client, fmt.Sprint(i))
		paths = append(paths, c.awaitTail(int64(i+1)))
	}
	c.lose()
	c.removeBackupsAfter(moment)

	late := filepath.Join(t.TempDir(), "late")
	check(t, os.Rename(paths[1], late))
	return c, strings.TrimPrefix(paths[1], c.bucket+"/"), func() { check(t, os.Rename(late, paths[1])) }
}

// wantRefusal runs a restore without disks, and wants it to fail with texts.
func (c *tieredCluster) wantRefusal(database string, flags []string, texts ...string) {
	c.t.Helper()
	said, err := c.tryRestore(database, append(flags, "--disks-lost")...)
	for _, text := range texts {
		if err == nil || !strings.Contains(said, text) {
			c.t.Fatalf("%v, want %q in\n%s", err, text, said)
		}
	}
}

func TestARestoreWaitsForAnObjectThatLaterOnesProve(t *testing.T) {
	c, key, arrive := loseWithGap(t, 6)
	database := testpg.URL(t)
	c.wantRefusal(database, []string{"--dry-run"}, "removes offsets 1 to 5 of flights-0", key, "--allow-loss")
	c.wantRefusal(database, nil, "the restore is not complete", key, "--allow-loss")

	arrive()
	said, err := c.tryRestore(database, "--disks-lost")
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	c.startAnew(database)
	c.wantAll("flights", "0:0=about 0 1:1=about 1 2:2=about 2 3:3=about 3 4:4=about 4 5:5=about 5")
}

// On the bucket path, the next object says that the missing record was acknowledged.
func TestALossThatIsGivenUpIsNoSuccess(t *testing.T) {
	c, key, _ := loseWithGap(t, 3, strictSettings...)
	database := testpg.URL(t)
	c.wantRefusal(database, nil, "the restore is not complete", key)
	c.wantRefusal(database, []string{"--allow-loss"}, "the restore is complete, but has given up offsets 1 to 2")
	c.startAnew(database)
	c.wantAll("flights", "0:0=about 0")
}

func TestARestoreDoesNotWaitForAnObjectThatWasOnItsWay(t *testing.T) {
	c, _, _ := loseWithGap(t, 3)
	said, err := c.tryRestore(testpg.URL(t), "--disks-lost")
	if err != nil || !strings.Contains(said, "offsets 1 to 2 are lost") {
		t.Errorf("%v\n%s", err, said)
	}
}

// After a restart, the broker would have shipped the records again if their object had only been on its way.
func TestARestoreWaitsForAnObjectOfAnEarlierRun(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastBackups, fastTails)
	c.create()
	var paths []string
	for i := range 5 {
		if i == 3 {
			c.brokers[0].Stop(t)
			c.start(0)
		}
		c.produce(c.client, fmt.Sprint(i))
		paths = append(paths, c.awaitTail(int64(i+1)))
	}
	c.lose()

	check(t, os.Remove(paths[1]))
	c.wantRefusal(testpg.URL(t), nil, "the restore is not complete", strings.TrimPrefix(paths[1], c.bucket+"/"))
}
