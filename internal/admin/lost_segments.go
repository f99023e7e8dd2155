package admin

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/google/uuid"

	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/skipindex"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

func nameOffsets(s *metadata.RemoteSegment) string {
	return fmt.Sprintf("offsets %s of partition %d", textfmt.OffsetRange(s.BaseOffset, s.EndOffset),
		s.TopicPartition.Partition)
}

// findLostSegments searches the manifest of a topic, and reads the segments that were reported as damaged.
func (s *Service) findLostSegments(ctx context.Context, topic *metadata.Topic) (search *lossSearch, err error) {
	search = &lossSearch{topic: topic.Name, store: s.Store}
	if bucket, err := s.OwnBucket(ctx); err == nil {
		search.bucket = bucket
	} else if !errors.Is(err, errNoBucket) { // a cluster without one can lose records, too
		return nil, err
	}
	if search.irreplaceable, err = s.Store.ReportedSegments(ctx, topic.ID); err != nil {
		return nil, err
	}
	for _, p := range topic.Partitions {
		if err := search.partition(ctx, p); err != nil {
			return nil, buckets.Explain(err)
		}
	}
	return search, nil
}

// A lossSearch collects the losses of a topic.
type lossSearch struct {
	topic         string
	store         *postgres.Store
	bucket        tiering.Bucket
	irreplaceable map[uuid.UUID]bool       // of the segments that were reported
	lost          []metadata.RemoteSegment // with one of a new id for each gap between others
	intact        []uuid.UUID              // were irreplaceable, and are back
	unindexed     []metadata.RemoteSegment // have all their records, and need a new index
}

// lossPage is how many segments a lossSearch reads at a time.
const lossPage = 1000

func (s *lossSearch) partition(ctx context.Context, p *metadata.Partition) error {
	var before *metadata.RemoteSegment // the last segment that stays
	for next := p.LogStartOffset; ; {
		rows, err := s.store.LiveSegments(ctx, p.TopicPartition, next, lossPage)
		if err != nil {
			return err
		}
		if len(rows) == 0 { // compaction has removed records in favour of those up to there
			return s.addGap(ctx, p.TopicPartition, next, p.CompactedOffset)
		}
		if s.bucket == nil {
			return errNoBucket
		}
		for i := range rows {
			row := &rows[i]
			if err := s.addGap(ctx, p.TopicPartition, next, row.BaseOffset); err != nil {
				return err
			}
			next = row.EndOffset

			lost, err := s.isLost(ctx, row)
			if err == nil && lost {
				s.lost = append(s.lost, *row)
				err = s.checkAborts(ctx, before, row)
			} else {
				before = row
			}
			if err != nil {
				return err
			}
		}
	}
}

// addGap adds the offsets [from, to), which no segment has, unless their loss is accepted already.
func (s *lossSearch) addGap(ctx context.Context, tp metadata.TopicPartition, from, to int64) error {
	if from >= to {
		return nil
	}
	accepted, err := s.store.IsLossAccepted(ctx, tp, from, to)
	if !accepted {
		s.lost = append(s.lost, metadata.RemoteSegment{ID: uuid.New(), TopicPartition: tp, BaseOffset: from,
			EndOffset: to})
	}
	return err
}

// isLost reads a segment that was reported, because its objects may be back.
func (s *lossSearch) isLost(ctx context.Context, row *metadata.RemoteSegment) (bool, error) {
	irreplaceable, reported := s.irreplaceable[row.ID]
	if !reported {
		return false, nil
	}
	err := tiering.Verify(ctx, s.bucket, row, func(r io.Reader) io.Reader { return r })
	if errors.Is(err, skipindex.ErrDamaged) { // all records can be read
		err = nil
	}
	if IsIndexOnly(err) {
		s.unindexed = append(s.unindexed, *row)
		return false, nil
	}
	if !tiering.Damaged(ctx, s.bucket, row, err) {
		if err == nil && irreplaceable {
			s.intact = append(s.intact, row.ID)
		}
		return false, err
	}
	if row.IdxBytes == 0 { // its index is withdrawn, so it cannot be read even if it is back
		if _, err := s.bucket.Stat(ctx, tiering.LogKey(row)); !errors.Is(err, tiering.ErrNotFound) {
			return false, err
		}
	}
	if !irreplaceable {
		return false, fmt.Errorf("a replica may still have %s, and their leader has yet to find out: start the "+
			"brokers, and repeat the command after remote.log.manager.task.interval.ms", nameOffsets(row))
	}
	return true, nil
}

// checkAborts returns an error if lost may be all that says of records before it that they are aborted.
func (s *lossSearch) checkAborts(ctx context.Context, before, lost *metadata.RemoteSegment) error {
	if before == nil || !lost.HasTxnIndex {
		return nil
	}
	open, err := tiering.CutAt(ctx, s.bucket, before)
	if err != nil || len(open) == 0 {
		return err
	}
	return fmt.Errorf("%s may have the abort of a transaction from offset %d on, whose records would count as "+
		"committed: bring the objects back, or give up all records before its end with "+
		"`varve topic trim-prefix %s -p %d -o %d`", nameOffsets(lost), open[0].First, s.topic,
		lost.TopicPartition.Partition, lost.EndOffset)
}
