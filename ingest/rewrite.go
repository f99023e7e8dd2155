package ingest

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/base/cpu"
	"varve/internal/protocol/kafkaerr"
)

const (
	// Records of up to measuredBytes are measured before a rewrite. More count as assumedBytes, which is about the
	// limit of record.Batch.Walk: record.Rewrite cannot stream every batch.
	measuredBytes, assumedBytes = 4 << 20, 64 << 20
	// rewriteCopies is how often a rewrite holds the records: decoded, in a buffer that grows, and encoded.
	rewriteCopies = 4
)

// rewriting has an element for each batch that is being rewritten. That is work for a CPU: more of them than there are
// CPUs would only take memory.
var rewriting = make(chan struct{}, cpu.Cores())

// rewrite is record.Rewrite for a valid batch, once there is memory. The caller holds none of c.memory.
func (c check) rewrite(ctx context.Context, b record.Batch, codec record.Codec) (record.Batch, error) {
	rewriting <- struct{}{}
	defer func() { <-rewriting }()
	limit := int64(measuredBytes)
	if codec == record.None {
		limit = max(limit, int64(c.cfg.MaxMessageBytes))
	}
	bytes, err := decodedBytes(b, limit)
	if err != nil && codec == record.None {
		return nil, kafkaerr.New(kerr.MessageTooLarge, "more than %d bytes without compression", limit)
	} else if err != nil {
		bytes = assumedBytes
	}

	bytes = b.DecoderBytes() + rewriteCopies*bytes
	if c.memory.Acquire(ctx, bytes) != nil {
		return nil, kerr.RequestTimedOut
	}
	defer c.memory.Release(bytes)
	return record.Rewrite(b, codec)
}

// decodedBytes estimates the size of a valid batch without compression. It fails beyond limit.
func decodedBytes(b record.Batch, limit int64) (bytes int64, err error) {
	if b.Codec() == record.None {
		return int64(len(b)), nil
	}
	const recordOverhead = 16
	err = b.Walk(limit, func(r *record.Record) error {
		bytes += int64(recordOverhead + len(r.Key) + len(r.Value) + len(r.Headers))
		return nil
	})
	return bytes, err
}
