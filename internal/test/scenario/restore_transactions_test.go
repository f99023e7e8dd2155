package scenario

import (
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// cutInside ends a transaction whose one record in topic flights is in the bucket, and whose marker
// there is not.
func (c *tieredCluster) cutInside(producer *kgo.Client, how kgo.TransactionEndTry) {
	c.t.Helper()
	mustProduce(c.t, producer, "credit")
	c.fill(large, 1, 2)
	c.blockTails()
	c.fill(large, 2, 3) // begins the segment that is lost
	c.endAt(producer, how, 3)
	awaitTiered(c.t, c.client, 2)
}

// The bucket has all records of a transaction, but its marker in one topic only. Nothing in Postgres
// tells how a transaction of a client with one epoch has ended.
func TestATransactionIsWholeAfterLostDisks(t *testing.T) {
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(smallSegments)
	c.createOn("debits", []int32{1}, fastUploads)
	producer := c.newClient(oneEpoch, kgo.TransactionalID("till"))
	check(t, producer.BeginTransaction())
	c.write(producer, valueTo("debits", "debit"))
	c.cutInside(producer, kgo.TryCommit)
	c.awaitCount(1, `SELECT count(*) FROM remote_segment JOIN topic USING (topic_id)
		WHERE name = 'debits' AND state = 1 AND end_offset = 2`)
	awaitBackup(t, c.brokers[0])

	said := c.restore(testpg.URL(t))
	if !strings.Contains(said, "it was committed, and stays so") || strings.Contains(said, "later records there") ||
		!strings.Contains(said, "restart the producers") {
		t.Errorf("the command says\n%s", said)
	}
	c.wantValues("debits", "debit")
	c.wantValues("flights", "credit 1")
}

// A topic ends with a segment that was uploaded while the transaction was open. Only the commit record tells its end.
func TestACommitReachesASegmentThatWasUploadedBefore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create()
	c.createOn("debits", []int32{1}, fastUploads)
	producer := c.newClient(oneEpoch, kgo.TransactionalID("till"))
	check(t, producer.BeginTransaction())
	c.write(producer, valueTo("debits", "debit"), valueTo("flights", "credit"))
	c.sql.Exec(t, `INSERT INTO wanted_upload (topic_id, partition)
		SELECT topic_id, 0 FROM topic WHERE name = 'flights'`)
	awaitTiered(t, c.client, 1)

	c.blockTails()
	c.endAt(producer, kgo.TryCommit, 1)
	c.awaitCount(1, `SELECT count(*) FROM remote_segment JOIN topic USING (topic_id)
		WHERE name = 'debits' AND state = 1 AND end_offset = 2`)
	c.awaitCount(0, `SELECT count(*) FROM txn WHERE decisions NOT IN ('[]', 'null')`)
	awaitBackup(t, c.brokers[0])

	c.restore(testpg.URL(t))
	c.wantValues("debits", "debit")
	c.wantValues("flights", "credit")
}

// One topic ends with an abort, and the other has uploaded nothing. No commit record says what came before.
func TestAnAbortIsNoSplitTransaction(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const lacks = `committed transactions of "till" may lack records in credits-0`
	for name, tc := range map[string]struct {
		first     kgo.TransactionEndTry
		says, has string
	}{
		"after an abort": {kgo.TryAbort, "start the brokers", ""},
		"after a commit": {kgo.TryCommit, lacks, "debit"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startKillable(t, without("varve.tail.interval.ms", "its subject"))
			c.create(fastUploads)
			c.createOn("credits", []int32{1})
			producer := c.newClient(oneEpoch, kgo.TransactionalID("till"))
			for _, end := range []kgo.TransactionEndTry{tc.first, kgo.TryAbort} {
				check(t, producer.BeginTransaction())
				c.write(producer, kgo.KeyStringRecord("k", "debit"), valueTo("credits", "credit"))
				mustEnd(t, producer, end)
			}
			c.awaitCount(1, `SELECT count(*) FROM remote_segment WHERE state = 1 AND end_offset = 4`)
			moment := backedUpMoment(t, c.brokers[0])

			c.lose()
			c.restoreSaying(moment, tc.first == kgo.TryAbort, tc.says)
			c.wantValues("flights", tc.has)
		})
	}
}

// A committed transaction has records in a topic that uploaded nothing.
func TestARestoreNamesIncompleteTransactions(t *testing.T) {
	t.Parallel()
	const lacks = `committed transactions of "till" may lack records in credits-0`
	const aborts = "the restore aborts 1 transaction"
	noTails := without("varve.tail.interval.ms", "its subject")
	for name, tc := range map[string]struct {
		brokers           []string
		policy, says, has string
		succeeds          bool
	}{
		"it is aborted":            {[]string{fastTails}, "delete", aborts, "", true},
		"compaction waits for it":  {[]string{fastTails}, "compact", aborts, "", true},
		"a compacted copy has it":  {[]string{fastTails, withCopies}, "compact", lacks, "debit", false},
		"the cluster has no tails": {[]string{noTails}, "delete", lacks, "debit", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startKillable(t, tc.brokers...)
			c.create(fastUploads, "cleanup.policy="+tc.policy)
			c.createOn("credits", []int32{1})
			producer := c.newClient(oneEpoch, kgo.TransactionalID("till"))
			check(t, producer.BeginTransaction())
			if tc.brokers[0] == fastTails {
				c.blockTails()
			}
			c.write(producer, kgo.KeyStringRecord("k", "debit"), valueTo("credits", "credit"))
			mustEnd(t, producer, kgo.TryCommit)
			c.awaitCount(1, `SELECT count(*) FROM remote_segment WHERE state = 1 AND end_offset = 2`)
			moment := backedUpMoment(t, c.brokers[0])
			c.lose()
			c.restoreSaying(moment, tc.succeeds, tc.says)
			c.wantValues("flights", tc.has)
		})
	}
}

// A partition loses its only disk, and with it a marker. The producer's next marker must not decide
// the transaction in which the bucket ends.
func TestAnUncleanElectionKeepsTheOutcome(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for want, how := range map[string]kgo.TransactionEndTry{"credit 1": kgo.TryCommit, "1": kgo.TryAbort} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			c := startTiered(t, fastTails)
			c.create(smallSegments, "unclean.leader.election.enable=true")
			producer := c.newClient(kgo.TransactionalID("till"))
			check(t, producer.BeginTransaction())
			c.cutInside(producer, how)
			c.awaitCount(0, `SELECT count(*) FROM txn WHERE decisions NOT IN ('[]', 'null')`)

			c.lose()
			check(t, os.RemoveAll(c.logDirs[0]))
			c.start(0)
			c.client = c.newClient()
			c.wantValues("flights", want)
		})
	}
}

// Postgres is lost, and the disks survive with two open transactions. The backup does not know the id
// of one. Of the other id it lists a commit, which was that of an earlier transaction.
func TestOpenTransactionsAfterARestoreWithDisks(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastBackups)
	c.create()
	known := c.newClient(oneEpoch, kgo.TransactionalID("known"))
	beginWith(t, known, "committed")
	c.endAt(known, kgo.TryCommit, 1)
	c.awaitCount(0, `SELECT count(*) FROM txn WHERE decisions NOT IN ('[]', 'null')`)
	c.sql.Exec(t, `UPDATE txn SET decisions = jsonb_build_array(jsonb_build_object('Commit', true, 'Left', participants,
		'Producer', jsonb_build_object('ID', producer_id, 'Epoch', epoch)))`)
	moment := backedUpMoment(t, c.brokers[0])

	beginWith(t, known, "open")
	beginWith(t, c.newClient(kgo.TransactionalID("unknown")), "open")
	c.lose()
	c.removeBackupsAfter(moment)
	c.restoreWithDisks()
	c.wantValues("flights", "committed")
}

// Postgres is lost when only one of two topics has the markers of some transactions. The backup has none
// of these decisions. The broker that lacks the markers starts first.
func TestAHalfWrittenCommitIsCompletedAfterARestore(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startTiered(t, fastBackups, noTakeover)
	c.createOn("flights", []int32{1})
	c.addBroker().createOn("credits", []int32{2})
	begin := func(id string, options ...kgo.Opt) *kgo.Client {
		producer := c.newClient(append(options, kgo.TransactionalID(id))...)
		check(t, producer.BeginTransaction())
		c.write(producer, valueTo("flights", id), valueTo("credits", id))
		return producer
	}
	known := begin("known")
	moment := backedUpMoment(t, c.brokers[0])
	unknown, aborted := begin("unknown"), begin("aborted")

	// The markers of their previous transactions must not commit the open ones.
	for _, producer := range []*kgo.Client{begin("previous"), begin("one-epoch", oneEpoch)} {
		mustEnd(t, producer, kgo.TryCommit)
		check(t, producer.BeginTransaction())
		c.write(producer, valueTo("credits", "open"))
	}
	c.brokers[1].Stop(t)
	c.endAt(known, kgo.TryCommit, 7)
	c.endAt(unknown, kgo.TryCommit, 8)
	c.endAt(aborted, kgo.TryAbort, 9)
	beginWith(t, aborted, "next")
	c.endAt(aborted, kgo.TryCommit, 11)
	c.brokers[0].Stop(t)

	c.removeBackupsAfter(moment)
	c.restoreWithDisks()
	c.wantValues("flights", "known unknown previous one-epoch next")
	c.wantValues("credits", "known unknown previous one-epoch")
}
