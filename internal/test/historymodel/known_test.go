package historymodel

import "slices"

// knownFaults is all that is left out of the draw because Varve fails at it. -known draws it all the
// same. Remove an entry with its fix, and put its example into testdata.
var knownFaults = []knownFault{
	{what: "with the disks kept, a transaction that began after the backup stays open until an operator aborts it",
		example: "create t1 a tiered; transact old t1 x; restore 0 kept",
		leadsTo: func(w *world, s step) bool {
			return s[0] == "restore" && s[2] == "kept" && len(w.openTransactions()) > 0
		}},
	{what: "records that were removed on purpose since the backup, and are not in the bucket, count as lost: " +
		"the restore exits with 3, and consumers wait for varve tier accept-loss",
		example: "create t1 a compacted; compact t1; trim t1 0; write t1 x; upload; restore 0 lost",
		leadsTo: func(w *world, s step) (removed bool) {
			if s[0] == "restore" {
				then := w.model.backups[len(w.backups)-1-number(s[1])]
				w.model.each(func(p *partition) { removed = removed || p.optional > then.partitions[p].minStart })
			}
			return removed
		}},
}

type knownFault struct {
	what, example string
	leadsTo       func(w *world, next step) bool
}

func isKnownToFail(w *world, next step) bool {
	return slices.ContainsFunc(knownFaults, func(f knownFault) bool { return f.leadsTo(w, next) })
}
