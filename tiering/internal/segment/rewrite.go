package segment

import (
	"bufio"
	"context"
	"io"
	"math"
	"slices"

	"golang.org/x/time/rate"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// A Rewrite makes one segment of others in the bucket, for merges, erasures and compaction.
type Rewrite struct {
	Bucket        objstore.Bucket
	Topic         string
	IndexInterval int64         // index.interval.bytes
	Limit         *rate.Limiter // of the bytes that are read, and sent later; nil: none

	// Filter returns what stays of a batch of the input with that index, or nil. It gets them in order. nil: all stays.
	Filter func(input int, b record.Batch) (record.Batch, error)
	// DropsAbort is asked after the last batch whether an entry of the transaction indexes goes. nil: none does.
	DropsAbort func(commitlog.AbortedTxn) bool
	// LastBundle is that of the last input. nil: it is fetched.
	LastBundle *Bundle
}

// A ScratchSpace takes the batches of a Rewrite.
type ScratchSpace interface {
	io.ReaderAt
	io.WriterAt
}

// An InputError says which input of a Rewrite could not be read, and why.
type InputError struct {
	Row *metadata.RemoteSegment
	Err error
}

func (e *InputError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *InputError) Unwrap() error { return e.Err }

// writeBuffer is how many bytes a Rewrite collects before it writes them.
const writeBuffer = 256 << 10

// Build returns the segment for inputs, which follow one another without a gap. Its batches are in file, which must
// stay open until the segment is staged. The error may be an *InputError.
func (r Rewrite) Build(ctx context.Context, inputs []metadata.RemoteSegment, file ScratchSpace) (*Built, error) {
	last := &inputs[len(inputs)-1]
	src := Source{Log: file, Reindex: true, IndexInterval: r.IndexInterval}
	src.Topic = r.Topic
	src.Segment = metadata.RemoteSegment{TopicPartition: last.TopicPartition, BaseOffset: inputs[0].BaseOffset,
		EndOffset: last.EndOffset}

	out := bufio.NewWriterSize(io.NewOffsetWriter(file, 0), writeBuffer)
	for i := range inputs {
		input := &inputs[i]
		size, err := r.copyBatches(ctx, i, input, out)
		if err == nil {
			err = r.takeBundle(ctx, &src.Bundle, input, input == last)
		}
		if err != nil {
			return nil, &InputError{input, err}
		}
		src.Segment.LogBytes += size
		src.Segment.CompactedTo = max(src.Segment.CompactedTo, input.CompactedTo)
	}
	if err := out.Flush(); err != nil {
		return nil, err
	}

	src.TxnIndex = SortAborted(src.TxnIndex)
	if r.DropsAbort != nil {
		all, _ := commitlog.AppendAborted(nil, src.TxnIndex, 0, math.MaxInt64)
		src.TxnIndex = commitlog.EncodeAborted(slices.DeleteFunc(all, r.DropsAbort))
	}

	// Every batch is read once more, from the file: the disk may have damaged it.
	built, err := Build(src)
	if err == nil && r.Limit != nil {
		built.Log = pacedAt{ctx, file, r.Limit}
	}
	return built, err
}

// copyBatches writes what stays of an input to out, and returns its size.
func (r Rewrite) copyBatches(ctx context.Context, i int, input *metadata.RemoteSegment, out io.Writer) (size int64,
	_ error) {
	err := EachBatch(ctx, r.Bucket, input, func(b record.Batch) error {
		err := Pace(ctx, r.Limit, len(b))
		if err == nil && r.Filter != nil {
			b, err = r.Filter(i, b)
		}
		if err != nil {
			return err
		}

		size += int64(len(b))
		_, err = out.Write(b)
		return err
	})
	return size, err
}

// takeBundle adds to b the aborted transactions of an input, whose offsets are absolute. What is known at the end of
// the last input is known at the end of all.
func (r Rewrite) takeBundle(ctx context.Context, b *Bundle, input *metadata.RemoteSegment, isLast bool) (err error) {
	if !input.HasTxnIndex && !isLast {
		return nil
	}
	from := r.LastBundle
	if from == nil || !isLast {
		if from, err = FetchBundle(ctx, r.Bucket, input); err != nil {
			return err
		}
	}

	b.TxnIndex = append(b.TxnIndex, from.TxnIndex...)
	TakeProducers(b, input, from)
	b.LeaderEpochs = from.LeaderEpochs
	return nil
}

// Pace waits until limit allows so many bytes. limit may be nil.
func Pace(ctx context.Context, limit *rate.Limiter, bytes int) error {
	for limit != nil && bytes > 0 {
		n := min(bytes, limit.Burst())
		if err := limit.WaitN(ctx, n); err != nil {
			return err
		}
		bytes -= n
	}
	return nil
}

// pacedAt lets a driver send no faster than its limit.
type pacedAt struct {
	ctx   context.Context
	r     io.ReaderAt
	limit *rate.Limiter
}

func (p pacedAt) ReadAt(b []byte, offset int64) (int, error) {
	if err := Pace(p.ctx, p.limit, len(b)); err != nil {
		return 0, err
	}
	return p.r.ReadAt(b, offset)
}
