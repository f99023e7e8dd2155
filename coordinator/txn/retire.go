package txn

import (
	"slices"

	"varve/internal/replication/txnrow"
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
	if !txnrow.HasProducer(row) {
		return row
	}

	row.Decisions = slices.Clone(row.Decisions)
	for i, d := range row.Decisions {
		if !d.Fences { // its marker would end any transaction of the epoch (see EndOrphan)
			row.Decisions[i].Restored = row.ChangedAt
		}
	}
	return txnrow.EndAllEpochs(row)
}
