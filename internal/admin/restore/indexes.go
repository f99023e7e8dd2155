package restore

import (
	"cmp"
	"context"
	"slices"

	"github.com/google/uuid"

	"varve/internal/base/textfmt"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

// maxLostIndexes is how many lost indexes a restore names and reports. Readers and `tier verify` report the others.
const maxLostIndexes = 1000

// A lostIndex is a segment of which the bucket has only the records. To is one past the last offset.
type lostIndex struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"first_offset"`
	To        int64  `json:"end_offset"`
	Key       string `json:"key"`
}

// An observedStore collects the segments without an index that backup.Survey.Reconcile finds.
type observedStore struct {
	*postgres.Store
	unindexed []uuid.UUID
}

// NoteLostIndex is called by backup.Survey.Reconcile.
func (s *observedStore) NoteLostIndex(segment uuid.UUID) { s.unindexed = append(s.unindexed, segment) }

// addLostIndexes names those of the segments that are still live, and has their leaders rebuild the indexes.
func (report *Report) addLostIndexes(ctx context.Context, store *postgres.Store, segments []uuid.UUID) error {
	if len(segments) == 0 {
		return nil
	}
	named := segments[:min(len(segments), maxLostIndexes)]
	rows, err := store.SegmentsByID(ctx, named)
	if err != nil {
		return err
	}
	im, err := store.Snapshot(ctx)
	if err != nil {
		return err
	}

	for i := range rows {
		row := &rows[i]
		if row.State != metadata.SegmentLive {
			continue
		}
		if _, err := store.ReportDamage(ctx, row.ID, "a restore has not found its index"); err != nil {
			return err
		}

		topic := row.TopicPartition.TopicID.String()
		if t := im.Topics[row.TopicPartition.TopicID]; t != nil {
			topic = t.Name
		}
		report.LostIndexes = append(report.LostIndexes, lostIndex{Topic: topic, Partition: row.TopicPartition.Partition,
			From: row.BaseOffset, To: row.EndOffset, Key: tiering.IdxKey(row)})
	}

	slices.SortFunc(report.LostIndexes, func(a, b lostIndex) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From))
	})
	for _, l := range report.LostIndexes {
		report.say("%s-%d: the index of offsets %s is missing. Their records are in the bucket, and the leader "+
			"rebuilds it", l.Topic, l.Partition, textfmt.OffsetRange(l.From, l.To))
	}
	if more := len(segments) - len(named); more > 0 {
		report.say("up to %d more indexes are missing: `varve tier verify` has them rebuilt", more)
	}
	return nil
}
