package txn

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/base/wait"
	"varve/metadata"
)

const (
	// maxRows bounds the rows of one shard that are written together.
	maxRows = 1000

	// maxFlushes bounds the SQL transactions at one time. While they are under way, the next rows
	// gather, so that many producers share a commit of Postgres.
	maxFlushes = 2

	// rowSize is about what a row takes in memory besides its partitions.
	rowSize = 300

	// retryPause is how often a write is tried again while Postgres is away.
	retryPause = 200 * time.Millisecond
)

// rowWrite is the write effect of one transactional id on its way. It implements coordinator.Write.
type rowWrite struct {
	c     *Coordinator
	shard *coordinator.Shard[event]
	metadata.TransactionWrite
	stopTimeout func()
}

func (e write) carryOut(c *Coordinator, s *coordinator.Shard[event], id string) {
	if !e.StartedAt.IsZero() {
		e.StartedAt = c.shell.Clock().ToPostgres(e.StartedAt)
	}
	w := &rowWrite{c, s, e.TransactionWrite, c.startTimeout(s, id)}
	if !s.Write(w) {
		w.stopTimeout()
		s.Tell(id, written{kerr.CoordinatorNotAvailable})
	}
}

// startTimeout keeps telling a machine that its write is delayed, from WriteTimeout on until stop is
// called. The time in the queue counts: the write before it may last as long as an outage, and
// franz-go's group heartbeats wait behind its EndTxn.
func (c *Coordinator) startTimeout(s *coordinator.Shard[event], id string) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	timer := time.AfterFunc(c.cfg.WriteTimeout, func() {
		for ; ctx.Err() == nil; wait.Sleep(ctx, retryPause) {
			s.Tell(id, delayed{})
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}

// Size implements coordinator.Write.
func (w *rowWrite) Size() int { return rowSize + 32*len(w.Participants) }

// Perform implements coordinator.Write. It writes the rows of the shard that wait together: they
// are of different ids, as each has one write at a time.
func (w *rowWrite) Perform(queue *coordinator.Queue) {
	rows := []*rowWrite{w}
	for len(rows) < maxRows {
		next, ok := coordinator.TakeNext(queue, func(*rowWrite) bool { return true })
		if !ok {
			break
		}
		rows = append(rows, next)
	}

	err := w.c.persist(w.shard, rows)
	for _, row := range rows {
		row.stopTimeout()
		w.shard.Tell(row.ID, written{err})
	}
}

// persist writes rows until Postgres has answered. A write whose outcome is not known must not be
// given up: the decision may be in Postgres although its client was told of an error, and the
// machine has to learn of it.
func (c *Coordinator) persist(shard *coordinator.Shard[event], rows []*rowWrite) *kerr.Error {
	part := &part{done: make(chan error, 1)}
	part.Shard = shard.Index
	part.Epoch = shard.Epoch
	for _, row := range rows {
		part.Writes = append(part.Writes, row.TransactionWrite)
	}

	for {
		c.flusher.add(part)
		err := c.shell.Observe(<-part.done)
		if !coordinator.Unavailable(err) {
			return c.shell.Code(err)
		}

		if !wait.Sleep(c.ctx, retryPause) {
			return kerr.CoordinatorNotAvailable
		}
	}
}

// part is what one shard adds to an SQL transaction.
type part struct {
	metadata.ShardTransactions
	done chan error
}

// flusher writes the parts of all shards together. Its goroutines live only while there is
// something to write.
type flusher struct {
	c  *Coordinator
	mu struct {
		sync.Mutex
		parts   []*part
		flushes int // goroutines that write
	}
}

func (f *flusher) add(p *part) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.parts = append(f.mu.parts, p)
	if f.mu.flushes < maxFlushes {
		f.mu.flushes++
		f.c.work.Go(f.drain)
	}
}

func (f *flusher) drain() {
	for {
		parts := f.drainParts()
		if len(parts) == 0 {
			return
		}
		f.write(parts)
	}
}

// drainParts returns all parts that wait. If there are none, the calling goroutine is counted out,
// and has to end.
func (f *flusher) drainParts() []*part {
	f.mu.Lock()
	defer f.mu.Unlock()
	parts := f.mu.parts
	f.mu.parts = nil
	if len(parts) == 0 {
		f.mu.flushes--
	}
	return parts
}

func (f *flusher) write(parts []*part) {
	shards := make([]metadata.ShardTransactions, len(parts))
	for i, p := range parts {
		shards[i] = p.ShardTransactions
	}

	ctx, cancel := context.WithTimeout(f.c.ctx, f.c.cfg.WriteTimeout)
	defer cancel()
	refused, err := f.c.save(ctx, shards)

	// An error that is about one shard must neither fail nor hold up the others.
	if err != nil && !coordinator.Unavailable(err) && len(parts) > 1 {
		for _, p := range parts {
			f.write([]*part{p})
		}
		return
	}

	for i, p := range parts {
		if err != nil {
			p.done <- err
		} else {
			p.done <- refused[i]
		}
	}
}
