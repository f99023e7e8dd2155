package txn

import (
	"slices"
	"time"

	"varve/coordinator"
	"varve/metadata"
)

// restore makes the machine of a row that a former coordinator has left. changed is when the row
// was written. It and the row's StartedAt are by the same clock as at.Now.
//
// If the client has an epoch for each transaction, the row need not say that one runs: nothing is
// written in its first second. So one may be running, in any of the participants.
func restore(row metadata.Transaction, changed time.Time, expiry time.Duration, at coordinator.Moment) *transaction {
	t := newTransaction(row.ID, row.Shard, expiry, at)
	t.row = row
	t.stored = true
	t.idleAt = changed
	t.undelivered = slices.Clone(row.Decisions) // the row stays what Postgres has
	t.announced = len(row.Decisions) == 0

	// The row does not say when participants were last used. So each is kept for at least 16 more
	// transactions.
	for _, p := range row.Participants {
		t.usedIn[p] = 0
	}

	t.running = true
	t.offsetsUnknown = true
	t.startTime = earlier(row.StartedAt, at.Now) // Postgres' clock may have been set back
	t.probeAt = at.Now.Add(min(startDelay, row.Timeout))

	// Whether Postgres knows of a running transaction or not, the producer may have written to
	// every participant in the row.
	t.writesUnknown = row.Outcome != metadata.Undecided && row.StartedAt.IsZero()
	if !t.writesUnknown {
		for _, p := range row.Participants {
			t.touched[p] = true
		}
	}
	return t
}
