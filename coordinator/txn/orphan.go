package txn

import (
	"slices"
	"time"

	"varve/internal/replication/txnrow"
	"varve/metadata"
)

// clockSlack is by how much a file's time may be off when it is converted to Postgres's clock.
const clockSlack = 100 * time.Millisecond

// EndOrphan decides about a transaction that is open in a log which may have missed markers: it comes
// back from an archived topic or a restore. rows are those that name its producer.
// written is when the log was written last, by Postgres's clock.
//
// It returns Undecided if the transaction may still run, or if its marker is on its way. Otherwise the
// leader has to end it, or the producer's next marker would. That is Committed only if a row proves it.
func EndOrphan(rows []metadata.Transaction, open metadata.CutTransaction, written time.Time) metadata.Outcome {
	for _, row := range rows {
		isOwn := func(d metadata.Decision) bool {
			// A log that was written after the backup has got the marker that the backup lists.
			outdated := !d.Restored.IsZero() && written.After(d.Restored)
			return slices.Contains(d.Left, open.TopicPartition) &&
				(txnrow.IsAbout(d, open.Producer) || !d.Fences && d.Producer == open.Producer && !outdated)
		}
		isLater := row.Outcome == metadata.Undecided && row.StartedAt.After(written.Add(clockSlack))
		mayRun := txnrow.MayRun(&row)

		switch {
		case slices.ContainsFunc(row.Decisions, isOwn), row.Producer == open.Producer && mayRun && !isLater:
			return metadata.Undecided
		case txnrow.ProvesCommit(&row, open.Producer):
			return metadata.Committed
		}
	}
	return metadata.Aborted
}

// IsForgotten reports whether a restore may have lost decisions of a producer: it has retired its row, or
// there is none. rows are those that name it.
func IsForgotten(rows []metadata.Transaction, producerID int64) bool {
	return txnrow.IsForgotten(rows, producerID)
}
