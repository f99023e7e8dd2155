package kafkaops

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/memory"
)

// Limits makes Fetch safe to run in a broker's own memory: it decodes only as many batches of a
// response as fit the constants below, and fails if the first one does not.
type Limits struct {
	// Decompressor has to refuse a batch that grows beyond MaxDecompressed.
	Decompressor kgo.Decompressor
	// Memory bounds how many responses are decoded at a time. Nil: no bound.
	Memory *memory.Pool
}

const (
	// MaxDecompressed bounds what one compressed batch may grow to. No further batch of a response is
	// decompressed once its batches have grown to that together.
	MaxDecompressed = 16 << 20
	// maxDecodedBytes is what the batches of one response can grow to, then.
	maxDecodedBytes = 2 * MaxDecompressed
	// maxRecords bounds the records of one response. Decoded, each takes some hundred bytes, however
	// small it is.
	maxRecords = 100_000
	// maxHeaders bounds the headers in the compressed batches of one response, and those in the
	// others. Decoded, each takes 40 bytes, even an empty one.
	maxHeaders = 200_000
)

// limitBatches returns the first batches of a response that have at most maxRecords records together,
// and at most maxHeaders headers that are not compressed. It fails if the very first one has more.
func limitBatches(batches []byte) ([]byte, error) {
	records := 0
	headers := 0
	for at := 0; at < len(batches); {
		var b kmsg.RecordBatch
		if b.ReadFrom(batches[at:]) != nil || b.Length <= 0 { // a response may end within a batch
			break
		}

		records += int(b.NumRecords)
		if records > maxRecords && at == 0 {
			return nil, fmt.Errorf("a batch has %d records, which is too many to decode", records)
		}
		if b.Attributes&codecBits == 0 {
			headers += countHeaders(b.Records)
		}
		if headers > maxHeaders && at == 0 {
			return nil, errManyHeaders
		}
		if records > maxRecords || headers > maxHeaders {
			return batches[:at], nil
		}
		at += lengthEnd + int(b.Length)
	}
	return batches, nil
}

// lengthEnd is the byte of a batch from which its length counts.
const lengthEnd = 12

// codecBits are the attributes of a batch that say how it is compressed.
const codecBits = 0x7

var errManyHeaders = errors.New("a batch has too many headers to decode")

// countHeaders returns how many headers the decompressed records of a batch claim.
func countHeaders(records []byte) (headers int) {
	all := kbin.Reader{Src: records}
	for len(all.Src) > 0 && all.Ok() {
		record := kbin.Reader{Src: all.VarintBytes()}
		record.Int8()        // attributes
		record.Varlong()     // time
		record.Varint()      // offset
		record.VarintBytes() // key
		record.VarintBytes() // value
		headers += max(0, int(record.Varint()))
	}
	return headers
}

// A decompressor counts what the batches of one response grow to.
type decompressor struct {
	kgo.Decompressor
	isLimited bool
	bytes     int64
	headers   int
}

// Decompress implements kgo.Decompressor.
func (d *decompressor) Decompress(compressed []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if d.isLimited && d.bytes >= MaxDecompressed {
		return nil, errors.New("enough is decompressed")
	}
	decompressed, err := d.Decompressor.Decompress(compressed, codec)
	d.bytes += int64(len(decompressed))
	if d.isLimited {
		d.headers += countHeaders(decompressed)
	}
	if d.headers > maxHeaders {
		return nil, errManyHeaders
	}
	return decompressed, err
}
