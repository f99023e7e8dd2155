package commitlog

import (
	"os"
	"slices"
	"sync"

	"varve/commitlog/record"
)

// Piece is a run of batch bytes, in memory or in a file. Exactly one of Mem and File is set.
type Piece struct {
	Mem  []byte
	File *os.File // read at [Pos, Pos+Len) with an explicit offset only
	Pos  int64
	Len  int
}

// Slice is what a read returns: whole batches, the last one perhaps cut short. The holder must
// Release it once; until then the bytes stay, whatever retention does. The zero Slice is empty and
// needs no Release.
type Slice struct {
	Pieces []Piece
	Bytes  int
	End    int64 // the offsets of its records lie below; 0: not known
	More   bool  // what was asked for goes on in another segment, or is not all here
	held   *holding

	fileLacksRecords bool // noted by the check of the file, which reads every header anyway
}

// holding is what a Slice keeps from going away. They are pooled.
type holding struct {
	pieces    []Piece
	chunks    []*chunk
	s         *segment // acquired, or nil
	onRelease func()   // or nil
}

// maxPieces is how many pieces of memory one Slice has at most; a longer read comes from the file.
const maxPieces = 16

var holdings = sync.Pool{New: func() any {
	return &holding{pieces: make([]Piece, 0, maxPieces), chunks: make([]*chunk, 0, maxPieces)}
}}

func (h *holding) release() {
	for _, c := range h.chunks {
		c.release()
	}
	if h.s != nil {
		h.s.release()
	}
	if h.onRelease != nil {
		h.onRelease()
		h.onRelease = nil
	}
	clear(h.pieces)
	clear(h.chunks)
	h.pieces = h.pieces[:0]
	h.chunks = h.chunks[:0]
	h.s = nil
	holdings.Put(h)
}

// OnRelease has Release call f. It is for whoever makes a Slice of memory of their own, once.
func (s *Slice) OnRelease(f func()) {
	if s.held == nil {
		s.held = holdings.Get().(*holding)
	}
	s.held.onRelease = f
}

// AppendTo appends the bytes of s to data.
func (s *Slice) AppendTo(data []byte) ([]byte, error) {
	data = slices.Grow(data, s.Bytes)
	for _, piece := range s.Pieces {
		at := len(data)
		data = data[:at+piece.Len]
		if piece.Mem != nil {
			copy(data[at:], piece.Mem)
		} else if _, err := piece.File.ReadAt(data[at:], piece.Pos); err != nil {
			return nil, err
		}
	}
	return data, nil
}

// LacksRecords reports whether a whole batch of s has fewer records than offsets, as after an erasure or compaction.
// It neither allocates nor reads a file.
func (s *Slice) LacksRecords() bool {
	for _, piece := range s.Pieces {
		for data := record.Whole(piece.Mem); len(data) > 0; data = data[record.Batch(data).Size():] {
			if hasLostRecords(data) {
				return true
			}
		}
	}
	return s.fileLacksRecords
}

func hasLostRecords(header record.Batch) bool { return header.Count() <= header.LastOffsetDelta() }

// Release gives the bytes back.
func (s *Slice) Release() {
	if s.held != nil {
		s.held.release()
	}
	*s = Slice{}
}

// Read returns batches from the one that contains offset, below upTo, at most maxBytes; at least
// one whole batch when minOne, and otherwise nothing rather than a part of the first: Java
// consumers fail over an answer without a whole batch. OFFSET_OUT_OF_RANGE outside [LocalStart,
// End]. Empty at offset >= upTo. upTo must lie on a batch boundary (HW and LSO do). One read does
// not cross a segment's end. What comes from a file is checked first: no damaged batch is returned.
// A CorruptionError says that there is nothing sound at offset; the log remembers it (Damaged).
func (l *Log) Read(offset, upTo int64, maxBytes int, minOne bool) (Slice, error) {
	return l.readFrom((*Log).localStart, offset, upTo, maxBytes, minOne)
}

// ReadStored is Read for all records on the disk, from FirstSegment on. Those below the log start
// are deleted for clients.
func (l *Log) ReadStored(offset, upTo int64, maxBytes int, minOne bool) (Slice, error) {
	return l.readFrom(func(_ *Log, v *view) int64 { return v.base() }, offset, upTo, maxBytes, minOne)
}

// readFrom is Read from the offset on that first returns.
func (l *Log) readFrom(first func(*Log, *view) int64, offset, upTo int64, maxBytes int, minOne bool) (Slice, error) {
	for {
		v := l.view.Load()
		if start, end := first(l, v), v.end(); offset < start || offset > end {
			return Slice{}, outOfRange(l, offset, start, end)
		}
		if offset >= upTo || maxBytes <= 0 && !minOne {
			return Slice{}, nil
		}

		// A segment that was dropped or cut under the reader says nothing about the log. The
		// reader tries the newest view instead.
		s, err := l.read(v, offset, upTo, maxBytes, minOne)
		if l.retry(v, &err) {
			continue
		}
		if err != nil {
			err = l.noteDamage(v, err)
		}
		return s, err
	}
}

// read answers from the segment of offset, or from the next one if compaction removed the rest of
// it.
func (l *Log) read(v *view, offset, upTo int64, maxBytes int, minOne bool) (Slice, error) {
	for i := v.find(offset); i < len(v.segments) && v.segments[i].base < upTo; i++ {
		s := v.segments[i]
		end, size := s.published()
		last := end // of the segment's offsets
		if i+1 < len(v.segments) {
			last = v.endOf(i)
		}

		at, found, err := s.locate(offset, size)
		if err != nil {
			return Slice{}, err
		}

		// Compaction leaves gaps. But a damaged header can look like one, and hide records.
		if !found || at.base > offset {
			if err := l.checkGap(s, offset, at, last, size); err != nil {
				return Slice{}, err
			}
		}
		if !found {
			continue // compaction removed the rest of this segment
		}

		// The file already has records that this reader may not see yet.
		limit := size
		if upTo < end {
			if limit, err = s.limit(upTo, at.pos.Add(max(int64(maxBytes), 1)), size); err != nil {
				return Slice{}, err
			}
		}
		n := portion(limit.Sub(at.pos), at.length, int64(maxBytes), minOne)
		if n <= 0 {
			return Slice{}, nil
		}
		out, err := l.slice(s, at.pos, n, last, size)
		out.More = err == nil && i+1 < len(v.segments) && v.segments[i+1].base < upTo
		return out, err
	}
	return Slice{}, nil
}

// portion returns how many of n bytes a read of at most maxBytes takes. If the first batch is
// longer than that, it takes this batch with minOne, and otherwise nothing.
func portion(n, first, maxBytes int64, minOne bool) int64 {
	most := max(maxBytes, 0)
	switch {
	case n <= most:
		return n
	case most >= first:
		return most
	case minOne:
		return first
	}
	return 0
}

// limit returns the position of offset upTo. The read stops at reach in any case: if upTo lies
// beyond that, limit saves the search and may return any position from reach on.
func (s *segment) limit(upTo int64, reach, size Position) (Position, error) {
	if below, err := s.floor(upTo); err != nil || below >= reach {
		return below, err
	}
	at, _, err := s.locate(upTo, size)
	return at.pos, err
}

// slice takes n bytes at pos out of the tail, or else out of the file, where it takes fewer if
// there is damage behind the first batch. end and size: of the segment.
func (l *Log) slice(s *segment, pos Position, n, end int64, size Position) (Slice, error) {
	h := holdings.Get().(*holding)
	if s.tail.collect(pos, pos.Add(n), h) {
		return Slice{Pieces: h.pieces, Bytes: int(n), held: h}, nil
	}

	for _, c := range h.chunks { // part of it was there
		c.release()
	}
	clear(h.chunks)
	h.pieces = h.pieces[:0]
	h.chunks = h.chunks[:0]

	file, err := s.acquire()
	if err != nil {
		h.release()
		return Slice{}, err
	}
	h.s = s

	// These bytes go from the file to the client without being looked at again.
	v := l.verifier(s, file, end, size)
	soundTo, err := v.check(pos, pos.Add(n))
	lacks := v.lacksRecords
	v.release()
	if err != nil && soundTo == pos {
		h.release()
		return Slice{}, err
	}

	// The batches in front of the damage are served. The next read begins at the damage and
	// reports it.
	if err != nil {
		n = soundTo.Sub(pos)
	}

	h.pieces = append(h.pieces, Piece{File: file.OS(), Pos: int64(pos), Len: int(n)})
	return Slice{Pieces: h.pieces, Bytes: int(n), held: h, fileLacksRecords: lacks}, nil
}
