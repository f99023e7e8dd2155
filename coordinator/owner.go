package coordinator

import (
	"context"
	"errors"
	"runtime/debug"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/wait"
)

// reloadPause is how long after a panic a shard is loaded again. A panic that repeats itself costs
// little with it.
const reloadPause = time.Second

// A loadResult is what Config.Load returned in the end.
type loadResult[M any] struct {
	restore func(at Moment) map[string]M
	err     error // NOT_COORDINATOR, or nil
}

// follow tells the machines of an image that concerns them. Then it takes the shard over or lets it
// go, as the newest image says.
func (l *loop[M, E, F]) follow() {
	image := l.shell.concerning.Load()
	if image != l.image {
		l.image = image
		for key := range l.machines {
			l.step(key, l.shell.cfg.ImageChanged)
		}
	}

	owner := l.shell.owners[l.index].Load()
	switch {
	case owner == nil || owner.Owner != l.shell.cfg.Self:
		l.leave(kerr.NotCoordinator)
	case owner.Epoch > l.epoch:
		// The epoch grows with each move. Another broker may have owned the shard meanwhile, so
		// what is in memory may be too old.
		l.leave(kerr.NotCoordinator)
		l.epoch = owner.Epoch
		l.load(func(context.Context) {})
	}
}

// load calls prepare and then reads the machines, both on another goroutine.
func (l *loop[M, E, F]) load(prepare func(ctx context.Context)) {
	shard := l.newShard()
	loads := make(chan loadResult[M], 1)
	l.phase = loading
	l.shard = shard
	l.loads = loads
	shard.start(func() {
		prepare(shard.ctx)
		loads <- l.shell.read(shard.ctx, shard.Index, shard.Epoch)
	})
}

// read calls Config.Load until Postgres answers, or ctx ends because the shard is lost.
func (s *Shell[M, E, F]) read(ctx context.Context, shard, epoch int32) loadResult[M] {
	for {
		restore, err := s.cfg.Load(ctx, shard, epoch)
		_ = s.Observe(err)
		if err == nil || errors.Is(err, kerr.NotCoordinator) || ctx.Err() != nil {
			return loadResult[M]{restore, err}
		}
		s.log.Warn("coordinator shard not loaded yet", "shard", shard, "error", err,
			"hint", "its clients wait until Postgres answers")
		wait.Sleep(ctx, retryPause)
	}
}

// serve begins to answer requests with the machines that were loaded.
func (l *loop[M, E, F]) serve(result loadResult[M]) {
	l.loads = nil
	if result.err != nil {
		// The image is behind: a newer one will tell who owns the shard.
		l.leave(kerr.NotCoordinator)
		return
	}

	l.machines = map[string]M{}
	l.entries = map[string]*entry{}
	for key, machine := range result.restore(l.moment()) {
		l.add(key, machine)
	}
	l.phase = serving
	l.shell.log.Debug("coordinator shard loaded", "shard", l.index, "shard_epoch", l.epoch)
}

// leave ends the shard, forgets its machines, and answers the requests that wait for them.
func (l *loop[M, E, F]) leave(answer *kerr.Error) {
	if l.shard == nil {
		return
	}

	l.shard.end()

	// The machines that would have answered these requests are about to be forgotten.
	for _, reply := range l.unanswered {
		reply.Fail(answer)
	}

	// Rooms count their machines by state.
	for _, e := range l.entries {
		l.stateChanged(e, "")
	}

	l.phase = foreign
	l.shard = nil
	l.loads = nil
	l.machines = nil
	l.entries = nil
	l.alarms = nil
	l.unanswered = nil
	l.putOff = 0
}

// survive is for defer. After a panic it has the shard loaded again.
func (l *loop[M, E, F]) survive() {
	cause := recover()
	if cause == nil {
		return
	}
	l.shell.reportPanic(l.index, cause)

	// leave answers only earlier requests. This one may be what caused the panic.
	if l.current != nil {
		l.current.Fail(kerr.CoordinatorNotAvailable)
		l.current = nil
	}
	l.reload()
}

// reload forgets everything about the shard, after a panic: what is in memory may be wrong.
// Postgres has all that anybody was promised.
func (l *loop[M, E, F]) reload() {
	broken := l.shard
	if broken == nil {
		return
	}
	l.leave(kerr.CoordinatorNotAvailable)
	l.load(func(ctx context.Context) {
		// The epoch is the same, so it does not fence a write that is still under way.
		broken.queue.idle.Wait()
		wait.Sleep(ctx, reloadPause)
	})
}

// reportPanic is called while the panicking goroutine recovers, for its stack.
func (s *Shell[M, E, F]) reportPanic(shard int32, cause any) {
	if s.cfg.Panicked != nil {
		s.cfg.Panicked()
	}
	s.log.Error("coordinator shard failed", "shard", shard, "panic", cause, "stack", string(debug.Stack()),
		"hint", "it is loaded again, and its clients retry; report this")
}

// newShard returns a Shard for the epoch in which this broker owns it now.
func (l *loop[M, E, F]) newShard() *Shard[E] {
	s := &Shard[E]{Index: l.index, Epoch: l.epoch, wake: l.wake, later: map[string]E{}}
	s.ctx, s.cancel = context.WithCancel(l.shell.ctx)

	// A panic in work outside of the loop costs this shard, and not the broker.
	s.start = func(work func()) {
		l.shell.work.Go(func() {
			defer func() {
				cause := recover()
				if cause != nil {
					l.shell.reportPanic(l.index, cause)
					s.fail()
				}
			}()
			work()
		})
	}

	s.queue = &Queue{total: &l.shell.queued, start: s.start}
	return s
}
