package sharestate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// encodingVersion is that of docs/internals/format/share-state.md.
const encodingVersion = 1

var errMalformed = errors.New("malformed ranges")

// Validate returns an error if p cannot be stored.
func (p Progress) Validate() error {
	if p.StartOffset < Uninitialized || p.StartOffset == Uninitialized && len(p.Ranges) > 0 {
		return fmt.Errorf("invalid start offset %d", p.StartOffset)
	}
	next := p.StartOffset
	for _, r := range p.Ranges {
		if r.First < next || r.Last < r.First || r.Last == math.MaxInt64 {
			return fmt.Errorf("range %+v is out of order", r)
		}
		if r.State < Available || r.State > Archived || r.State == Acquired ||
			r.DeliveryCount < 0 || r.Cause < 0 || r.Cause > DeliveryLimit {
			return fmt.Errorf("range %+v has an invalid state", r)
		}
		next = r.Last + 1
	}
	return nil
}

// EncodeRanges returns the stored form of the ranges, never nil. p must be valid.
func (p Progress) EncodeRanges() []byte {
	if len(p.Ranges) == 0 {
		return []byte{}
	}
	data := append(make([]byte, 0, 1+5*len(p.Ranges)), encodingVersion)
	next := p.StartOffset
	for _, r := range p.Ranges {
		data = binary.AppendUvarint(data, uint64(r.First-next))
		data = binary.AppendUvarint(data, uint64(r.Last-r.First))
		data = binary.AppendUvarint(data, uint64(r.Cause)<<4|uint64(r.State))
		data = binary.AppendUvarint(data, uint64(r.DeliveryCount))
		next = r.Last + 1
	}
	return data
}

// Decode returns the valid Progress with this start offset and these encoded ranges, or an error.
func Decode(startOffset int64, data []byte) (Progress, error) {
	if len(data) > 0 {
		if data[0] != encodingVersion {
			return Progress{}, fmt.Errorf("ranges in the unknown format %d", data[0])
		}
		data = data[1:]
	}

	p := Progress{StartOffset: startOffset}
	for next := startOffset; len(data) > 0; {
		var fields [4]int64
		for i, limit := range [...]uint64{math.MaxInt64, math.MaxInt64, math.MaxInt8, math.MaxInt16} {
			value, n := binary.Uvarint(data)
			if n <= 0 || value > limit {
				return Progress{}, errMalformed
			}
			fields[i], data = int64(value), data[n:]
		}

		// A sum that overflows is negative, which Validate refuses.
		gap, span, kind, count := fields[0], fields[1], fields[2], fields[3]
		r := Range{First: next + gap, Last: next + gap + span, State: RecordState(kind & 0xf),
			Cause: Cause(kind >> 4), DeliveryCount: int16(count)}
		p.Ranges = append(p.Ranges, r)
		next = r.Last + 1
	}
	return p, p.Validate()
}
