package record

import (
	"errors"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// maxHeldBytes is the size of decompressed records beyond which Rewrite streams them if it can.
const maxHeldBytes = 4 << 20

// Rewrite returns a new batch with the same producer fields and records, compressed with codec
// (compression.type other than producer). Offsets become 0..n-1 from the base offset and the max
// timestamp that of the records, as Kafka does. The errors are those of Walk, of b and of the new
// batch: if codec makes it so small that nobody would read it, that is MESSAGE_TOO_LARGE.
func Rewrite(b Batch, codec Codec) (Batch, error) {
	if codec < None || codec > Zstd {
		return nil, kafkaerr.New(kerr.UnsupportedCompressionType, "codec %d", codec)
	}
	if codec != None {
		out, err := rewriteHeld(b, codec, maxHeldBytes)
		if errors.Is(err, kerr.MessageTooLarge) && b.Codec() != None {
			out, err = rewriteStreamed(b, codec)
		}
		if !errors.Is(err, errUnordered) {
			return out, err
		}
	}
	return rewriteHeld(b, codec, 0)
}

var errUnordered = errors.New("the records need other offsets")

// rewriteStreamed pipes the records from one codec into another. It cannot change them: errUnordered.
func rewriteStreamed(b Batch, codec Codec) (Batch, error) {
	out := rewriter(b)
	out.Codec, out.deleteHorizon = codec, false
	err := b.Skim(func(r *Record) error {
		if r.OffsetDelta != out.count {
			return errUnordered
		}
		out.lastDelta, out.maxTime = r.OffsetDelta, max(out.maxTime, r.Timestamp(b))
		out.count++
		return nil
	})
	if err != nil {
		return nil, err
	}

	d, err := openDecoder(b.Codec(), b.Records(), b.bound())
	if err != nil {
		return nil, err
	}
	defer d.release()
	records := &io.LimitedReader{R: d, N: b.bound()}
	built, err := compressStream(codec, make([]byte, HeaderSize), records)
	if err != nil {
		return nil, err
	}
	if bound := Batch(built).bound(); b.bound()-records.N > bound {
		return nil, tooLarge(bound)
	}
	return out.fillHeader(built), nil
}

// rewriteHeld holds all records. maxBytes is that of Walk.
func rewriteHeld(b Batch, codec Codec, maxBytes int64) (Batch, error) {
	out := rewriter(b)
	out.Codec = codec
	out.deleteHorizon = false
	out.records = make([]byte, 0, len(b.Records())) // enough, unless b is compressed
	err := b.Walk(maxBytes, func(r *Record) error {
		r.OffsetDelta = out.count
		out.add(r)
		return nil
	})
	if err != nil {
		return nil, err
	}

	// With LogAppendTime the header's timestamp counts, and not those of the records.
	if b.LogAppendTime() {
		out.maxTime = b.MaxTimestamp()
	}
	built := out.Build()
	if out.outgrows(built) {
		return nil, tooLarge(built.bound())
	}
	return built, nil
}

// outgrows reports whether built, which b has made, decompresses to more than readers allow a batch
// of its size.
func (b *Builder) outgrows(built Batch) bool {
	return b.Codec != None && int64(len(b.records)) > built.bound()
}
