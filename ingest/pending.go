package ingest

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
	"varve/replica"
)

// minWait is the least time that an acknowledgement may take. timeout.ms is meant for other
// replicas, and a client that gives 0 still wants to know that this broker's disk has its records.
const minWait = 500 * time.Millisecond

// Pending is a produce that was appended, and may still wait for its acknowledgements. It belongs
// to one goroutine at a time.
type Pending struct {
	producer *Producer
	acks     int16
	results  []PartitionResult
	waits    []wait
	parked   parkedProduce // see Then
}

// wait is one partition whose records are not acknowledged yet.
type wait struct {
	result    int // index in Pending.results
	partition *replica.Partition
	end       int64 // one beyond the last offset of the records
}

// Done returns true if nothing is left to wait for: acks is 0, all has failed, or is acknowledged
// already.
func (w *Pending) Done() bool {
	for len(w.waits) > 0 {
		if !w.collectOutcome(w.waits[0]) {
			return false
		}
		w.waits = w.waits[1:]
	}
	return true
}

// collectOutcome asks the partition of x about its records, and writes a failure into the result.
// It returns true if x needs no more waiting: the records are acknowledged, or have failed.
func (w *Pending) collectOutcome(x wait) (done bool) {
	acked, err := w.outcome(x)
	if err != nil {
		w.fail(x, err)
	}
	return acked || err != nil
}

func (w *Pending) outcome(x wait) (acked bool, err error) {
	return x.partition.Acked(x.end, w.acks, w.results[x.result].LeaderEpoch)
}

// giveUp ends the waits that are left. Those without an outcome get REQUEST_TIMED_OUT.
func (w *Pending) giveUp() {
	for _, x := range w.waits {
		if !w.collectOutcome(x) {
			w.fail(x, kerr.RequestTimedOut)
		}
	}
	w.waits = nil
}

// deadlineAfter returns that of a request. All its partitions share it, because the client gets one answer for all.
func deadlineAfter(timeout time.Duration) time.Time { return time.Now().Add(max(timeout, minWait)) }

func (w *Pending) fail(x wait, err error) {
	x.partition.Traffic().FailedProduces.Add(1)
	r := &w.results[x.result]
	r.Err = replica.ClientError(err)
	r.BaseOffset = -1
	r.LogAppendTime = -1
	r.LogStart = -1
}

// Wait blocks until every partition is acknowledged or has failed, or timeout has passed
// (REQUEST_TIMED_OUT).
func (w *Pending) Wait(ctx context.Context, timeout time.Duration) []PartitionResult {
	if w.Done() {
		return w.results
	}

	deadline := deadlineAfter(timeout)
	waiters := w.producer.partitions.Waiters()
	for _, x := range w.waits {
		key := [1]metadata.TopicPartition{x.partition.Key()}
		if !waiters.Await(ctx, time.Until(deadline), key[:], func() bool { return w.collectOutcome(x) }) {
			w.fail(x, kerr.RequestTimedOut)
		}
	}
	w.waits = nil
	return w.results
}

// A receiver gets the results of a produce. Its methods must not block: they may hold up the next sync.
type receiver interface {
	// Acknowledged is called once, with what Wait would return.
	Acknowledged([]PartitionResult)
	// Flush follows when the requests that were acknowledged together all have their results.
	Flush()
}

// Then is Wait without a goroutine: it returns at once, and r gets the results. The timeout and the end of ctx may be
// noticed a tenth of a second late. REQUIRES: Done has returned false. The caller must not use w any more.
func (w *Pending) Then(ctx context.Context, timeout time.Duration, r receiver) {
	w.parked = parkedProduce{pending: w, ctx: ctx, deadline: deadlineAfter(timeout), receiver: r}
	w.parked.park()
}

// A parkedProduce waits for one partition after the other. It implements purgatory.Operation.
type parkedProduce struct {
	pending  *Pending
	ctx      context.Context
	deadline time.Time
	receiver receiver
}

func (p *parkedProduce) park() {
	w := p.pending
	w.producer.partitions.Waiters().Park(p.ctx, p.deadline, w.waits[0].partition.Key(), p)
}

func (p *parkedProduce) IsDue() bool {
	acked, err := p.pending.outcome(p.pending.waits[0])
	return acked || err != nil
}

func (p *parkedProduce) Resume(isExpired bool) (isDone bool) {
	w := p.pending
	if !w.Done() && !isExpired {
		p.park()
		return false
	}

	w.giveUp()
	p.receiver.Acknowledged(w.results)
	return true
}

func (p *parkedProduce) Finish() { p.receiver.Flush() }

// Acknowledge calls raise, which may raise high watermarks, and then passes the results of the produce requests that
// this has ended to their receivers, on the caller's goroutine. The caller holds no lock.
func (p *Producer) Acknowledge(raise func()) { p.partitions.Waiters().Batch(raise) }
