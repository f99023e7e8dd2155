package record

import (
	"encoding/binary"
	"io"
	"math"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// stream cuts decompressed bytes into records. Its buffer is pooled and grows with the bytes that
// arrive.
type stream struct {
	decoder
	buf      []byte // [start:filled) is decompressed and not yet taken
	start    int
	left     int64 // bytes that may still come out of the decoder
	maxBytes int64
	eof      bool
	damage   error // of the compressed data, behind what is in buf
}

const (
	streamBuffer  = 32 << 10 // bytes of a fresh buffer
	retainedLimit = 1 << 20  // a buffer grown beyond this is not pooled
)

var streamPool = sync.Pool{New: func() any { return &stream{buf: make([]byte, 0, streamBuffer)} }}

func openStream(codec Codec, data []byte, maxBytes int64) (*stream, error) {
	d, err := openDecoder(codec, data, maxBytes)
	if err != nil {
		return nil, err
	}
	s := streamPool.Get().(*stream)
	s.decoder = d
	s.buf = s.buf[:0]
	s.start = 0
	s.left = maxBytes
	s.maxBytes = maxBytes
	s.eof = false
	s.damage = nil
	return s, nil
}

func (s *stream) close() {
	s.release()
	s.decoder = nil
	if cap(s.buf) <= retainedLimit {
		streamPool.Put(s)
	}
}

// next reads the next record into r, which is valid until the following call. With skim, a record
// that does not fit into the buffer passes by.
func (s *stream) next(r *Record, skim *excerpt) error {
	n, size := binary.Varint(s.buf[s.start:])
	for size == 0 { // more bytes needed
		if err := s.fill(); err != nil {
			return err
		}
		n, size = binary.Varint(s.buf[s.start:])
	}
	if size < 0 || n < 0 || n > math.MaxInt32 {
		return kafkaerr.New(kerr.InvalidRecord, "length %d", n)
	}

	// Skim does not look at the bytes, so the buffer need not grow for them.
	if skim != nil && int64(size)+n > int64(cap(s.buf)) {
		s.start += size
		return s.skim(r, n, skim)
	}
	for int64(len(s.buf)-s.start) < int64(size)+n {
		if err := s.fill(); err != nil {
			return err
		}
	}

	body := s.buf[s.start+size : s.start+size+int(n)]
	s.start += size + int(n)
	if !r.parse(body) {
		return errNoRecord
	}
	return nil
}

// fill reads at least one more byte, and first moves what is left to the front. As in Kafka, what
// comes out before damage is looked at first: it may be no record.
func (s *stream) fill() error {
	if s.damage != nil {
		return decodeError(s.damage, s.maxBytes)
	}
	if s.eof {
		return kafkaerr.New(kerr.InvalidRecord, "the records end early")
	}

	if s.start > 0 {
		s.buf = s.buf[:copy(s.buf, s.buf[s.start:])]
		s.start = 0
	}

	// The buffer grows only when bytes have filled it, and not because a length says so.
	if len(s.buf) == cap(s.buf) {
		s.buf = append(s.buf, make([]byte, cap(s.buf))...)[:len(s.buf)]
	}

	for {
		n, err := s.Read(s.buf[len(s.buf):cap(s.buf)])
		s.buf = s.buf[:len(s.buf)+n]
		s.left -= int64(n)
		if s.left < 0 {
			return tooLarge(s.maxBytes)
		}
		if err == io.EOF {
			s.eof = true
			if n == 0 {
				return kafkaerr.New(kerr.InvalidRecord, "the records end early")
			}
			return nil
		}
		s.damage = err
		if n > 0 {
			return nil
		}
		if err != nil {
			return decodeError(err, s.maxBytes)
		}
	}
}

// end reports bytes behind the last record, and damage in what the codec has yet to read.
func (s *stream) end() error {
	if s.damage != nil {
		return decodeError(s.damage, s.maxBytes)
	}

	// A codec may have a checksum behind the data, which it checks only at the end.
	for !s.eof && s.start == len(s.buf) {
		s.buf = s.buf[:0]
		s.start = 0
		n, err := s.Read(s.buf[:cap(s.buf)])
		s.buf = s.buf[:n]
		if err == io.EOF {
			s.eof = true
		} else if err != nil {
			return decodeError(err, s.maxBytes)
		}
	}
	if s.start < len(s.buf) {
		return kafkaerr.New(kerr.InvalidRecord, "bytes behind the last record")
	}
	return nil
}
