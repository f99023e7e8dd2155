package bucketpath

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kbin"
)

// An Object is a tail object of a leader. Its follower adds the rest of the key, so no other object can be named.
type Object struct {
	Stream   uuid.UUID
	Sequence int64
}

// A Pointer says where the batches of the offsets [Base, End) are.
type Pointer struct {
	Object
	Position, Bytes int64
	Base, End       int64
	CRC32C          uint32
}

// A Response is what a leader adds to a partition of a follower's Fetch response.
type Response struct {
	Inheritable int64
	Pointers    []Pointer // in place of records
}

// A Codec encodes or decodes the partitions of one Fetch response, in order. These bytes cross zones, so offsets count
// from the high watermark, and a stream is named once.
type Codec struct{ stream uuid.UUID }

// Encode returns the value of protocol.Pointers.
func (c *Codec) Encode(r *Response, highWatermark int64) []byte {
	out := binary.AppendVarint(nil, r.Inheritable-highWatermark)
	for _, p := range r.Pointers {
		if out = kbin.AppendBool(out, p.Stream != c.stream); p.Stream != c.stream {
			out, c.stream = append(out, p.Stream[:]...), p.Stream
		}
		for _, n := range [...]int64{p.Sequence, p.Position, p.Bytes, p.Base - highWatermark, p.End - p.Base} {
			out = binary.AppendVarint(out, n)
		}
		out = binary.BigEndian.AppendUint32(out, p.CRC32C)
	}
	return out
}

var errInvalid = errors.New("the leader has sent invalid pointers to tail objects")

// Decode is the inverse of Encode.
func (c *Codec) Decode(data []byte, highWatermark int64) (Response, error) {
	in := kbin.Reader{Src: data}
	r := Response{Inheritable: highWatermark + in.Varlong()}
	for len(in.Src) > 0 {
		if in.Bool() {
			c.stream = in.Uuid()
		}
		p := Pointer{Object: Object{c.stream, in.Varlong()}, Position: in.Varlong(), Bytes: in.Varlong(),
			Base: highWatermark + in.Varlong()}
		p.End, p.CRC32C = p.Base+in.Varlong(), in.Uint32()
		if min(p.Sequence, p.Position, p.Base, p.Bytes) < 0 || p.Bytes == 0 || p.End <= p.Base ||
			max(p.Position, p.Bytes) > math.MaxInt32 || len(r.Pointers) == maxPointers {
			return r, errInvalid
		}
		r.Pointers = append(r.Pointers, p)
	}
	if !in.Ok() {
		return r, errInvalid
	}
	return r, nil
}
