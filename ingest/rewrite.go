package ingest

import (
	"context"
	"runtime"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/base/memory"
)

const (
	// Records of up to measuredBytes are measured before a rewrite. More count as assumedBytes, which is about the
	// limit of record.Batch.Walk.
	measuredBytes, assumedBytes = 16 << 20, 64 << 20
	// rewriteCopies is how often a rewrite holds the records: decoded, in a buffer that grows, and encoded.
	rewriteCopies = 4
)

// rewriting has an element for each batch that is being rewritten. That is work for a CPU: more of them than there are
// CPUs would only take memory.
var rewriting = make(chan struct{}, runtime.GOMAXPROCS(0))

// rewrite is record.Rewrite for a valid batch, once pool has the memory. The caller holds none of pool.
func rewrite(ctx context.Context, pool *memory.Pool, b record.Batch, codec record.Codec) (record.Batch, error) {
	rewriting <- struct{}{}
	defer func() { <-rewriting }()
	bytes := b.DecoderBytes() + rewriteCopies*decodedBytes(b)
	if pool.Acquire(ctx, bytes) != nil {
		return nil, kerr.RequestTimedOut
	}
	defer pool.Release(bytes)
	return record.Rewrite(b, codec)
}

// decodedBytes estimates the size of b without compression.
func decodedBytes(b record.Batch) (bytes int64) {
	if b.Codec() == record.None {
		return int64(len(b))
	}
	const recordOverhead = 16
	err := b.Walk(measuredBytes, func(r *record.Record) error {
		bytes += int64(recordOverhead + len(r.Key) + len(r.Value) + len(r.Headers))
		return nil
	})
	if err != nil {
		return assumedBytes
	}
	return bytes
}
