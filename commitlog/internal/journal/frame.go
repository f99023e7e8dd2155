// Package journal is the file format of a log directory's write-ahead journal
// (docs/internals/format/log-directory.md). A file is a run of frames, each of which one sync has made durable.
package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

const (
	// frameHeader is the size of salt, sequence, length and checksum.
	frameHeader = 8 + 8 + 4 + 4
	// fileHeader is two empty frames, so that one is left if the other is torn or damaged.
	fileHeader = 2 * frameHeader
	// entryHeader is the size of base offset, position, data length and name length.
	entryHeader = 8 + 4 + 4 + 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrDamaged says that bytes which were durable have changed. A torn last frame is no damage.
var ErrDamaged = errors.New("the journal is damaged")

// A Segment names a .log file.
type Segment struct {
	Log  string // its directory, "topic-0"; at most 255 bytes
	Base int64
}

// An Entry says that a segment has Data at Position. One without Data revokes all earlier entries of
// its segment.
type Entry struct {
	Segment
	Position uint32
	Data     []byte
}

// A Frame collects the entries of one sync. The zero value is empty.
type Frame struct{ buf []byte }

// Reset empties f, and keeps its memory.
func (f *Frame) Reset() { f.buf = f.buf[:0] }

// Len returns the size of f in bytes, 0 without entries.
func (f *Frame) Len() int { return len(f.buf) }

// Add appends a copy of e.
func (f *Frame) Add(e Entry) {
	if len(f.buf) == 0 {
		f.buf = append(f.buf, make([]byte, frameHeader)...)
	}
	f.buf = binary.BigEndian.AppendUint64(f.buf, uint64(e.Base))
	f.buf = binary.BigEndian.AppendUint32(f.buf, e.Position)
	f.buf = binary.BigEndian.AppendUint32(f.buf, uint32(len(e.Data)))
	f.buf = append(f.buf, byte(len(e.Log)))
	f.buf = append(append(f.buf, e.Log...), e.Data...)
}

// A stamp begins every frame: a random salt, and the file's sequence number. It changes when a file is
// reused, so that neither old frames nor a producer's records can pass for frames.
type stamp [16]byte

// seal fills in the header of frame.
func (s *stamp) seal(frame []byte) {
	copy(frame, s[:])
	binary.BigEndian.PutUint32(frame[16:], uint32(len(frame)-frameHeader))
	binary.BigEndian.PutUint32(frame[20:], checksum(frame))
}

func checksum(frame []byte) uint32 {
	return crc32.Update(crc32.Checksum(frame[:20], castagnoli), castagnoli, frame[frameHeader:])
}

// frameAt returns the sound frame with which data begins, or nil.
func frameAt(data []byte) []byte {
	if len(data) < frameHeader {
		return nil
	}
	size := frameHeader + int64(binary.BigEndian.Uint32(data[16:]))
	if size > int64(len(data)) || checksum(data[:size]) != binary.BigEndian.Uint32(data[20:]) {
		return nil
	}
	return data[:size]
}

// Decode returns the sequence number and the entries of a file, which share memory with data. The
// error is ErrDamaged.
func Decode(data []byte) (sequence uint64, entries []Entry, err error) {
	if len(data) <= fileHeader {
		return 0, nil, nil
	}
	first := frameAt(data)
	if first == nil {
		first = frameAt(data[frameHeader:])
	}
	if first == nil {
		return 0, nil, fmt.Errorf("%w in its header", ErrDamaged)
	}

	own := first[:len(stamp{})]
	rest := data[fileHeader:]
	for frame := frameAt(rest); bytes.HasPrefix(frame, own); frame = frameAt(rest) {
		if entries, err = appendEntries(entries, frame[frameHeader:]); err != nil {
			return 0, nil, err
		}
		rest = rest[len(frame):]
	}

	// A frame is written only when the one before it is durable.
	if len(rest) > 0 && bytes.Contains(rest[1:], own) {
		return 0, nil, fmt.Errorf("%w at byte %d", ErrDamaged, len(data)-len(rest))
	}
	return binary.BigEndian.Uint64(own[8:]), entries, nil
}

func appendEntries(entries []Entry, body []byte) ([]Entry, error) {
	for len(body) >= entryHeader {
		from := entryHeader + int64(body[16])
		to := from + int64(binary.BigEndian.Uint32(body[12:]))
		if to > int64(len(body)) {
			break
		}
		entries = append(entries, Entry{Segment{string(body[entryHeader:from]), int64(binary.BigEndian.Uint64(body))},
			binary.BigEndian.Uint32(body[8:]), body[from:to]})
		body = body[to:]
	}
	if len(body) > 0 {
		return nil, fmt.Errorf("%w: an entry is cut short", ErrDamaged)
	}
	return entries, nil
}

// Live returns the entries that no later one revokes, by segment and in their order. files has the
// entries of each file, the oldest file first.
func Live(files ...[]Entry) map[Segment][]Entry {
	live := map[Segment][]Entry{}
	for _, e := range slices.Concat(files...) {
		if len(e.Data) == 0 {
			delete(live, e.Segment)
		} else {
			live[e.Segment] = append(live[e.Segment], e)
		}
	}
	return live
}
