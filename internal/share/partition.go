package share

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config"
	"varve/internal/share/delivery"
	"varve/internal/share/sharestate"
	"varve/metadata"
	"varve/replica"
)

// A partition is a share partition during one leader epoch and one claim of its row.
type partition struct {
	*Manager
	key         sharestate.Key
	replica     *replica.Partition
	leaderEpoch int32
	ctx         context.Context // ends when it is closed
	cancel      context.CancelFunc
	wake        chan struct{} // has run call tick
	timer       *time.Timer   // so does this
	tailBytes   atomic.Int64  // what there is to read, if a fetch has found that too little; else 0
	sizes       batchSizes    // belongs to the fetch that has the turn
	recordsUpTo int64         // the end of the last records that skipTrailingMarkers has found

	mu struct {
		sync.Mutex
		queue
		machine   *delivery.Partition // nil until it is loaded, and once it is closed
		claim     sharestate.State    // without Progress
		settings  config.ShareGroup
		image     *metadata.Image // that settings are of
		attempted bool            // the first attempt to load it has ended
		closed    error           // for clients
		deadline  time.Time       // of timer
		used      time.Time       // when the last fetch ended
		bytes     int64           // charged for the window
		counted   delivery.Totals

		deadLetterErr     error
		deadLetterBackoff time.Duration
	}
}

func newPartition(m *Manager, key sharestate.Key, r *replica.Partition) *partition {
	p := &partition{Manager: m, key: key, replica: r, leaderEpoch: r.LeaderEpoch(), wake: make(chan struct{}, 1),
		timer: time.NewTimer(idleTimeout)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.mu.used = time.Now()
	m.cfg.Memory.ShareWindows.Charge(partitionBytes)
	return p
}

// run loads the partition, and then follows its log and its locks until it is closed.
func (p *partition) run() {
	defer p.timer.Stop()
	state, err := p.load()
	if err != nil {
		p.close(err)
		return
	}
	stored := state.Progress
	state.Progress = sharestate.Progress{}
	defer p.cfg.Store.Release(state)
	defer p.cfg.Partitions.Waiters().Watch(p.key.TopicPartition, p.wake)()

	p.mu.Lock()
	if p.mu.closed == nil {
		p.mu.machine, p.mu.claim, p.mu.attempted = delivery.New(stored, delivery.Settings{}), state, true
		p.configureLocked()
		p.mu.machine.RestartBackoffs(time.Now())
		p.wakeAllLocked()
	}
	p.mu.Unlock()

	for p.ctx.Err() == nil {
		p.tick()
		select {
		case <-p.wake:
		case <-p.timer.C:
		case <-p.ctx.Done():
		}
	}
}

// tick tells the machine what has happened around it.
func (p *partition) tick() {
	if p.checkLeader() != nil {
		return
	}
	p.step(func(machine *delivery.Partition, now time.Time) delivery.Effects {
		p.mu.deadline = time.Time{} // the timer may have fired
		return machine.SetReachable(p.cfg.Store.Reachable(), now)
	})
	p.step(func(machine *delivery.Partition, now time.Time) (e delivery.Effects) {
		if start := p.replica.Offsets().LogStart; start > machine.StartOffset() {
			e = machine.LogStartMoved(start, now)
		}
		return e
	})
	p.step((*delivery.Partition).Tick)
}

// step applies an event under the mutex, and carries out its effects. It returns false if there is no machine.
func (p *partition) step(event func(*delivery.Partition, time.Time) delivery.Effects) bool {
	var e delivery.Effects
	defer func() { e.Complete() }() // after Unlock
	p.mu.Lock()
	defer p.mu.Unlock()
	machine := p.mu.machine
	if machine == nil {
		return false
	}

	p.configureLocked()
	now := time.Now()
	e = event(machine, now)
	if e.Write != nil {
		state := p.mu.claim
		state.Progress = *e.Write
		p.cfg.Store.Write(state, func(err error) { p.writeDone(err, now) })
	}
	if ranges, backoff := e.DeadLetters, p.mu.deadLetterBackoff; len(ranges) > 0 {
		p.running.Go(func() { p.writeDeadLetters(ranges, backoff) })
	}
	if !e.Deadline.IsZero() && (p.mu.deadline.IsZero() || e.Deadline.Before(p.mu.deadline)) {
		p.mu.deadline = e.Deadline
		p.timer.Reset(e.Deadline.Sub(now))
	}

	p.metrics.count(p.mu.counted, machine.Totals())
	p.cfg.Memory.ShareWindows.Charge(machine.Bytes() - p.mu.bytes)
	p.mu.counted, p.mu.bytes = machine.Totals(), machine.Bytes()
	p.grantLocked()
	return true
}

func (p *partition) configureLocked() {
	im := p.cfg.Image()
	if im == p.mu.image {
		return
	}
	s := p.cfg.Settings(p.key.Group)
	p.mu.settings, p.mu.image = s, im
	p.mu.machine.Configure(delivery.Settings{LockDuration: s.LockDuration, DeliveryLimit: int(s.DeliveryLimit),
		MaxRecordLocks: s.MaxRecordLocks, Renew: s.RenewEnabled, DeadLetters: s.DeadLetter.Topic != "",
		RecordLimit: s.RecordLimit, RetryBackoff: s.RetryBackoff, MaxRetryBackoff: s.MaxRetryBackoff})
}

func (p *partition) writeDone(err error, began time.Time) {
	p.metrics.writes.Observe(time.Since(began).Seconds())
	if isPermanent(err) {
		p.close(err)
		return
	}
	if err != nil {
		p.metrics.failedWrites.Inc()
		p.warn("share partition not stored, will be tried again", err)
		err = errStoreUnavailable
	}
	p.step(func(machine *delivery.Partition, now time.Time) delivery.Effects { return machine.WriteDone(err, now) })
}

// isPermanent reports whether no retry can cure an error of the store.
func isPermanent(err error) bool {
	return errors.Is(err, sharestate.ErrFenced) || errors.Is(err, sharestate.ErrNotFound) ||
		errors.Is(err, kerr.NotLeaderForPartition)
}

// warn logs why a partition has stopped, once a minute for the whole broker: outages stop them all.
func (p *partition) warn(message string, err error) {
	last, now := p.warned.Load(), time.Now()
	if (last == nil || now.Sub(*last) >= time.Minute) && p.warned.CompareAndSwap(last, &now) {
		p.cfg.Logger.Warn(message, "group", p.key.Group, "topic", p.replica.Topic(), "partition", p.key.Partition,
			"error", err, "hint", "it delivers no records meanwhile; check Postgres and the bucket")
	}
}

// checkLeader closes the partition, and returns why, if its leader epoch has ended or its topic is deleted.
func (p *partition) checkLeader() error {
	r, err := p.leader(p.key.TopicPartition)
	if err == nil && (r != p.replica || r.LeaderEpoch() != p.leaderEpoch) {
		err = kerr.NotLeaderForPartition
	}
	if err != nil {
		p.close(err)
	}
	return err
}

// close unloads the partition, and fails the requests that wait for it.
func (p *partition) close(err error) {
	p.mu.Lock()
	e := p.closeLocked(err)
	p.mu.Unlock()
	e.Complete()
}

func (p *partition) closeIfIdle(timeout time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.waiters) == 0 && time.Since(p.mu.used) >= timeout && (p.mu.machine == nil || p.mu.machine.Idle()) {
		p.closeLocked(kerr.NotLeaderForPartition) // no request waits
	}
}

func (p *partition) closeLocked(err error) (e delivery.Effects) {
	if p.mu.closed != nil {
		return e
	}
	if p.mu.machine != nil {
		if p.mu.machine.Stats().Archiving > 0 {
			p.scanned.Store(nil)
		}
		e = p.mu.machine.Close(err)
	}
	p.mu.machine, p.mu.closed, p.mu.attempted = nil, clientError(err), true
	p.cancel()
	p.wakeAllLocked()
	p.cfg.Memory.ShareWindows.Release(partitionBytes + p.mu.bytes)

	p.partitions.Lock()
	defer p.partitions.Unlock()
	delete(p.partitions.all, p.key)
	return e
}

func (p *partition) stats() (Stats, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.machine == nil {
		return Stats{}, false
	}
	return Stats{p.mu.machine.Stats(), p.mu.counted.Redelivered, p.mu.machine.Lost(), p.mu.deadLetterErr}, true
}
