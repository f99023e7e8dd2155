package restore

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"varve/backup"
	"varve/coordinator/txn"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

// A cutTransaction is a transaction whose marker was lost with the disks.
type cutTransaction struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	First     int64  `json:"first_offset"`
	Committed bool   `json:"committed"`
	// Partial is true if it was committed, and may have had later records in the partition.
	Partial bool `json:"may_lack_records,omitempty"`
}

// endCutTransactions says how the transactions end in which the bucket's logs end, and decides those
// of which the segments do not tell. Otherwise consumers of committed records would wait there for
// ever. adopted are the segments that
// were uploaded after the backup.
func endCutTransactions(ctx context.Context, bucket tiering.Bucket, store *postgres.Store,
	adopted []metadata.RemoteSegment, report *Report) error {
	var late []uuid.UUID
	for i := range adopted {
		late = append(late, adopted[i].ID)
	}
	last, names, err := store.EndsOfLogs(ctx, late)
	if err != nil {
		return err
	}
	rows, err := store.AllTransactions(ctx)
	if err != nil {
		return err
	}
	if err := withdrawMissingIndexes(ctx, bucket, store, last); err != nil {
		return err
	}
	im, err := store.Snapshot(ctx)
	if err != nil {
		return err
	}
	last = slices.DeleteFunc(last, func(s metadata.RemoteSegment) bool { // a mirror's source has the markers
		return mirrorstate.StateOf(im.Topics[s.TopicPartition.TopicID]).IsReadOnly()
	})
	cuts, err := backup.FindCuts(ctx, bucket, last)
	if err == nil {
		err = decideUnknown(ctx, store, cuts)
	}
	if err != nil {
		return err
	}

	for _, cut := range cuts {
		committed := cut.Outcome == metadata.Committed
		report.addCut(cutTransaction{names[cut.TopicID], cut.Partition, cut.First, committed,
			committed && !cut.Whole && !report.described[cut.Producer.ID]})
	}
	return report.addIncomplete(ctx, bucket, rows, last, names)
}

// decideUnknown gives an Outcome to those of cuts that have none, and has coordinators write their markers.
func decideUnknown(ctx context.Context, store *postgres.Store, cuts []metadata.CutTransaction) error {
	var unknown []metadata.CutTransaction
	var places []int
	var producers []int64
	for i, cut := range cuts {
		if cut.Outcome == metadata.NoTransaction {
			unknown, places = append(unknown, cut), append(places, i)
			producers = append(producers, cut.Producer.ID)
		}
	}
	if len(unknown) == 0 {
		return nil
	}

	return store.ChangeTransactions(ctx, producers, func(rows []metadata.Transaction) []metadata.Transaction {
		rows, committed := txn.EndCut(rows, unknown)
		for i, place := range places {
			cuts[place].Outcome = metadata.Aborted
			if committed[i] {
				cuts[place].Outcome = metadata.Committed
			}
		}
		return rows
	})
}

// addCut says what becomes of a transaction whose marker is lost.
func (report *Report) addCut(cut cutTransaction) {
	outcome := "it counts as aborted"
	if cut.Committed {
		outcome = "it was committed, and stays so"
	}
	report.say("%s-%d: the end of the transaction from offset %d on is not in the bucket: %s", cut.Topic,
		cut.Partition, cut.First, outcome)
	if cut.Partial {
		report.say("  it may have had later records there, which are lost")
	}
	report.Cuts = append(report.Cuts, cut)
}
