package txn

import (
	"slices"
	"time"

	"varve/metadata"
)

// Retire returns a row from a backup with its producer fenced and its transaction aborted, as after
// a time-out in the last epoch. The next client of the id gets another producer id.
//
// Logs may have seen any number of later epochs than the backup, and would refuse the epochs in
// between. Nor can the producer be told what became of its last transaction.
//
// The Version stays, so that a later state wins which a broker remembers. A second call changes
// nothing.
func Retire(row metadata.Transaction) metadata.Transaction {
	if row.Producer.ID < 0 || row.Producer.Epoch > lastEpoch {
		return row
	}

	row.Decisions = slices.Clone(row.Decisions)
	for i, d := range row.Decisions {
		if !d.Fences { // its marker would end any transaction of the epoch (see EndOrphan)
			row.Decisions[i].Restored = row.ChangedAt
		}
	}

	row.Producer.Epoch = lastEpoch + 1
	row.Previous = noProducer
	row.Outcome = metadata.Aborted
	row.StartedAt = time.Time{}

	// Earlier decisions reach their partitions first. These markers end what is open after that.
	if len(row.Participants) > 0 {
		abort := metadata.Decision{Producer: row.Producer, Fences: true, Left: slices.Clone(row.Participants)}
		row.Decisions = append(slices.Clip(row.Decisions), abort)
	}
	return row
}
