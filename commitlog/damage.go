package commitlog

import "varve/commitlog/record"

// What is bad in a log after a crash was torn, or is rotten. A torn write is what a power cut
// leaves of bytes that were never synced, so never acknowledged: some of their blocks are there and
// others are not, in any order. The log ends there. Rot is in bytes that were there: they may have
// been acknowledged, and so may all that follows. Only the rotten batch is lost then. See
// docs/internals/design/0002-damage.md.

// lostRange is what recovery found damaged of a segment: offsets in [from, to), and where in the
// file that begins.
type lostRange struct {
	from, to int64
	pos      Position
	blind    bool // recovery could not tell what one of its batches was
}

// pass decides about what is bad at pos, where offset from was to follow. It is damage if
//
//   - it was durable once: from lies below an offset that is known to have been;
//   - or else if a single byte of the batch is wrong, and a sound batch follows. Nothing of the
//     batch is missing then: a torn write leaves out more than that.
//
// The scan goes on behind damage, and written is the batch as it was written, if that can be told.
// Without damage the log ends at pos, and the scan as well.
func (s *batchScan) pass(pos Position, from int64) (written record.Batch, damaged bool) {
	why := s.bad
	written = s.mend(pos, from)
	switch {
	case written != nil:
		behind := pos.Add(int64(len(written)))
		damaged = from < s.durable || s.goesOnAt(behind, written.LastOffset()+1)
		s.pos = behind
	case from < s.durable:
		whole := s.holdsBatch(pos)
		s.skip(pos, from)
		damaged = s.complete || whole || s.pos < s.end // else the file just ends
	}

	// The look at other batches may have overwritten why the scan stopped here.
	s.bad = why
	if !damaged || s.err != nil {
		return nil, false
	}
	s.lose(pos, from, written == nil)
	s.bad = ""
	s.blind = written == nil
	return written, true
}

// lose notes damage at pos, for the reason that bad gives, from offset from on.
func (s *batchScan) lose(pos Position, from int64, blind bool) {
	if s.damage == nil {
		s.damage = &CorruptionError{Position: pos, Offset: from, Reason: s.bad}
	}
	if !s.open {
		s.lost = append(s.lost, lostRange{from: from, pos: pos})
		s.open = true
	}
	if blind {
		s.lost[len(s.lost)-1].blind = true
	}
}

// found notes that the log goes on at offset, and returns true if there was damage before it.
func (s *batchScan) found(offset int64) (wasLost bool) {
	wasLost = s.open
	if wasLost {
		s.lost[len(s.lost)-1].to = offset
	}
	s.open = false
	s.blind = false
	return wasLost
}

// goesOnAt reports whether a sound batch begins at pos, perhaps behind others of which a single
// byte is wrong.
func (s *batchScan) goesOnAt(pos Position, from int64) bool {
	for at := pos; at < s.end; {
		if at <= s.soundAhead || s.soundAt(at, from) {
			s.soundAhead = max(s.soundAhead, at)
			return true
		}
		b := s.mend(at, from)
		if b == nil {
			return false
		}
		at = at.Add(int64(len(b)))
		from = b.LastOffset() + 1
	}
	return s.followed != nil && s.followed()
}

// holdsBatch reports whether the file is long enough for the batch at pos, as its length field has
// it.
func (s *batchScan) holdsBatch(pos Position) bool {
	header := s.headerAt(pos)
	return header != nil && header.Size() >= record.HeaderSize && header.Size() <= s.end.Sub(pos)
}

// headerAt returns a copy of the header at pos, nil if the file ends before, or the disk does not
// give it back. The scan stays where it is.
func (s *batchScan) headerAt(pos Position) record.Batch {
	header := make(record.Batch, record.HeaderSize)
	if pos+record.HeaderSize > s.end {
		return nil
	}
	if _, err := s.file.ReadAt(header, int64(pos)); err != nil {
		return nil
	}
	return header
}

// misplaced says what is wrong with the offsets or the leader epoch of a batch whose CRC is right,
// for it does not cover them. Both ascend, so the batch before it, with offsets below from, and the
// one that begins at behind tell.
func (s *batchScan) misplaced(b record.Batch, behind Position, from int64) (why string) {
	switch {
	case b.BaseOffset() < from:
		return "offsets do not ascend"
	case b.LastOffset() >= s.upTo:
		return "its offsets do not lie within the segment"
	case b.LeaderEpoch() < -1 || b.LeaderEpoch() >= 0 && b.LeaderEpoch() < s.epoch: // -1: from before there were any
		return "its leader epoch is over"
	case b.BaseOffset() == from && b.LeaderEpoch() <= s.epoch: // it goes on as one expects: nobody else need be asked
		return ""
	}

	// A next header that is itself out of place tells nothing about this batch.
	next := s.headerAt(behind)
	if next == nil || next.Magic() != record.Magic2 || next.BaseOffset() < from {
		return ""
	}
	switch {
	case next.BaseOffset() <= b.LastOffset():
		return "its offsets overlap those of the batch behind it"
	case next.LeaderEpoch() >= max(s.epoch, 0) && next.LeaderEpoch() < b.LeaderEpoch():
		return "its leader epoch is later than that of the batch behind it"
	}
	return ""
}
