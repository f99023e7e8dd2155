package skipindex

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// Errors of reading a skip index. A search then reads the segment.
var (
	ErrMissing = errors.New("no skip index")
	ErrDamaged = errors.New("the skip index is damaged")
)

const (
	magic          = "VARVSKP1"
	suffixBytes    = 16 // the footer's length and checksum, and magic
	maxFooterBytes = 2 << 20
)

// A footer describes a skip index. The fields of its parts are in their stored order.
type footer struct {
	header header
	chunks []chunk
	sets   []set
	blocks []block // of all sets
	json   jsonKeys
}

// jsonKeys says whether a key in the filter may be a JSON object or array.
type jsonKeys uint8

const (
	jsonUnknown jsonKeys = iota // release 0.4.0 has built the filter, or there is none. The footer lacks the byte
	jsonNone
	jsonSome
)

type header struct {
	Content      content
	Seed         uuid.UUID
	SchemaKeys   bool // some key may have a schema id
	Chunks, Sets uint16
}

// content identifies the batches of a segment. It has no id, so that a copy of the segment can keep the index.
type content struct {
	First, End, Bytes int64
	CRC32C            uint32
}

func contentOf(s *metadata.RemoteSegment) content {
	return content{s.BaseOffset, s.EndOffset, s.LogBytes, s.LogCRC32C}
}

// A chunk has the bounds of the timestamps from the end of the chunk before it up to offset End.
type chunk struct{ End, Min, Max int64 }

// appendTo appends the footer and its suffix.
func (f *footer) appendTo(out []byte) []byte {
	start := len(out)
	f.header.Chunks, f.header.Sets = uint16(len(f.chunks)), uint16(len(f.sets))
	for _, part := range []any{f.header, f.chunks, f.sets, f.blocks} {
		out, _ = binary.Append(out, binary.BigEndian, part) // all have a fixed size
	}
	if f.json != jsonUnknown {
		out = append(out, byte(f.json))
	}
	encoded := out[start:]
	out = binary.BigEndian.AppendUint32(out, uint32(len(encoded)))
	out = binary.BigEndian.AppendUint32(out, crc32.Checksum(encoded, objstore.Castagnoli))
	return append(out, magic...)
}

func damaged(why string) error { return fmt.Errorf("%w: %s", ErrDamaged, why) }

// footerSize returns the size of the footer and its suffix, given the last bytes of an object.
func footerSize(tail []byte) (int64, error) {
	if len(tail) < suffixBytes || !bytes.HasSuffix(tail, []byte(magic)) {
		return 0, ErrMissing
	}
	return int64(binary.BigEndian.Uint32(tail[len(tail)-suffixBytes:])) + suffixBytes, nil
}

// parseFooter decodes and checks a footer with its suffix. Bytes behind the known parts are for later versions.
func parseFooter(data []byte) (f footer, _ error) {
	data, suffix := data[:len(data)-suffixBytes], data[len(data)-suffixBytes:]
	if crc32.Checksum(data, objstore.Castagnoli) != binary.BigEndian.Uint32(suffix[4:]) {
		return f, damaged("checksum mismatch in its footer")
	}
	read := func(part any) bool {
		n, err := binary.Decode(data, binary.BigEndian, part)
		data = data[n:]
		return err == nil
	}
	valid := read(&f.header)
	f.chunks, f.sets = make([]chunk, f.header.Chunks), make([]set, f.header.Sets)
	valid = valid && read(f.chunks) && read(f.sets)

	all := f.header.Content
	end := all.First
	for _, c := range f.chunks {
		valid, end = valid && c.End > end, c.End
	}
	valid, end = valid && end == all.End, all.First
	for _, s := range f.sets {
		valid = valid && s.End > end && s.End <= all.End && s.Keys <= maxSetKeys && s.Bits >= minBits &&
			s.Bits <= maxBits
		if !valid {
			break
		}
		blocks := make([]block, s.blocks())
		valid, end = read(blocks) && sizeOf(blocks) <= s.maxBytes(), s.End
		f.blocks = append(f.blocks, blocks...)
	}
	if !valid {
		return f, damaged("its footer is invalid")
	}
	if len(data) > 0 {
		f.json = jsonKeys(data[0])
	}
	return f, nil
}

func sizeOf(blocks []block) (size int64) {
	for _, b := range blocks {
		size += int64(b.Bytes)
	}
	return size
}

// HasFilter reports whether the bytes of a whole .idx object end with a key filter. It is true if the footer is
// damaged.
func HasFilter(object []byte) bool {
	size, err := footerSize(object)
	if err != nil || size > int64(len(object)) {
		return err == nil
	}
	f, err := parseFooter(object[int64(len(object))-size:])
	return err != nil || len(f.sets) > 0
}
