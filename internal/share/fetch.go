package share

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/fetch"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

// FetchRequest is a member's request for records.
type FetchRequest struct {
	Session    *Session
	Superseded <-chan struct{} // the session's, as of this request
	Partitions []metadata.TopicPartition
	Refused    map[metadata.TopicPartition]error // of Partitions, those that are not to be read

	Deadline              time.Time // of the wait for MinBytes
	MinBytes, MaxBytes    int
	MaxRecords, BatchSize int
	RecordLimit           bool // keep to MaxRecords, rather than round up to whole batches
}

// Result is what a fetch returns for one partition. The caller releases Records, whose batches each have
// acquired records.
type Result struct {
	metadata.TopicPartition
	fetch.PartitionResult
	Acquired []sharestate.Range
}

// A pendingFetch is a fetch in progress. Partitions use wake, minBytes and satisfied; the rest belongs to its
// goroutine.
type pendingFetch struct {
	*FetchRequest
	waiters  []*waiter
	wake     chan struct{}
	minBytes atomic.Int64 // 0 once the fetch takes whatever there is

	records, bytes int // acquired so far
	remoteBytes    int64
}

// A waiter is a fetch's place in the queue of one partition.
type waiter struct {
	Result
	fetch     *pendingFetch
	partition *partition // nil: it is refused
	loading   bool
}

// Fetch acquires records as soon as MinBytes are there, or else what there is at the deadline. It acquires no
// more once ctx has ended. It returns the partitions that the response has to name, and for how long it has
// worked rather than waited.
func (m *Manager) Fetch(ctx context.Context, req *FetchRequest) (results []Result, busy time.Duration) {
	m.verifyClaims(ctx, req)
	f := &pendingFetch{FetchRequest: req, wake: make(chan struct{}, 1)}
	f.minBytes.Store(int64(req.MinBytes))
	for _, tp := range req.Partitions {
		if err := req.Refused[tp]; err != nil {
			results = append(results, Result{TopicPartition: tp, PartitionResult: fetch.PartitionResult{Err: err}})
		} else if req.MaxRecords > 0 && req.MaxBytes > 0 {
			w := &waiter{Result: Result{TopicPartition: tp}, fetch: f}
			w.partition, w.Err = m.open(sharestate.Key{Group: req.Session.Group, TopicPartition: tp})
			f.waiters = append(f.waiters, w)
		}
	}

	busy = f.run(ctx)
	for _, w := range f.waiters {
		// As in Kafka, a partition that could not be read, as with a full window, is left out.
		if len(w.Acquired) > 0 || w.Err != nil || w.partition.canAcquire() {
			results = append(results, w.Result)
		}
	}
	return slices.DeleteFunc(results, func(r Result) bool { return !req.Session.report(&r) }), busy
}

func (f *pendingFetch) run(ctx context.Context) (busy time.Duration) {
	defer f.each((*partition).dequeue)
	f.each((*partition).enqueue)
	timer := time.NewTimer(time.Until(f.Deadline))
	defer timer.Stop()

	superseded := false
	for ctx.Err() == nil {
		began := time.Now()
		expired := superseded || f.MinBytes <= 0 || !began.Before(f.Deadline)
		f.each((*partition).serve)
		if (expired || f.records > 0) && f.minBytes.Swap(0) > 1 {
			f.each((*partition).serve) // those with too few bytes of their own
		}
		busy += time.Since(began)

		if f.records > 0 || superseded || f.failed() {
			break
		}
		if expired {
			// A client that has had its first response may count on getting what is produced from then on.
			grace := time.Until(f.Deadline.Add(storeTimeout))
			if grace <= 0 || !f.loading() {
				break
			}
			timer.Reset(grace)
		}
		select {
		case <-f.wake:
		case <-timer.C:
		case <-ctx.Done():
		case <-f.Superseded:
			superseded = true
		}
	}
	return busy
}

func (f *pendingFetch) each(do func(*partition, *waiter)) {
	for _, w := range f.waiters {
		if w.partition != nil {
			do(w.partition, w)
		}
	}
}

// loading reports whether a partition was on its first attempt to load when it was last served.
func (f *pendingFetch) loading() bool {
	return slices.ContainsFunc(f.waiters, func(w *waiter) bool { return w.loading })
}

// failed reports whether errors end the wait: nothing is left to wait for, or the client has yet to learn that a
// leader has changed. After any other error it would only ask again at once.
func (f *pendingFetch) failed() bool {
	all := true
	for _, w := range f.waiters {
		moved := errors.Is(w.Err, kerr.NotLeaderForPartition)
		if moved && !f.Session.hasFailed(w.TopicPartition) {
			return true
		}
		all = all && (moved || errors.Is(w.Err, kerr.UnknownTopicOrPartition))
	}
	return all
}

// satisfied reports whether the partitions are known to have the bytes that the fetch waits for.
func (f *pendingFetch) satisfied() bool {
	missing := f.minBytes.Load()
	f.each(func(p *partition, _ *waiter) { missing -= p.tailBytes.Load() })
	return missing <= 0
}

// notify leaves a signal in a channel that has room for one.
func notify(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
