package segment

import (
	"encoding/binary"
	"errors"
	"slices"
)

// storedEntryBytes is the size of one entry of sectionStored: the object's checksum, or a chunk's size.
const storedEntryBytes = 4

// ObjectCRC32C returns the checksum of the whole .log object, as the store has it.
func (b *Bundle) ObjectCRC32C() uint32 {
	if b.StoredEnds != nil {
		return b.StoredCRC32C
	}
	return b.Segment.LogCRC32C
}

// ClearStorage has b describe an object that is not compressed, in the bucket's default class.
func ClearStorage(b *Bundle) {
	b.StoredEnds, b.BlockEnds, b.StoredCRC32C = nil, nil, 0
	b.Segment.StoredBytes, b.Segment.StorageClass = 0, ""
}

func (b *Bundle) encodeStored() []byte {
	out := binary.BigEndian.AppendUint32(nil, b.StoredCRC32C)
	for i := range b.StoredEnds {
		_, length := b.StoredRange(i)
		out = binary.BigEndian.AppendUint32(out, uint32(length))
	}
	return out
}

var errStored = &BundleError{"compressed sizes", errors.New("they do not fit the chunks")}

// decodeStored reads sectionStored into b.
func (b *Bundle) decodeStored(body []byte) error {
	if len(body) < 2*storedEntryBytes || len(body)%storedEntryBytes != 0 {
		return errStored
	}
	b.StoredCRC32C = binary.BigEndian.Uint32(body)
	for entry := range slices.Chunk(body[storedEntryBytes:], storedEntryBytes) {
		length := int64(binary.BigEndian.Uint32(entry))
		if b.Segment.StoredBytes += length; length <= frameHeaderBytes || b.Segment.StoredBytes > b.Segment.LogBytes {
			return errStored
		}
		b.StoredEnds = append(b.StoredEnds, b.Segment.StoredBytes)
	}
	return nil
}

// withStored completes b, whose chunks are decoded, by the sectionStored in data, if there is one.
func (b *Bundle) withStored(data []byte, sections []section) (*Bundle, error) {
	i := slices.IndexFunc(sections, func(s section) bool { return s.kind == sectionStored })
	if i < 0 {
		return b, nil
	}
	body, err := sectionOf(data, sections[i])
	if err != nil {
		return nil, err
	}
	if b.decodeStored(body) != nil || len(b.StoredEnds) != len(b.Chunks) {
		return nil, errStored
	}
	return b, nil
}
