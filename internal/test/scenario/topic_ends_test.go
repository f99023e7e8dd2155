package scenario

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
)

// TestTransactionsOfRemovedRecords: records come back of two transactions that end in later
// segments. Consumers of committed records see those of the committed one alone, and what is
// written behind them. While the bucket does not have the ends, the command says so.
func TestTransactionsOfRemovedRecords(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastRetention)
	c.create(smallSegments)
	aborts, commits := c.newClient(kgo.TransactionalID("aborts")), c.newClient(kgo.TransactionalID("commits"))
	beginWith(t, aborts, large(0))
	beginWith(t, commits, large(1))
	c.fill(large, 2, 4)
	c.endAt(aborts, kgo.TryAbort, 4)
	c.endAt(commits, kgo.TryCommit, 5)
	awaitTiered(t, c.client, 3)
	c.deleteRecords(2)

	const restore = "topic restore flights --records --as removed"
	c.refuses(restore, "a transaction has its end in no segment")
	c.fill(large, 6, 8)
	awaitTiered(t, c.client, 6)
	c.says(restore)
	c.wantAll("removed", "1:=1")
}

// TestTheEndOfATransactionIsRemoved: the bucket has a record of a transaction. All records are
// deleted before it gets the marker, which is uploaded all the same. If uploads are switched off,
// the record comes back without the marker, and the command says what is unknown.
func TestTheEndOfATransactionIsRemoved(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for _, stopUploads := range []bool{false, true} {
		c := startTiered(t, fastRetention)
		c.create(smallSegments)
		producer := c.newClient(kgo.TransactionalID("commits"))
		beginWith(t, producer, large(0))
		mustProduce(t, producer, large(1))
		c.endAt(producer, kgo.TryCommit, 2)
		awaitTiered(t, c.client, 1)
		c.set("flights", fmt.Sprint("remote.log.copy.disable=", stopUploads))
		c.deleteRecords(latest)

		said := c.says("topic restore flights --records --as removed")
		if strings.Contains(said, "transactions from offset 0 on count as aborted") != stopUploads {
			t.Errorf("with remote.log.copy.disable=%v:\n%s", stopUploads, said)
		}
	}
}
