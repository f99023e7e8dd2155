package commitlog

import (
	"errors"
	"io"
	"sync"

	"varve/commitlog/record"
	"varve/internal/base/vfs"
)

// windowSize is what a header scan reads at once: with the default index interval one read finds
// any small batch.
const windowSize = 8 << 10

var windows = sync.Pool{New: func() any { b := make([]byte, windowSize); return &b }}

// headerScan walks over the batch headers of a segment in [pos, end), in memory where the tail has
// them, else with few reads. The zero value plus s, pos and end is ready; close it. It does not
// check CRCs.
type headerScan struct {
	s        *segment
	pos, end Position // the next batch, the limit

	batch record.Batch // the current header (and more), valid until the next call
	at    Position     // its position
	err   error

	chunk  *chunk    // acquired, covers the current position
	file   *vfs.File // acquired
	window *[]byte   // bytes of the file from windowAt
	filled int
	winAt  Position
}

// next goes to the next batch. It returns false at the end, and on failure, which err tells.
func (h *headerScan) next() bool {
	if h.err != nil || h.pos >= h.end {
		return false
	}
	if h.pos+record.HeaderSize > h.end {
		return h.corrupt("header cut short")
	}
	header, err := h.header()
	if err != nil {
		h.err = err
		return false
	}
	h.batch = header
	h.at = h.pos

	size := header.Size()
	if size < record.HeaderSize || size > h.end.Sub(h.pos) {
		return h.corrupt("batch length does not fit")
	}
	h.pos = h.pos.Add(size)
	return true
}

func (h *headerScan) corrupt(reason string) bool {
	h.err = &CorruptionError{h.s.path(logSuffix), h.pos, -1, reason}
	return false
}

// header returns the bytes from pos on: the header of a batch, and perhaps more. It takes them from
// the segment's tail in memory, else from the window that it read last, else from the file.
func (h *headerScan) header() (record.Batch, error) {
	if h.chunk == nil || h.pos >= h.chunk.end() {
		if h.chunk != nil {
			h.chunk.release()
		}
		h.chunk = h.s.tail.acquire(h.pos)
	}
	if h.chunk != nil {
		return record.Batch(h.chunk.buf[h.pos.Sub(h.chunk.base):]), nil
	}
	if i := h.pos.Sub(h.winAt); h.window != nil && i >= 0 && i+record.HeaderSize <= int64(h.filled) {
		return record.Batch((*h.window)[i:h.filled]), nil
	}
	return h.read()
}

func (h *headerScan) read() (record.Batch, error) {
	if h.file == nil {
		file, err := h.s.acquire()
		if err != nil {
			return nil, err
		}
		h.file = file
		h.window = windows.Get().(*[]byte)
	}

	n := min(int64(windowSize), h.end.Sub(h.pos))
	got, err := h.file.ReadAt((*h.window)[:n], int64(h.pos))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, &CorruptionError{h.s.path(logSuffix), h.pos, -1, cannotRead(err).Error()}
	}
	h.filled = got
	h.winAt = h.pos
	if got < record.HeaderSize {
		return nil, &CorruptionError{h.s.path(logSuffix), h.pos, -1, cannotRead(nil).Error()}
	}
	return record.Batch((*h.window)[:got]), nil
}

func (h *headerScan) close() {
	if h.chunk != nil {
		h.chunk.release()
	}
	if h.file != nil {
		h.s.release()
		windows.Put(h.window)
	}
	h.chunk = nil
	h.file = nil
}

// batchScan reads whole batches of a .log in [pos, end) and checks them: recovery's reader.
type batchScan struct {
	file io.ReaderAt
	pos  Position // after next: behind the current batch
	end  Position

	batch record.Batch // valid until the next call
	bad   string       // why the scan stopped before end: damage
	err   error        // the disk failed

	// What the caller of pass knows of the segment, by which pass decides.
	upTo     int64       // no offset lies at or above
	durable  int64       // all offsets below were durable once
	complete bool        // the segment was, up to upTo
	followed func() bool // returns true if a segment follows that begins with a sound batch; may be nil
	epoch    int32       // the greatest leader epoch so far, -1: none

	damage     *CorruptionError // the first that was passed, without its path
	lost       []lostRange      // all that was; what the last one lost is open until found is called
	open       bool
	blind      bool     // what was passed last may have had any offsets
	soundAhead Position // a sound batch is known to begin here

	buf    []byte
	bufAt  Position
	filled int
}

// scanBuffer is what recovery reads at once, bytes.
const scanBuffer = 1 << 20

// next goes to the next valid batch.
func (s *batchScan) next() bool {
	if s.pos >= s.end || s.bad != "" || s.err != nil {
		return false
	}
	header := s.bytes(record.HeaderSize)
	if header == nil {
		return s.stop("header cut short")
	}
	size := record.Batch(header).Size()
	if size < record.HeaderSize || size > s.end.Sub(s.pos) {
		return s.stop("batch length does not fit")
	}

	b := record.Batch(s.bytes(size))
	switch {
	case b == nil:
		return s.stop("batch cut short")
	case b.Magic() != record.Magic2:
		return s.stop("unknown message format")
	case !b.CheckCRC():
		return s.stop("CRC does not match")
	case b.LastOffsetDelta() < 0 || b.BaseOffset() < 0:
		return s.stop("offsets run backwards")
	}
	s.batch = b
	s.pos = s.pos.Add(size)
	return true
}

// skip goes on behind the damage at position at: at the next sound batch with offsets in [from,
// upTo), or at the end.
func (s *batchScan) skip(at Position, from int64) {
	s.pos = at
	if header := s.bytes(record.HeaderSize); header != nil { // its length may be sound
		size := record.Batch(header).Size()
		if behind := at.Add(size); size >= record.HeaderSize &&
			(behind == s.end || behind < s.end && s.soundAt(behind, from)) {
			s.pos = behind
			s.bad = ""
			return
		}
	}

	// The length is damaged as well, so the next batch may begin at any byte.
	for at++; at+record.HeaderSize <= s.end && s.err == nil; at++ {
		if s.soundAt(at, from) {
			s.pos = at
			s.bad = ""
			return
		}
	}
	s.pos = s.end
	s.bad = ""
}

// soundAt reports whether a sound batch with offsets in [from, upTo) begins at position at.
func (s *batchScan) soundAt(at Position, from int64) bool {
	s.pos = at
	s.bad = ""
	header := s.bytes(record.HeaderSize)
	if header == nil {
		return false
	}
	b := record.Batch(header)
	return b.Magic() == record.Magic2 && b.BaseOffset() >= from && b.LastOffset() < s.upTo && s.next()
}

func (s *batchScan) stop(why string) bool {
	if s.err == nil {
		s.bad = why
	}
	return false
}

// bytes returns n bytes at pos, nil when the file does not have them. n is at most the size of the
// file.
func (s *batchScan) bytes(n int64) []byte {
	if i := s.pos.Sub(s.bufAt); s.buf != nil && i >= 0 && i+n <= int64(s.filled) {
		return s.buf[i : i+n : i+n]
	}

	// A damaged length must not make the buffer grow beyond the file.
	if n > s.end.Sub(s.pos) {
		return nil
	}

	if want := max(n, min(scanBuffer, int64(s.end))); int64(len(s.buf)) < want {
		s.buf = make([]byte, want)
	}
	got, err := s.file.ReadAt(s.buf[:min(int64(len(s.buf)), s.end.Sub(s.pos))], int64(s.pos))
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
		return nil
	}
	s.bufAt = s.pos
	s.filled = got
	if int64(got) < n {
		return nil
	}
	return s.buf[:n:n]
}
