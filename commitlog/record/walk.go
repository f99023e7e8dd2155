package record

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// What a batch may decompress to when the caller gives no bound: baseBytes and expansion times its
// size, at most topBytes. Kafka has no bound. Honest batches stay far below this one, and a rewrite
// or compaction can hold all records of a batch that does.
const (
	baseBytes = 64 << 20
	expansion = 32
	topBytes  = 1 << 30
)

// Record is one record as a walk sees it. Key, Value and Headers alias a buffer that is valid only
// during the call.
type Record struct {
	OffsetDelta    int32
	TimestampDelta int64  // ms after the batch's base timestamp
	Attributes     int8   // unused by Kafka, always 0 in honest batches
	Key, Value     []byte // nil: null
	Headers        []byte // undecoded; see ParseHeaders
	HeaderCount    int32
}

// Offset returns r's offset in b.
func (r *Record) Offset(b Batch) int64 { return b.BaseOffset() + int64(r.OffsetDelta) }

// Timestamp returns r's timestamp in ms as a consumer of b sees it.
func (r *Record) Timestamp(b Batch) int64 {
	if b.LogAppendTime() {
		return b.MaxTimestamp()
	}
	return b.BaseTimestamp() + r.TimestampDelta
}

// Walk calls visit for each record, decompressing as a stream through pooled decoders. It allocates
// nothing per record. It stops with visit's error, or with
//
//	MESSAGE_TOO_LARGE             the batch decompresses to more than maxBytes (0: 64 MiB and 32
//	                              times its size, at most 1 GiB)
//	CORRUPT_MESSAGE               the codec cannot read the bytes
//	UNSUPPORTED_COMPRESSION_TYPE  there is no such codec
//	INVALID_RECORD                the records do not parse, or their number is not Count
func (b Batch) Walk(maxBytes int64, visit func(r *Record) error) error {
	return b.walk(maxBytes, nil, visit)
}

// Skim is Walk for callers that do not read the records' bytes. Key and Value only tell whether
// they are nil, and Headers are undefined. However large a record is, its bytes are checked while
// they pass by and never held: a call takes the memory of a decoder and a buffer.
func (b Batch) Skim(visit func(r *Record) error) error { return b.walk(0, &excerpt{}, visit) }

func (b Batch) walk(maxBytes int64, skim *excerpt, visit func(r *Record) error) error {
	if b.Codec() == None {
		return b.walkPlain(visit)
	}
	if maxBytes <= 0 {
		maxBytes = b.bound()
	}
	return b.walkCompressed(maxBytes, skim, visit)
}

// bound is what b may decompress to when a reader gives no other bound.
func (b Batch) bound() int64 { return min(baseBytes+expansion*int64(len(b)), topBytes) }

func (b Batch) walkPlain(visit func(r *Record) error) error {
	data := b.Records()
	w := recordPool.Get().(*Record)
	defer putRecord(w)

	for i := int32(0); i < b.Count(); i++ {
		n, size := binary.Varint(data)
		if size <= 0 || n < 0 || n > int64(len(data)-size) {
			return kafkaerr.New(kerr.InvalidRecord, "record %d of %d does not fit", i, b.Count())
		}
		body := data[size : size+int(n)]
		if !w.parse(body) {
			return kafkaerr.New(kerr.InvalidRecord, "record %d of %d does not parse", i, b.Count())
		}
		if err := visit(w); err != nil {
			return err
		}
		data = data[size+int(n):]
	}
	if len(data) > 0 {
		return kafkaerr.New(kerr.InvalidRecord, "%d bytes behind the last of %d records", len(data), b.Count())
	}
	return nil
}

func (b Batch) walkCompressed(maxBytes int64, skim *excerpt, visit func(r *Record) error) error {
	if b.Count() == 0 && len(b.Records()) == 0 {
		return nil // compaction left an empty batch
	}
	s, err := openStream(b.Codec(), b.Records(), maxBytes)
	if err != nil {
		return err
	}
	defer s.close()

	w := recordPool.Get().(*Record)
	defer putRecord(w)
	for i := int32(0); i < b.Count(); i++ {
		if err := s.next(w, skim); err != nil {
			return fmt.Errorf("record %d of %d: %w", i, b.Count(), err)
		}
		if err := visit(w); err != nil {
			return err
		}
	}
	return s.end()
}

var recordPool = sync.Pool{New: func() any { return new(Record) }}

func putRecord(r *Record) {
	*r = Record{}
	recordPool.Put(r)
}

func tooLarge(maxBytes int64) error {
	return kafkaerr.New(kerr.MessageTooLarge, "the records of the batch exceed %d bytes", maxBytes)
}

// parse reads one record without its length. Headers are counted, and walked only to find that they
// fit.
func (r *Record) parse(b []byte) bool {
	if len(b) == 0 {
		return false
	}
	r.Attributes = int8(b[0])
	b = b[1:]

	var ok bool
	if r.TimestampDelta, b, ok = varint(b); !ok {
		return false
	}
	delta, b, ok := varint32(b)
	if !ok {
		return false
	}
	r.OffsetDelta = delta

	if r.Key, b, ok = nullable(b); !ok {
		return false
	}
	if r.Value, b, ok = nullable(b); !ok {
		return false
	}
	if r.HeaderCount, b, ok = varint32(b); !ok || r.HeaderCount < 0 {
		return false
	}
	r.Headers = b
	return headersFit(b, r.HeaderCount)
}

func headersFit(b []byte, count int32) bool {
	for ; count > 0; count-- {
		key, rest, ok := nullable(b)
		if !ok || key == nil {
			return false
		}
		if _, b, ok = nullable(rest); !ok {
			return false
		}
	}
	return len(b) == 0
}

// varint reads a zigzag varint of up to 64 bits, as binary.Varint does. It is small enough to be
// inlined: a record has at least five.
func varint(b []byte) (int64, []byte, bool) {
	var u uint64
	for i, c := range b {
		if i == binary.MaxVarintLen64-1 && c > 1 {
			break
		}
		u |= uint64(c&0x7f) << (7 * i & 63)
		if c < 0x80 {
			return int64(u>>1) ^ -int64(u&1), b[i+1:], true
		}
	}
	return 0, nil, false
}

func varint32(b []byte) (int32, []byte, bool) {
	v, rest, ok := varint(b)
	if !ok || v != int64(int32(v)) {
		return 0, nil, false
	}
	return int32(v), rest, true
}

// nullable reads bytes with a varint length; -1 is null.
func nullable(b []byte) (v, rest []byte, ok bool) {
	n, b, ok := varint(b)
	if !ok || n < -1 || n > int64(len(b)) {
		return nil, nil, false
	}
	if n == -1 {
		return nil, b, true
	}
	return b[:n:n], b[n:], true
}

// Header is one record header.
type Header struct {
	Key   string
	Value []byte // nil: null
}

// ParseHeaders decodes r's headers; values alias the record's buffer.
func ParseHeaders(r *Record) ([]Header, error) {
	if int(r.HeaderCount) > len(r.Headers)/2 { // a header takes two bytes or more
		return nil, kafkaerr.New(kerr.InvalidRecord, "%d headers in %d bytes", r.HeaderCount, len(r.Headers))
	}

	headers := make([]Header, 0, r.HeaderCount)
	b := r.Headers
	for range r.HeaderCount {
		key, rest, ok := nullable(b)
		if !ok || key == nil {
			return nil, kafkaerr.New(kerr.InvalidRecord, "header key")
		}
		var value []byte
		if value, b, ok = nullable(rest); !ok {
			return nil, kafkaerr.New(kerr.InvalidRecord, "header value")
		}
		headers = append(headers, Header{Key: string(key), Value: value})
	}
	return headers, nil
}
