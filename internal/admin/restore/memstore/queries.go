package memstore

import (
	"context"

	"github.com/google/uuid"

	"varve/internal/bucket/segmentpage"
	"varve/internal/store/manifest"
	"varve/metadata"
)

// get is rowsOf for a caller without the lock.
func (s *Store) get(tp metadata.TopicPartition) (*rows, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rowsOf(tp)
}

// EachSegment implements backup.Listing.
func (s *Store) EachSegment(_ context.Context, f func(id, objects uuid.UUID, state metadata.SegmentState)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.each(func(r *row) { f(r.ID, r.Objects().ID, r.State) })
}

// SegmentsByID implements backup.Losses.
func (s *Store) SegmentsByID(_ context.Context, ids []uuid.UUID) (found []metadata.RemoteSegment, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted := setOf(ids)
	err := s.each(func(r *row) {
		if wanted[r.ID] {
			found = append(found, r.RemoteSegment)
		}
	})
	return found, err
}

func setOf(ids []uuid.UUID) map[uuid.UUID]bool {
	set := make(map[uuid.UUID]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// LiveSegments implements tiering.SegmentLister.
func (s *Store) LiveSegments(_ context.Context, tp metadata.TopicPartition, from int64,
	limit int) ([]metadata.RemoteSegment, error) {
	r, err := s.get(tp)
	if err != nil {
		return nil, err
	}
	later := r.from(from)
	return segmentsOf(later[:min(limit, len(later))]), nil
}

// IndexedSegments is LiveSegments for searches.
func (s *Store) IndexedSegments(_ context.Context, tp metadata.TopicPartition, from int64,
	limit int) (segments []manifest.IndexedSegment, _ error) {
	r, err := s.get(tp)
	if err != nil {
		return nil, err
	}
	later := r.from(from)
	for i := range min(limit, len(later)) {
		segments = append(segments, later[i].IndexedSegment)
	}
	return segments, nil
}

// PartitionSegments returns the live segments that end above from, and always the last one.
func (s *Store) PartitionSegments(_ context.Context, tp metadata.TopicPartition,
	from int64) (out metadata.PartitionSegments, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out.Deleted = s.isDeleted(tp.TopicID)
	if t := s.topics[tp.TopicID]; t != nil {
		out.Topic = t.Name
	}
	if p := s.partition(tp); p != nil {
		out.Exists, out.LogStart, out.LeaderEpoch = true, p.LogStartOffset, p.LeaderEpoch
	}

	r, err := s.rowsOf(tp)
	if err == nil && len(r.live) > 0 {
		out.Live = segmentsOf(r.from(min(from, r.live[len(r.live)-1].EndOffset-1)))
	}
	return out, err
}

// StartOfLastSegments returns an offset above which the last n live segments of a partition end, and no others.
func (s *Store) StartOfLastSegments(_ context.Context, tp metadata.TopicPartition, n int) (int64, error) {
	r, err := s.get(tp)
	if err != nil || len(r.live) <= n {
		return 0, err
	}
	return r.live[len(r.live)-1-n].EndOffset, nil
}

// UnreadSegments returns none: nobody restores removed records from a Store.
func (s *Store) UnreadSegments(context.Context, metadata.TopicPartition) ([]metadata.RemoteSegment, error) {
	return nil, nil
}

// AcceptedLosses returns the offsets that an operator has given up, as segments.
func (s *Store) AcceptedLosses(tp metadata.TopicPartition) (lost []metadata.RemoteSegment, _ error) {
	r, err := s.get(tp)
	if err != nil {
		return nil, err
	}
	for i := range r.others {
		if manifest.IsGivenUp(&r.others[i].RemoteSegment) {
			lost = append(lost, r.others[i].RemoteSegment)
		}
	}
	return lost, nil
}

// IsLossAccepted reports whether an operator has given up all offsets [from, to) of tp.
func (s *Store) IsLossAccepted(_ context.Context, tp metadata.TopicPartition, from, to int64) (bool, error) {
	lost, err := s.AcceptedLosses(tp)
	_, uncovered := manifest.FirstUncovered([]metadata.RemoteSegment{{BaseOffset: from, EndOffset: to}}, lost, from)
	return !uncovered, err
}

// IsMissingSinceRestore is false: no log has gone on from a Store.
func (s *Store) IsMissingSinceRestore(context.Context, uuid.UUID) (bool, error) { return false, nil }

// SegmentPages implements segmentpage.Store.
func (s *Store) SegmentPages(_ context.Context, tp metadata.TopicPartition) ([]segmentpage.Page, error) {
	r, err := s.get(tp)
	if err != nil {
		return nil, err
	}
	return segmentpage.Split(0, segmentsOf(r.live[:max(len(r.live)-segmentpage.RecentRows, 0)])), nil
}

// DropSegmentPage implements segmentpage.Store. No page is kept.
func (s *Store) DropSegmentPage(context.Context, metadata.TopicPartition, segmentpage.Page) error {
	return nil
}
