package group

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/base/wait"
	"varve/metadata"
)

const (
	// commitPace is the least time between two transactions of offset commits, unless there is
	// plenty to write. A commit that comes alone is written at once, and a steady stream from many
	// groups costs 17 transactions a second.
	commitPace = 60 * time.Millisecond

	// hurriedPace holds instead while there is a consumer that commits again as soon as it is
	// answered.
	hurriedPace = 20 * time.Millisecond

	// maxBatch is the number of offsets from which nothing is waited for. A transaction has little
	// more than that from each shard.
	maxBatch = 1000

	// maxFlushes bounds the transactions of offset commits at one time. It is below the number of
	// connections that a broker has: commits gather while they wait for their turn, and other
	// writes find a connection.
	maxFlushes = 2

	// retryPause is how often a commit is tried again while Postgres is away.
	retryPause = 200 * time.Millisecond

	// sessionReserve is the part of a member's session timeout that its commits must not use up: the
	// clients' default heartbeat interval, and a second. They may still wait for minCommitWait.
	sessionReserve = 4 * time.Second
	minCommitWait  = 2 * time.Second
)

// A committer writes the offset commits of all shards together. Its goroutines live only while
// there is something to write.
//
// A commit is at first a write in the queue of its shard, behind the earlier ones. When its turn
// comes, it becomes a part of the next transaction of all shards, and the queue waits for that.
type committer struct {
	c    *Coordinator
	open [metadata.GroupShards]openCommits

	mu struct {
		sync.Mutex
		parts   []*part
		size    int       // offsets in parts
		hurried bool      // hurriedPace holds: see add
		urgent  bool      // no pace holds: see hurry
		flushes int       // goroutines that write
		last    time.Time // when the last transaction began
	}
	sooner chan struct{} // the next transaction may begin earlier than it seemed
}

// part is what one shard adds to a transaction.
type part struct {
	shard *shard
	queue *coordinator.Queue
	batch []*commit
	done  chan error
	gone  goneTopics // known when done has told that the batch is written
}

// A commit is an offset commit that its group has allowed, on its way into Postgres.
type commit struct {
	commitEffect
	committer *committer
	shard     *shard
	receipt   *receipt
	accepted  time.Time
	deadline  time.Time // offsets.commit.timeout.ms after accepted
}

// accept takes on a commit. It will be answered.
func (f *committer) accept(s *shard, group string, e commitEffect) {
	now := time.Now()
	open := &f.open[s.Index]
	c := &commit{commitEffect: e, committer: f, shard: s, receipt: open.add(s, group), accepted: now,
		deadline: now.Add(f.c.cfg.CommitTimeout)}
	if !s.Write(c) {
		e.reply.Fail(kerr.CoordinatorLoadInProgress)
		open.markAnswered(c.receipt)
		return
	}

	// A short session would end before the breaker trips. The commit keeps its place in the queue.
	if limit := max(e.session-sessionReserve, minCommitWait); e.session > 0 && limit < f.c.cfg.CommitTimeout {
		reply := e.reply // the timer must not keep the offsets
		time.AfterFunc(limit-f.c.breaker.waited(), func() { reply.Fail(kerr.CoordinatorLoadInProgress) })
	}
}

// Size implements coordinator.Write.
func (c *commit) Size() int {
	n := sizeOfOne
	for _, o := range c.offsets {
		n += sizeOfOne + len(o.Metadata)
	}
	return n
}

// Perform implements coordinator.Write. While Postgres is away it tries again until the time of the
// commits is over, or the breaker trips.
func (c *commit) Perform(queue *coordinator.Queue) {
	f := c.committer
	batch := f.refuseLate(queue, takeCommits(queue, []*commit{c}))
	for len(batch) > 0 {
		written, err := f.write(c.shard, queue, batch)
		if !coordinator.Unavailable(err) {
			for _, c := range written.batch {
				c.answer(queue, written.gone, f.c.shell.Code(err))
			}
			return
		}
		wait.Sleep(f.c.breaker.context(), retryPause)
		batch = f.refuseLate(queue, written.batch)
	}
}

// refuseLate refuses the commits of a batch whose time is over, and returns the others.
//
// The error is COORDINATOR_LOAD_IN_PROGRESS. After COORDINATOR_NOT_AVAILABLE or REQUEST_TIMED_OUT,
// Java and librdkafka drop the connection, and with it the responses to their heartbeats.
func (f *committer) refuseLate(queue *coordinator.Queue, batch []*commit) []*commit {
	// One moment counts for all. Otherwise a later commit could be refused before an earlier one of
	// its group, and a reader that waits for both would be answered too soon (see openCommits).
	now := time.Now()
	all, refusal := f.c.breaker.context().Err() != nil, kerr.CoordinatorLoadInProgress
	if f.c.ctx.Err() != nil {
		all, refusal = true, kerr.CoordinatorNotAvailable
	}
	return slices.DeleteFunc(batch, func(c *commit) bool {
		late := all || now.After(c.deadline)
		if late {
			c.answer(queue, nil, refusal)
		}
		return late
	})
}

// write waits until a batch was in a transaction, and returns how that went. Commits that came
// behind the batch meanwhile are written, too.
func (f *committer) write(s *shard, queue *coordinator.Queue, batch []*commit) (written *part, err error) {
	p := &part{shard: s, queue: queue, batch: batch, done: make(chan error, 1)}
	f.add(p)

	// The pace of commits is for commits: other writes of the shard, and clients that read offsets,
	// do not wait for it.
	if coordinator.HasOther[*commit](queue) || f.open[s.Index].awaited() {
		f.hurry(s)
	}

	err = <-p.done
	panicked, ok := errors.AsType[*storePanic](err)
	if ok {
		panic(panicked) // the shard is loaded again
	}
	return p, err
}

// takeCommits adds the commits to a batch that wait right behind it.
func takeCommits(queue *coordinator.Queue, batch []*commit) []*commit {
	for size := countOffsets(batch); size < maxBatch; {
		next, ok := coordinator.TakeNext(queue, func(*commit) bool { return true })
		if !ok {
			break
		}
		batch = append(batch, next)
		size += len(next.offsets)
	}
	return batch
}

func countOffsets(batch []*commit) int {
	n := 0
	for _, c := range batch {
		n += len(c.offsets)
	}
	return n
}

func (c *commit) answer(queue *coordinator.Queue, gone goneTopics, err *kerr.Error) {
	queue.Release(c)
	c.committer.c.metrics.commits.Observe(time.Since(c.accepted).Seconds())
	answered[goneTopics]{to: c.reply, value: gone}.giveUnless(err)

	open := &c.committer.open[c.shard.Index]
	open.noteAnswer()
	open.markAnswered(c.receipt)
}

// add has a part written with the next transaction. That comes soon if a client of the shard was
// answered just now: it may commit again as soon as it is answered.
func (f *committer) add(p *part) {
	hurried := f.open[p.shard.Index].answeredSince(time.Now().Add(-hurriedPace))
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.parts = append(f.mu.parts, p)
	f.mu.size += countOffsets(p.batch)
	f.mu.hurried = f.mu.hurried || hurried

	// The goroutine in pace may wait for longer than it has to now.
	if f.mu.size >= maxBatch || f.mu.hurried {
		f.wake()
	}

	if f.mu.flushes < maxFlushes {
		f.mu.flushes++
		f.c.work.Go(f.drain)
	}
}

// hurry has the commits of a shard written at once, if they wait for their pace.
func (f *committer) hurry(s *shard) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.ContainsFunc(f.mu.parts, func(p *part) bool { return p.shard == s }) {
		f.mu.urgent = true
		f.wake()
	}
}

// wake has pace look again at how long to wait.
func (f *committer) wake() {
	select {
	case f.sooner <- struct{}{}:
	default:
	}
}

// drain writes until nothing waits.
func (f *committer) drain() {
	for {
		f.pace()
		parts := f.takeParts()
		if len(parts) == 0 {
			return
		}
		f.flush(parts)
	}
}

// pace waits until the next transaction may begin.
func (f *committer) pace() {
	for left := f.untilNext(); left > 0 && f.c.ctx.Err() == nil; left = f.untilNext() {
		t := time.NewTimer(left)
		select {
		case <-t.C:
		case <-f.sooner:
		case <-f.c.ctx.Done():
		}
		t.Stop()
	}
}

// untilNext returns how long the next transaction has to wait. It is not positive if it can begin.
func (f *committer) untilNext() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.mu.size >= maxBatch, f.mu.urgent:
		return 0
	case f.mu.hurried:
		return time.Until(f.mu.last.Add(hurriedPace))
	}
	return time.Until(f.mu.last.Add(commitPace))
}

// takeParts returns all that waits to be written. If nothing does, the calling goroutine is counted
// out, and has to end.
func (f *committer) takeParts() []*part {
	f.mu.Lock()
	defer f.mu.Unlock()
	parts := f.mu.parts
	f.mu.parts = nil
	f.mu.size = 0
	f.mu.hurried = false
	f.mu.urgent = false

	if len(parts) == 0 {
		f.mu.flushes--
		return nil
	}
	f.mu.last = time.Now()
	return parts
}

// flush writes parts in one transaction, with what has come right behind them meanwhile.
func (f *committer) flush(parts []*part) {
	var deadline time.Time // of the last commit
	size := 0
	shards := make([]metadata.ShardCommits, len(parts))
	for i, p := range parts {
		// Commits that came while the part waited for the pace share its transaction.
		p.batch = takeCommits(p.queue, p.batch)
		shards[i] = metadata.ShardCommits{Shard: p.shard.Index, Epoch: p.shard.Epoch}

		for _, c := range p.batch {
			shards[i].Commits = append(shards[i].Commits, c.offsets...)
			deadline = later(deadline, c.deadline)
		}
		size += len(shards[i].Commits)
	}

	// The transaction may take as long as the last of its commits can wait.
	ctx, cancel := context.WithDeadline(f.c.ctx, deadline)
	defer cancel()
	refused, gone, err := f.store(ctx, shards)
	_ = f.c.shell.Observe(err)

	// An error that is Postgres' answer is about one of the parts. The others neither fail with it
	// nor wait for it.
	if err != nil && !coordinator.Unavailable(err) && len(parts) > 1 {
		for _, p := range parts {
			f.c.work.Go(func() { f.flush([]*part{p}) })
		}
		return
	}

	f.c.metrics.commitBatch.Observe(float64(size))
	for i, p := range parts {
		if err == nil {
			p.gone = gone
			p.done <- refused[i]
		} else {
			p.done <- err
		}
	}
}

// A storePanic is a panic of the store, on its way to the shards that it concerns.
type storePanic struct {
	cause any
	stack []byte
}

func (p *storePanic) Error() string { return fmt.Sprintf("%v\n%s", p.cause, p.stack) }

// store writes commits. This goroutine works for several shards, so it must survive a panic. The
// panic is returned as an error, and goes on in the goroutines of those shards.
func (f *committer) store(ctx context.Context, shards []metadata.ShardCommits) (refused []error, gone goneTopics,
	err error) {
	defer func() {
		cause := recover()
		if cause != nil {
			err = &storePanic{cause, debug.Stack()}
		}
	}()
	err = f.c.breaker.write(ctx, func(ctx context.Context) error {
		refused, gone, err = f.c.cfg.Store.CommitOffsets(ctx, shards)
		return err
	})
	return refused, gone, err
}
