package record

import (
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

var errNoRecord = kafkaerr.New(kerr.InvalidRecord, "it does not parse")

// skim reads a record of size bytes as parse does, but lets keys, values and headers pass by.
func (s *stream) skim(r *Record, size int64, e *excerpt) error {
	f := fields{s: s, left: size}
	r.Attributes = int8(f.byte())
	r.TimestampDelta = f.varint()
	r.OffsetDelta = f.varint32()
	r.Key = f.pass(&e.key, e.n)
	r.Value = f.pass(&e.value, e.n)

	r.HeaderCount = f.varint32()
	r.Headers = nil
	if r.HeaderCount < 0 {
		f.fail(errNoRecord)
	}
	for i := int32(0); i < r.HeaderCount && f.err == nil; i++ {
		e.passHeader(&f)
	}
	if e.n > 0 {
		r.Headers, r.HeaderCount = e.takeHeaders()
	}
	if f.left > 0 {
		f.fail(errNoRecord)
	}
	return f.err
}

// fields reads the fields of one record from a stream. Behind the first error, which stays,
// everything is zero.
type fields struct {
	s    *stream
	left int64 // bytes of the record that were not read
	err  error
}

func (f *fields) fail(err error) {
	if f.err == nil {
		f.err = err
	}
}

// ahead returns what the buffer has of the rest of the record.
func (f *fields) ahead() []byte {
	b := f.s.buf[f.s.start:]
	return b[:min(int64(len(b)), f.left)]
}

func (f *fields) advance(n int) {
	f.s.start += n
	f.left -= int64(n)
}

func (f *fields) byte() (b byte) {
	for f.err == nil && f.left > 0 {
		if ahead := f.ahead(); len(ahead) > 0 {
			b = ahead[0]
			f.advance(1)
			return b
		}
		f.fail(f.s.fill())
	}
	f.fail(errNoRecord)
	return 0
}

func (f *fields) varint() int64 {
	for f.err == nil {
		ahead := f.ahead()
		v, n := binary.Varint(ahead)
		if n > 0 {
			f.advance(n)
			return v
		}

		// Reading on helps only if the record has more bytes.
		if n < 0 || int64(len(ahead)) == f.left {
			f.fail(errNoRecord)
		} else {
			f.fail(f.s.fill())
		}
	}
	return 0
}

func (f *fields) varint32() int32 {
	v := f.varint()
	if v != int64(int32(v)) {
		f.fail(errNoRecord)
	}
	return int32(v)
}

// pass skips bytes with a varint length, and returns nil for null, else the first keep of them, in k.
func (f *fields) pass(k *keptBytes, keep int) []byte {
	n := int64(f.varint32())
	k.buf, k.present = k.buf[:0], n != -1
	if n == -1 {
		return nil
	}
	if n < 0 || n > f.left {
		f.fail(errNoRecord)
	}

	// The bytes are dropped as they come out of the decoder, so a large value takes no memory.
	for f.err == nil {
		have := min(n, int64(len(f.ahead())))
		k.buf = append(k.buf, f.ahead()[:min(int(have), keep-len(k.buf))]...)
		f.advance(int(have))
		n -= have
		if n == 0 {
			break
		}
		f.fail(f.s.fill())
	}
	return k.bytes()
}

var errEnough = errors.New("enough")

// Times calls visit with the timestamp in ms and the offset of each record at or behind offset
// from, until it returns false. A batch that decompresses to more than readers take is no damage:
// it counts as one record of its greatest timestamp, as far in front as that may be. The other
// errors are those of Walk.
func (b Batch) Times(from int64, visit func(timestamp, offset int64) bool) error {
	err := b.Skim(func(r *Record) error {
		if offset := r.Offset(b); offset >= from && !visit(r.Timestamp(b), offset) {
			return errEnough
		}
		return nil
	})
	switch {
	case errors.Is(err, errEnough):
		return nil
	case errors.Is(err, kerr.MessageTooLarge):
		visit(b.MaxTimestamp(), max(b.BaseOffset(), from))
		return nil
	}
	return err
}
