package postgres_test

import (
	"strconv"
	"testing"

	"varve/internal/test/testpg"
)

// TestProducersAreFencedWithoutMemory: a reconciliation fences transactional producers only if Postgres may have lost
// their changes, and no broker has run through the failover.
func TestProducersAreFencedWithoutMemory(t *testing.T) {
	t.Parallel()
	const ids = 2500 // several batches
	for _, story := range []struct {
		name       string
		restarted  [2]bool // brokers 1 and 2, which report in this order
		wantFenced int
	}{
		{"all were restarted", [2]bool{true, true}, ids},
		{"the first one remembers", [2]bool{false, true}, 0},
		{"the last one remembers", [2]bool{true, false}, 0},
	} {
		t.Run(story.name, func(t *testing.T) {
			t.Parallel()
			url := testpg.URL(t)
			running := newTxnSceneOf(t, openURL(t, url))
			newBroker(2).join(t, running.store)
			running.save(nil)
			running.mustCommit(t, running.row.Producer, 10)
			memory := snapshot(t, running.store)

			testpg.Exec(t, url, `INSERT INTO txn (id, shard, version, producer_id, epoch, previous_id, previous_epoch,
					timeout, outcome, participants, decisions, changed_at)
				SELECT n::text::bytea, shard, version, producer_id + n, epoch, previous_id, previous_epoch,
					timeout, outcome, participants, decisions, changed_at
				FROM txn, generate_series(2, `+strconv.Itoa(ids)+`) AS n`)
			testpg.Exec(t, url, `UPDATE history SET server = 'the one before'`)

			restarted := *running
			restarted.store = openURL(t, url)
			scenes := map[bool]*txnScene{false: running, true: &restarted}
			scenes[story.restarted[0]].testify(memory, 1)
			scenes[story.restarted[1]].testify(memory, 2)

			if got := testpg.Count(t, url, `SELECT count(*) FROM txn WHERE epoch = 32767`); got != story.wantFenced {
				t.Errorf("%d producers are fenced, want %d", got, story.wantFenced)
			}
			if waits := testpg.Count(t, url, `SELECT count(*) FROM txn_offset`) > 0; waits != (story.wantFenced == 0) {
				t.Errorf("an offset waits for its transaction: %v", waits)
			}
			if testpg.Count(t, url, `SELECT count(*) FROM broker_config WHERE name LIKE '%replayed'`) > 0 {
				t.Error("the reconciliation has left its setting")
			}
		})
	}
}
