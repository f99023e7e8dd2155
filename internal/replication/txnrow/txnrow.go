// Package txnrow has the pure rules about the row of a transactional id that its coordinator and the metadata store
// both apply. No function changes its arguments.
package txnrow

import (
	"slices"
	"time"

	"varve/metadata"
)

// LastEpoch is the highest epoch that a producer gets. It is one below the largest int16, because the marker that ends
// a transaction may carry the producer's epoch plus one.
const LastEpoch = 1<<15 - 2

// FencingMarker returns what a marker names that ends the epoch of p. Leaders that have it refuse what p still sends,
// and it ends no later transaction, however late it comes. The epoch after LastEpoch is for markers alone.
func FencingMarker(p metadata.Producer) metadata.Producer {
	return metadata.Producer{ID: p.ID, Epoch: min(p.Epoch, LastEpoch) + 1}
}

// IsAbout reports whether d ends the epoch of p, and so decides its transaction.
func IsAbout(d metadata.Decision, p metadata.Producer) bool {
	return d.Fences && d.Producer == FencingMarker(p)
}

// ProvesCommit reports whether row proves that p has committed its transaction. It never does for a client with one
// epoch for all transactions: its last commit may be that of a later one.
func ProvesCommit(row *metadata.Transaction, p metadata.Producer) bool {
	for _, d := range row.Decisions {
		if IsAbout(d, p) {
			return d.Commit
		}
	}
	return row.Previous == p && row.Outcome == metadata.Committed
}

// DueCommitTime returns the Time of the commit whose marker rows list as missing in the partition of open, and which
// would end any transaction of its epoch. It is zero if there is none.
func DueCommitTime(rows []metadata.Transaction, open metadata.CutTransaction) int64 {
	for _, row := range rows {
		for _, d := range row.Decisions {
			if d.Time != 0 && d.Producer == open.Producer && slices.Contains(d.Left, open.TopicPartition) {
				return d.Time
			}
		}
	}
	return 0
}

// MayRun reports whether the producer of row may have a transaction that is not decided. A client with an epoch for
// each transaction begins one without a write, so its row always says so.
func MayRun(row *metadata.Transaction) bool {
	return row.Outcome == metadata.NoTransaction || row.Outcome == metadata.Undecided || row.Previous.ID >= 0
}

// EndEpoch returns row with its transaction aborted and its producer fenced. The caller adds the decision.
func EndEpoch(row metadata.Transaction) metadata.Transaction {
	fenced := row.Producer

	// If the id has no epochs left then, the next InitProducerId gives another id.
	row.Producer = FencingMarker(fenced)
	row.Outcome = metadata.Aborted
	row.StartedAt = time.Time{}

	// Nobody has replaced the producer, so it may go on (KIP-588). It is treated as one that has aborted and lost the
	// answer: EndTxn or InitProducerId in its old epoch tell it the new one. That cannot be the epoch after LastEpoch.
	row.Previous = metadata.Producer{ID: -1, Epoch: -1}
	if row.Producer.Epoch <= LastEpoch {
		row.Previous = fenced
	}
	return row
}

// HasProducer reports whether a client may have the producer id and the epoch of row.
func HasProducer(row metadata.Transaction) bool {
	return row.Producer.ID >= 0 && row.Producer.Epoch <= LastEpoch
}

// EndAllEpochs returns row with its transaction aborted and its producer fenced for good, also in epochs that Postgres
// has forgotten. REQUIRES: HasProducer.
func EndAllEpochs(row metadata.Transaction) metadata.Transaction {
	row.Producer.Epoch = LastEpoch
	row = EndEpoch(row)

	// Earlier decisions reach their partitions first. These markers end what is open after that.
	if len(row.Participants) > 0 {
		abort := metadata.Decision{Producer: row.Producer, Fences: true, Left: slices.Clone(row.Participants)}
		row.Decisions = append(slices.Clip(row.Decisions), abort)
	}
	return row
}

// AbortEverywhere returns the next version of row, in which the transaction that may run is aborted in all
// participants, as after a time-out. REQUIRES: MayRun, and row has participants.
func AbortEverywhere(row metadata.Transaction) metadata.Transaction {
	next := EndEpoch(row)
	next.Version++
	next.Decisions = slices.Clone(row.Decisions)

	// The row's proof of the last commit is overwritten, but a log that is yet to be rebuilt may have lost that marker.
	// Where a log has it, repeating it changes nothing.
	if row.Previous.ID >= 0 && row.Outcome == metadata.Committed {
		next.Decisions = append(next.Decisions, metadata.Decision{Producer: FencingMarker(row.Previous), Fences: true,
			Commit: true, Left: row.Participants})
	}
	next.Decisions = append(next.Decisions,
		metadata.Decision{Producer: next.Producer, Fences: true, Left: row.Participants})

	// So the loss of a second participant does not fence the producer again, which would keep it from going on.
	next.Participants = nil
	return next
}

// IsForgotten reports whether a restore may have lost decisions of a producer: it has retired its row, or there is
// none. rows are those that name it.
func IsForgotten(rows []metadata.Transaction, producerID int64) bool {
	return !slices.ContainsFunc(rows, func(row metadata.Transaction) bool {
		return row.Producer.ID == producerID && row.Producer.Epoch <= LastEpoch
	})
}
