package txn

import (
	"testing"
	"time"

	"varve/metadata"
)

func TestEndOrphan(t *testing.T) {
	t.Parallel()
	type row = metadata.Transaction
	written := time.Unix(1000, 0)
	before, after := written.Add(-time.Minute), written.Add(time.Minute)
	epoch := func(e int16) metadata.Producer { return metadata.Producer{ID: 7, Epoch: e} }
	pending := func(p metadata.Producer, fences bool) []metadata.Decision {
		return []metadata.Decision{{Producer: p, Fences: fences, Commit: true, Left: []metadata.TopicPartition{p0}}}
	}
	backedUp := func(at time.Time) row {
		return Retire(row{Producer: epoch(3), Previous: noProducer, Outcome: metadata.Committed, ChangedAt: at,
			Participants: []metadata.TopicPartition{p0}, Decisions: pending(epoch(3), false)})
	}
	const leave, commit, abort = metadata.Undecided, metadata.Committed, metadata.Aborted

	for name, test := range map[string]struct {
		row  row
		want metadata.Outcome
	}{
		"it runs":            {row{Producer: epoch(3), Previous: epoch(2), Outcome: commit}, leave},
		"its marker is due":  {row{Producer: epoch(4), Previous: epoch(3), Decisions: pending(epoch(4), true)}, leave},
		"it was committed":   {row{Producer: epoch(4), Previous: epoch(3), Outcome: commit}, commit},
		"it was aborted":     {row{Producer: epoch(4), Previous: epoch(3), Outcome: abort}, abort},
		"a later one is due": {row{Producer: epoch(5), Previous: epoch(4), Decisions: pending(epoch(5), true)}, abort},

		"one epoch, it runs": {row{Producer: epoch(3), Previous: noProducer, Outcome: leave, StartedAt: before}, leave},
		"one epoch, a later one runs": {
			row{Producer: epoch(3), Previous: noProducer, Outcome: leave, StartedAt: after}, abort},
		"one epoch, none runs":                 {row{Producer: epoch(3), Previous: noProducer, Outcome: commit}, abort},
		"one epoch, it is in the backup":       {backedUp(after), leave},
		"one epoch, it began after the backup": {backedUp(before), abort},
	} {
		open := metadata.CutTransaction{TopicPartition: p0, Producer: epoch(3)}
		want(t, name, EndOrphan([]row{test.row}, open, written), test.want)
	}
	want(t, "no row", EndOrphan(nil, metadata.CutTransaction{}, written), abort)
}
