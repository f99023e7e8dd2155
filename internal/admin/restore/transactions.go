package restore

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"varve/backup"
	"varve/coordinator/txn"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config/feature"
	"varve/internal/store/postgres"
	"varve/metadata"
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
// ever.
func (r *run) endCutTransactions(ctx context.Context) error {
	bucket, store, report := r.destination(), r.store, r.report
	var late []uuid.UUID
	for _, s := range slices.Concat(r.differences.Adopted, r.replayed) {
		late = append(late, s.ID)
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
	return r.reportSplits(ctx, rows, last, names, im.FeatureLevel())
}

// reportSplits names the committed transactions that may lack records, of which no commit record tells. last are the
// last segments of partitions, and names those of all topics.
func (r *run) reportSplits(ctx context.Context, rows []metadata.Transaction, last []metadata.RemoteSegment,
	names map[metadata.TopicID]string, level feature.Level) (err error) {
	recovery := r.shipped.recovery
	finder := &commitFinder{
		commitTimes: r.shipped.index.CommitTimes,
		described:   describeProducers(recovery.Transactions(), recovery.Backup),
		rows:        map[int64]metadata.Transaction{},
		backup:      recovery.Backup.UnixMilli(),
	}

	wanted := map[metadata.TopicPartition]bool{}
	for _, row := range rows {
		finder.rows[row.Producer.ID] = row
		for _, tp := range row.Participants {
			wanted[tp] = true
		}
	}
	for _, p := range finder.described {
		for _, tp := range p.partitions {
			wanted[tp] = true
		}
	}
	for i := range r.differences.Adopted {
		wanted[r.differences.Adopted[i].TopicPartition] = true
	}

	finder.logs, err = readLogEnds(ctx, r.destination(), wanted, last)
	if err != nil {
		return err
	}

	aborts := &abortFinder{
		newerThan:  r.store.SegmentsNewerThan,
		eachMarker: r.shipped.index.EachMarker,
		logs:       finder.logs,
		backup:     backupState{at: recovery.Backup, level: level},
		read:       map[uuid.UUID]lastMarkers{},
	}
	err = r.report.addIncomplete(ctx, aborts, rows, names)
	if err != nil {
		return err
	}

	// What a restore has made of tail objects came with its commit records.
	isLate := map[uuid.UUID]bool{}
	for _, s := range slices.Concat(r.differences.Adopted, r.replayed) {
		isLate[s.ID] = true
	}
	ofBackup := slices.DeleteFunc(slices.Clone(last), func(s metadata.RemoteSegment) bool { return isLate[s.ID] })
	return r.report.addUnrecorded(ctx, finder, slices.Concat(ofBackup, r.differences.Adopted), names)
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
