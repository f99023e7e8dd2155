// Package source reads the batches that a read_committed consumer gets: from a leader's log, or from the bucket on
// any broker. It pins no segment.
package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
)

// readBytes is how much of a log is copied at a time.
const readBytes = 1 << 20

// ErrGap says that some offsets cannot be read until they are repaired.
var ErrGap = errors.New("records are missing or damaged")

// ErrBucket wraps other failures to read from the bucket.
var ErrBucket = errors.New("reading from the bucket")

// A Remote finds the chunks of a partition in the bucket, by ascending offsets. end is the offset after the chunk, and
// with ErrGap where to go on.
type Remote func(ctx context.Context, offset int64) (c Chunk, end int64, err error)

// A Chunk is some MB of a segment. Chunks may be read concurrently. Both methods may return ErrGap.
type Chunk interface {
	// Fetch returns the checked batches.
	Fetch(ctx context.Context) ([]byte, error)
	// Aborted lists the aborted transactions in [from, upTo). The bucket must have all markers below local.
	Aborted(ctx context.Context, from, upTo, local int64) ([]commitlog.AbortedTxn, error)
}

// A Reader reads one partition by ascending offsets. It is not safe for concurrent use.
type Reader struct {
	Remote Remote
	// Log is the leader's. On other brokers it is nil, and reads must end at HistoryEnd, which the leader has from the
	// function of that name.
	Log        *commitlog.Log
	HistoryEnd int64
	Buffer     *[]byte // readers of one goroutine may share it
}

// A Read has the committed data batches of the offsets up to End, some MB at most. The first and the last batch may
// have other offsets, too.
type Read struct {
	End     int64
	Local   bool // it is complete, and its batches are valid until Buffer is used again
	running sync.WaitGroup
	batches []record.Batch
	err     error
}

// Wait returns the result. With ErrGap, End is where to go on.
func (r *Read) Wait() ([]record.Batch, error) {
	r.running.Wait()
	if r.err != nil && !r.Local {
		return nil, fmt.Errorf("%w: %w", ErrBucket, r.err)
	}
	return r.batches, r.err
}

// IsLocal reports whether an offset is in the log.
func (r *Reader) IsLocal(offset int64) bool { return r.Log != nil && offset >= r.Log.LocalStart() }

// Start begins a Read, which the caller must wait for. from <= End <= to, and to must not exceed the last stable
// offset. Reads from the bucket go on in the background.
func (r *Reader) Start(ctx context.Context, from, to int64) *Read {
	read := &Read{Local: r.IsLocal(from)}
	if read.Local {
		read.batches, read.End, read.err = r.readLocal(from, to)
		return read
	}

	// What the bucket has beyond the log's start may be from a leader that lost its end.
	limit := r.HistoryEnd
	if r.Log != nil {
		if limit = r.Log.LocalStart(); from < r.Log.LogStart() {
			return &Read{End: min(r.Log.LogStart(), to), err: ErrGap}
		}
	}
	chunk, end, err := r.Remote(ctx, from)
	if read.End, read.err = max(min(end, limit, to), from), err; err == nil {
		read.running.Go(func() { read.batches, read.err = r.readRemote(ctx, chunk, from, read.End) })
	}
	return read
}

func (r *Reader) readLocal(from, to int64) ([]record.Batch, int64, error) {
	var aborted []commitlog.AbortedTxn
	batches, next, err := r.copyLocal(from)
	if to = min(to, next); slices.ContainsFunc(batches, record.Batch.Transactional) {
		// An abort leaves the index with its records, by compaction or trimming. So those are read again after it.
		if aborted, err = r.Log.Aborted(from, to); err == nil {
			batches, next, err = r.copyLocal(from)
			to = min(to, next)
		}
	}
	return committed(batches, from, to, aborted), to, err
}

func (r *Reader) copyLocal(from int64) (batches []record.Batch, next int64, err error) {
	next = r.Log.End()
	s, err := r.Log.Read(from, next, readBytes, true)
	defer s.Release()
	if _, damaged := errors.AsType[*commitlog.CorruptionError](err); damaged {
		for _, segment := range r.Log.Segments() {
			if segment.EndOffset > from {
				return nil, segment.EndOffset, fmt.Errorf("%w: %w", ErrGap, err)
			}
		}
	}
	if errors.Is(err, kerr.OffsetOutOfRange) && from < r.Log.LocalStart() {
		return nil, from, nil
	}
	if err == nil && from >= next {
		err = fmt.Errorf("the log was truncated to offset %d", next)
	}
	if err != nil {
		return nil, from, err
	}
	*r.Buffer, err = s.AppendTo((*r.Buffer)[:0])
	if batches = split(*r.Buffer); len(batches) > 0 { // else compaction has left nothing
		next = batches[len(batches)-1].LastOffset() + 1
	}
	return batches, next, err
}

func (r *Reader) readRemote(ctx context.Context, chunk Chunk, from, to int64) ([]record.Batch, error) {
	data, err := chunk.Fetch(ctx)
	batches := committed(split(data), from, to, nil)
	if err != nil || !slices.ContainsFunc(batches, record.Batch.Transactional) {
		return batches, err
	}

	var local []commitlog.AbortedTxn
	bucketEnd := r.HistoryEnd
	if r.Log != nil { // the log comes first: what leaves it after that is in the bucket by then
		if local, err = r.Log.Aborted(from, to); err != nil {
			return nil, err
		}
		bucketEnd = r.Log.FirstValid()
	}
	remote, err := chunk.Aborted(ctx, from, to, bucketEnd)
	return committed(batches, from, to, append(local, remote...)), err
}

// committed keeps the batches that have committed records in [from, to).
func committed(batches []record.Batch, from, to int64, aborted []commitlog.AbortedTxn) []record.Batch {
	return slices.DeleteFunc(batches, func(b record.Batch) bool {
		first, last, producer := b.BaseOffset(), b.LastOffset(), b.ProducerID()
		return b.Control() || b.Count() == 0 || last < from || first >= to ||
			b.Transactional() && slices.ContainsFunc(aborted, func(a commitlog.AbortedTxn) bool {
				return a.ProducerID == producer && a.FirstOffset <= last && first <= a.LastOffset
			})
	})
}

// split returns the whole batches of data.
func split(data []byte) (batches []record.Batch) {
	for {
		b, rest, err := record.Split(data)
		if err != nil {
			return batches
		}
		batches, data = append(batches, b), rest
	}
}

// HistoryEnd returns the offset below which the bucket alone has all records of a leader's log, and all markers that
// abort them. stable is the last stable offset.
func HistoryEnd(l *commitlog.Log, stable int64) (int64, error) {
	end := min(l.LocalStart(), stable)
	aborted, err := l.Aborted(0, end)
	for _, a := range aborted {
		end = min(end, a.FirstOffset)
	}
	return end, err
}
