package restore

import (
	"context"

	"github.com/google/uuid"

	"varve/backup"
	"varve/coordinator/txn"
	"varve/metadata"
	"varve/metadata/postgres"
	"varve/tiering"
)

// A cutTransaction is a transaction whose marker was lost with the disks.
type cutTransaction struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	First     int64  `json:"first_offset"`
	Committed bool   `json:"committed"`
}

// endCutTransactions decides the transactions in which the bucket's logs end, and says how.
// Otherwise consumers of committed records would wait there for ever. adopted are the segments that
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
	cuts, err := backup.FindCuts(ctx, bucket, last)
	if err != nil || len(cuts) == 0 {
		return err
	}

	var producers []int64
	for _, cut := range cuts {
		producers = append(producers, cut.Producer.ID)
	}
	var committed []bool
	err = store.ChangeTransactions(ctx, producers, func(rows []metadata.Transaction) []metadata.Transaction {
		rows, committed = txn.EndCut(rows, cuts)
		return rows
	})
	if err != nil {
		return err
	}

	for i, cut := range cuts {
		report.addCut(cutTransaction{names[cut.TopicID], cut.Partition, cut.First, committed[i]})
	}
	return nil
}

// addCut says what becomes of a transaction whose marker is lost.
func (report *Report) addCut(cut cutTransaction) {
	outcome := "it counts as aborted"
	if cut.Committed {
		outcome = "it was committed, and stays so"
	}
	report.say("%s-%d: the end of the transaction from offset %d on is not in the bucket: %s", cut.Topic,
		cut.Partition, cut.First, outcome)
	report.Cuts = append(report.Cuts, cut)
}
