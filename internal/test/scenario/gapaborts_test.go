package scenario

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestAbortsOfAGapSurviveForksAndRestores: a damaged segment has the marker that aborts the record
// at offset 0, and uploads pass it. No consumer of committed records gets that record: not from a
// fork, not when the topic is deleted and restored, and not when only the bucket is left.
func TestAbortsOfAGapSurviveForksAndRestores(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups, keepRecords)
	c.endTransactionsInOneSegment()
	c.rot(0, 2, 0)
	c.set("flights", "remote.log.copy.disable=false")
	c.awaitLive("0-1 1-2 5-7")

	// A transaction that is open where a fork ends counts as aborted there.
	committed := map[string]string{"before": "", "inside": "", "behind": "1:=1 5:=5", "whole": "1:=1 5:=5 7:=7"}
	for _, fork := range []string{"before --offset 0:2", "inside --offset 0:4", "behind --offset 0:7", "whole"} {
		c.says("topic fork flights --allow-gaps "+fork, "has these records")
	}
	for topic, want := range committed {
		c.wantAll(topic, want)
	}

	// The operator gives the gap up. Its own transaction index goes with it.
	c.brokers[0].StopNeedingDisk(t)
	files, err := filepath.Glob(strings.TrimSuffix(c.file(0, 0), "0.log") + "[012].*")
	check(t, err)
	for _, file := range files {
		check(t, os.Remove(file))
	}
	c.start(0)
	c.deleteTopic("flights")
	c.says("topic restore flights --as back", "topic back is back")
	committed["back"] = committed["whole"]
	c.client = c.newClient() // the first one remembers the old name for the topic's id
	c.wantAll("back", committed["back"])

	awaitBackup(t, c.brokers[0])
	c.lose()
	database := testpg.URL(t)
	if said, err := c.tryRestore(database, "--disks-lost"); !strings.Contains(said, "the restore is complete, but") {
		t.Fatalf("%v\n%s", err, said)
	}
	c.startAnew(database)
	for topic, want := range committed {
		c.wantAll(topic, want)
	}
}

// endTransactionsInOneSegment makes topic flights without uploads, and writes these segments:
//
//   - offset 0: a record of producer a
//   - offset 1: a record of producer c
//   - offsets 2 to 4: a record outside of transactions, the abort of a, and the commit of c
//   - offsets 5 and 6: another record of a, and its commit
//   - offset 7: a record outside of transactions
func (c *tieredCluster) endTransactionsInOneSegment() {
	c.t.Helper()
	c.create(smallSegments, noUploads)
	a, other := c.newClient(kgo.TransactionalID("a")), c.newClient(kgo.TransactionalID("c"))
	beginWith(c.t, a, large(0))
	beginWith(c.t, other, large(1))
	mustProduce(c.t, c.client, large(2))
	c.endAt(a, kgo.TryAbort, 3)
	c.endAt(other, kgo.TryCommit, 4)
	beginWith(c.t, a, large(5))
	c.endAt(a, kgo.TryCommit, 6)
	mustProduce(c.t, c.client, large(7))
}
