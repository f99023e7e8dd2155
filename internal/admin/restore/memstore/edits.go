package memstore

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"varve/internal/store/manifest"
	"varve/internal/store/restore"
	"varve/metadata"
)

// Adopt implements backup.Manifest.
func (s *Store) Adopt(_ context.Context, seg metadata.RemoteSegment) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.partition(seg.TopicPartition)
	r, err := s.rowsOf(seg.TopicPartition)
	if p == nil || err != nil {
		return false, err
	}

	e := manifest.UnfencedEdit(seg.TopicPartition, metadata.CauseRestore, seg)
	var may bool
	e.Remove, may = restore.TakesPlaceOf(seg, segmentsOf(r.overlapping(&seg)), p.LogStartOffset)
	return may && s.apply(e, r), nil
}

// AdoptCopy implements backup.Manifest.
func (s *Store) AdoptCopy(_ context.Context, all []uuid.UUID, segs []metadata.RemoteSegment) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := manifest.UnfencedEdit(segs[0].TopicPartition, metadata.CauseRestore, segs...)
	r, err := s.rowsOf(e.Partition)
	if err != nil {
		return false, err
	}

	var end int64
	for i := range segs {
		end = max(end, segs[i].EndOffset)
	}
	stays := setOf(all)
	for i := range r.live {
		switch old := &r.live[i]; {
		case stays[old.ID]:
		case old.EndOffset > end:
			return false, nil
		default:
			e.Remove = append(e.Remove, old.ID)
		}
	}
	return s.apply(e, r), nil
}

// AdoptEdit applies an edit that was made after the backup.
func (s *Store) AdoptEdit(_ context.Context, e metadata.SegmentEdit) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.rowsOf(e.Partition)
	if err != nil || !s.apply(e, r) {
		return false, err
	}
	if e.Reason == metadata.ReasonNewCopy || len(e.Remove) == 0 {
		return true, nil
	}
	return true, s.shareInstead(s.logOf(e.Partition), setOf(e.Remove))
}

// apply changes nothing and returns false if the partition does not exist, if the log begins behind all that e adds,
// or if a live segment that stays has some of these offsets. r are the partition's rows. REQUIRES: mu.
func (s *Store) apply(e metadata.SegmentEdit, r *rows) bool {
	p := s.partition(e.Partition)
	if p == nil {
		return false
	}
	isRemoved := func(seg metadata.RemoteSegment) bool { return seg.EndOffset <= p.LogStartOffset }
	added := slices.DeleteFunc(slices.Clone(e.Add), isRemoved)
	if len(e.Add) > 0 && len(added) == 0 {
		return false
	}
	doomed := setOf(e.Remove)
	for i := range added {
		if slices.ContainsFunc(r.overlapping(&added[i]), func(old row) bool { return !doomed[old.ID] }) {
			return false
		}
	}

	for _, old := range r.live {
		if doomed[old.ID] {
			old.State = metadata.SegmentDoomed
			s.put(old)
		}
	}
	for _, seg := range added {
		seg.State = metadata.SegmentLive
		s.put(row{IndexedSegment: manifest.IndexedSegment{RemoteSegment: seg}})
		p.CompactedOffset = max(p.CompactedOffset, seg.CompactedTo)
	}
	p.LogStartOffset = max(p.LogStartOffset, e.LogStart)
	return true
}

// shareInstead has those who share the objects of old segments of l share live ones with the same bytes.
// REQUIRES: mu.
func (s *Store) shareInstead(l *log, old map[uuid.UUID]bool) error {
	if !l.isSource {
		return nil
	}
	r, err := s.rowsOf(l.partition)
	if err != nil {
		return err
	}

	for i := range r.others {
		was := &r.others[i]
		if !old[was.ID] {
			continue
		}
		for _, is := range r.overlapping(&was.RemoteSegment) {
			if is.BaseOffset == was.BaseOffset && is.EndOffset == was.EndOffset && is.LogBytes == was.LogBytes &&
				is.LogCRC32C == was.LogCRC32C {
				s.instead[was.ID] = is.ID
			}
		}
	}
	for _, fork := range s.logs {
		if fork.sources[l] {
			fork.version++
		}
	}
	return nil
}

// Forget sets live segments aside whose objects are not in the bucket, until KeepMissing.
func (s *Store) Forget(_ context.Context, ids []uuid.UUID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	missing := setOf(ids)
	_, err := s.setAside(func(r *row) bool { return missing[r.ID] })
	return err
}

// ForgetShared implements backup.Losses.
func (s *Store) ForgetShared(_ context.Context, ids []uuid.UUID) ([]uuid.UUID, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	missing := setOf(ids)
	for _, l := range s.logs {
		if err := s.shareInstead(l, missing); err != nil {
			return nil, err
		}
	}
	return s.setAside(func(r *row) bool { return r.Shares != nil && missing[r.Shares.ID] })
}

// setAside returns the live segments that it has set aside. REQUIRES: mu.
func (s *Store) setAside(isMissing func(*row) bool) (ids []uuid.UUID, _ error) {
	err := s.each(func(r *row) {
		if r.State == metadata.SegmentLive && isMissing(r) {
			missing := *r
			missing.State, missing.isMissing = metadata.SegmentDoomed, true
			s.put(missing)
			ids = append(ids, r.ID)
		}
	})
	return ids, err
}

// KeepMissing makes the segments live again that were set aside, unless others have some of their offsets. A reader
// fails there, instead of passing over their aborts and times. It returns these segments.
func (s *Store) KeepMissing() (kept []metadata.RemoteSegment, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for tp, l := range s.logs {
		if len(l.changed) == 0 {
			continue
		}
		r, err := s.rowsOf(tp)
		if err != nil {
			return nil, err
		}
		var end int64 // of the last one that was kept
		for _, missing := range r.others {
			if missing.isMissing && missing.BaseOffset >= end && len(r.overlapping(&missing.RemoteSegment)) == 0 {
				missing.State, missing.isMissing = metadata.SegmentLive, false
				s.put(missing)
				kept = append(kept, missing.RemoteSegment)
				end = missing.EndOffset
			}
		}
	}
	return kept, nil
}

// HeldInputs implements compaction.InputStore, but only above the compacted offset: a Store does not know which
// earlier inputs have values whose tombstones are gone.
func (s *Store) HeldInputs(_ context.Context, tp metadata.TopicPartition,
	from, to int64) (inputs []metadata.RemoteSegment, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.partition(tp)
	r, err := s.rowsOf(tp)
	if err != nil || p == nil {
		return nil, err
	}

	for i := range r.others {
		in := &r.others[i].RemoteSegment
		if in.State == metadata.SegmentDoomed && in.Reason == metadata.ReasonMerged && in.Shares == nil &&
			in.BaseOffset >= max(from, p.CompactedOffset) && in.EndOffset <= to {
			inputs = append(inputs, *in)
		}
	}
	return inputs, nil
}

// ReviveInputs implements compaction.InputStore.
func (s *Store) ReviveInputs(ctx context.Context, e metadata.SegmentEdit) error {
	e.Add = slices.Clone(e.Add)
	for i := range e.Add {
		e.Add[i].Reason = ""
	}
	_, err := s.AdoptEdit(ctx, e)
	return err
}

// AdoptRemoved does nothing: readers get no removed records.
func (s *Store) AdoptRemoved(context.Context, metadata.RemoteSegment, metadata.RemoteSegment) error {
	return nil
}

// AdoptDoomed does nothing: nobody deletes objects.
func (s *Store) AdoptDoomed(context.Context, []metadata.RemoteSegment) error { return nil }

// DoomErased does nothing: nobody deletes objects.
func (s *Store) DoomErased(context.Context, uuid.UUID, metadata.BrokerID) error { return nil }
