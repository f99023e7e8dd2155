package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sync"

	"varve/commitlog/record"
)

// A verifier checks the batches of a .log file against what is known of them, before their bytes
// are sent by reference and without keeping them: length, format, CRC, and the fields that no CRC
// covers: leader epochs by the epoch cache, base offsets by the batches around them. It reads
// through a buffer that stays in the processor's cache, which costs a fraction of what sending
// costs.
type verifier struct {
	file    io.ReaderAt
	segment *segment
	end     int64    // of the segment: no offset lies at or above it
	size    Position // of the segment
	epochs  *epochCache

	lacksRecords bool // a whole batch that it has checked does

	window [verifyWindow]byte // bytes of the file from winAt
	winAt  Position
	filled int
}

// verifyWindow is how much a verifier reads at once, bytes: it fits into a second-level cache.
const verifyWindow = 64 << 10

var verifiers = sync.Pool{New: func() any { return new(verifier) }}

// verifier returns one for the file of s; release gives it back.
func (l *Log) verifier(s *segment, file io.ReaderAt, end int64, size Position) *verifier {
	v := verifiers.Get().(*verifier)
	v.file = file
	v.segment = s
	v.end = end
	v.size = size
	v.epochs = &l.epochs
	v.lacksRecords = false
	v.filled = 0
	return v
}

func (v *verifier) release() {
	v.file = nil
	v.segment = nil
	v.epochs = nil
	verifiers.Put(v)
}

// check looks at the whole batches of [from, to) and returns where the sound ones end, in front of
// the first that is damaged. A batch that is cut short by the end of the range is not looked at,
// and not counted.
func (v *verifier) check(from, to Position) (soundTo Position, damage error) {
	next := v.segment.base // the least base offset that the batch may have
	previous := from       // where the batch that was checked last begins
	for at := from; ; {
		if at >= v.size {
			return at, nil
		}
		header, err := v.bytes(at, record.HeaderSize)
		if err != nil {
			return at, v.damaged(at, err.Error())
		}

		b := record.Batch(header)
		length := b.Size()
		first := b.BaseOffset()
		last := b.LastOffset()

		// One of two base offsets is wrong. Neither batch counts as sound, unless recovery has
		// found out which one it is.
		if first < next {
			if at == from || first < v.segment.base || v.segment.lostAt(at) {
				return at, v.damaged(at, "its base offset lies below the end of the batch before it")
			}
			return previous, v.damaged(previous, "its offsets overlap those of the batch behind it")
		}

		switch {
		case at >= to: // only the one in front was of interest
			return at, nil
		case length < record.HeaderSize || length > v.size.Sub(at):
			return at, v.damaged(at, "batch length does not fit")
		case b.Magic() != record.Magic2:
			return at, v.damaged(at, "unknown message format")
		case last < first || last >= v.end:
			return at, v.damaged(at, "its offsets do not lie within the segment")
		case at.Add(length) > to:
			return at, nil
		}

		// No CRC covers the leader epoch, by which followers find where their histories part.
		if epoch := v.epochs.at(first); epoch >= 0 && epoch != b.LeaderEpoch() {
			return at, v.damaged(at, fmt.Sprintf("leader epoch %d, %d in the history", b.LeaderEpoch(), epoch))
		}

		v.lacksRecords = v.lacksRecords || hasLostRecords(b)
		want := b.CRC() // b is valid until the next read
		sum, err := v.sum(at+record.ChecksummedFrom, at.Add(length))
		if err != nil {
			return at, v.damaged(at, err.Error())
		}
		if sum != want {
			return at, v.damaged(at, "CRC does not match")
		}
		previous = at
		next = last + 1
		at = at.Add(length)
	}
}

// checkGap makes sure that a segment does not have offset, and that the batch at at, or the
// segment's end, follows: a damaged header must not look as if compaction had been there. Batches
// are checked from the index entry before the one that led there, so that each has one before it.
func (l *Log) checkGap(s *segment, offset int64, at located, end int64, size Position) error {
	start, err := s.floor(offset)
	if err != nil {
		return err
	}
	if start > 0 {
		h := headerScan{s: s, pos: start, end: size}
		defer h.close()
		if h.next() {
			offset = h.batch.LastOffset() // that of the index entry
		}
		before, err := s.floor(offset - 1)
		if err != nil {
			return err
		}
		start = min(start, before)
	}

	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer s.release()
	v := l.verifier(s, file, end, size)
	defer v.release()
	_, err = v.check(start, at.pos.Add(at.length))
	return err
}

// bytes returns n bytes at pos, valid until the next call; n is at most the window.
func (v *verifier) bytes(pos Position, n int) ([]byte, error) {
	if i := pos.Sub(v.winAt); i >= 0 && i+int64(n) <= int64(v.filled) {
		return v.window[i : i+int64(n)], nil
	}
	most := min(verifyWindow, v.size.Sub(pos))
	if most < int64(n) {
		return nil, errors.New("batch cut short")
	}
	got, err := v.file.ReadAt(v.window[:most], int64(pos))
	v.winAt = pos
	v.filled = got
	if got < n {
		return nil, cannotRead(err)
	}
	return v.window[:n], nil
}

// sum returns the CRC-32C of [from, to).
func (v *verifier) sum(from, to Position) (sum uint32, err error) {
	for from < to {
		i := from.Sub(v.winAt)
		if i < 0 || i >= int64(v.filled) {
			got, err := v.file.ReadAt(v.window[:min(verifyWindow, v.size.Sub(from))], int64(from))
			v.winAt = from
			v.filled = got
			if got == 0 {
				return 0, cannotRead(err)
			}
			i = 0
		}
		part := v.window[i:min(int64(v.filled), i+to.Sub(from))]
		sum = crc32.Update(sum, castagnoli, part)
		from = from.Add(int64(len(part)))
	}
	return sum, nil
}

func cannotRead(err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return errors.New("file ends early")
	}
	var path *os.PathError
	if errors.As(err, &path) {
		err = path.Err // the path is said once
	}
	return fmt.Errorf("the disk does not give it back: %w", err)
}

func (v *verifier) damaged(at Position, why string) error {
	offset := int64(-1)
	if b, err := v.bytes(at, 8); err == nil {
		offset = int64(binary.BigEndian.Uint64(b))
	}
	return &CorruptionError{v.segment.path(logSuffix), at, offset, why}
}
