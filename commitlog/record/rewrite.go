package record

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// Rewrite returns a new batch with the same producer fields and records, compressed with codec
// (compression.type other than producer). Offsets become 0..n-1 from the base offset and the max
// timestamp that of the records, as Kafka does. The errors are those of Walk, of b and of the new
// batch: if codec makes it so small that nobody would read it, that is MESSAGE_TOO_LARGE.
func Rewrite(b Batch, codec Codec) (Batch, error) {
	if codec < None || codec > Zstd {
		return nil, kafkaerr.New(kerr.UnsupportedCompressionType, "codec %d", codec)
	}

	out := rewriter(b)
	out.Codec = codec
	out.deleteHorizon = false
	out.records = make([]byte, 0, len(b.Records())) // enough, unless b is compressed
	err := b.Walk(0, func(r *Record) error {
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
