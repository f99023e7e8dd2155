// Package source reads the batches that a read_committed consumer gets: from a leader's log, or from the bucket on
// any broker. It pins no segment.
package source

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/tiering"
)

// readBytes is how much of a log is copied at a time.
const readBytes = 1 << 20

// ErrGap says that some offsets cannot be read until they are repaired.
var ErrGap = tiering.ErrUnreadable

// ErrBucket wraps other failures to read from the bucket.
var ErrBucket = errors.New("reading from the bucket")

// Remote is a partition in the bucket. Implemented by tiering.Scanner.
type Remote interface {
	Read(ctx context.Context, offset int64) (data []byte, end int64, err error)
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

// Read returns the committed data batches with offsets in [from, next), some MB at most. from <= next <= to, and to
// must not exceed the last stable offset. The first and the last batch may have other offsets, too. They are valid
// until Buffer is used again. With ErrGap, next is where to go on.
func (r *Reader) Read(ctx context.Context, from, to int64) (batches []record.Batch, next int64, err error) {
	local := r.Log != nil && from >= r.Log.LocalStart()
	read := r.readRemote
	if local {
		read = r.readLocal
	}
	batches, next, err = read(ctx, from)
	next = min(next, to)
	batches = slices.DeleteFunc(batches, func(b record.Batch) bool {
		return b.Control() || b.Count() == 0 || b.LastOffset() < from || b.BaseOffset() >= next
	})
	if err != nil || !slices.ContainsFunc(batches, record.Batch.Transactional) {
		return batches, next, err
	}

	aborted, err := r.aborted(ctx, from, next, local)
	if err != nil {
		return nil, next, err
	}
	if local && from < r.Log.LocalStart() { // the segment has left the log, with its index
		return nil, from, nil
	}
	return slices.DeleteFunc(batches, func(b record.Batch) bool {
		return slices.ContainsFunc(aborted, func(a commitlog.AbortedTxn) bool { return a.Contains(b) })
	}), next, nil
}

func (r *Reader) readLocal(_ context.Context, from int64) (batches []record.Batch, next int64, err error) {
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

func (r *Reader) readRemote(ctx context.Context, from int64) ([]record.Batch, int64, error) {
	// What the bucket has beyond the log's start may be from a leader that lost its end.
	limit := r.HistoryEnd
	if r.Log != nil {
		if limit = r.Log.LocalStart(); from < r.Log.LogStart() {
			return nil, r.Log.LogStart(), ErrGap
		}
	}
	data, next, err := r.Remote.Read(ctx, from)
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrBucket, err)
	}
	return split(data), min(next, limit), err
}

// aborted lists the aborted transactions that overlap [from, to).
func (r *Reader) aborted(ctx context.Context, from, to int64, local bool) (txns []commitlog.AbortedTxn, err error) {
	bucketEnd := r.HistoryEnd
	if r.Log != nil { // the log comes first: what leaves it after that is in the bucket by then
		if txns, err = r.Log.Aborted(from, to); err != nil || local {
			return txns, err
		}
		bucketEnd = r.Log.FirstSegment()
	}
	remote, err := r.Remote.Aborted(ctx, from, to, bucketEnd)
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrBucket, err)
	}
	return append(txns, remote...), err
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
