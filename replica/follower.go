package replica

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
)

// errNotFollowing says that an answer came too late: the partition has another leader, or another
// leader epoch, by now.
var errNotFollowing = errors.New("the partition does not follow that leader any more")

// following is one partition of a fetcher, in one leader epoch. It belongs to the fetcher's
// goroutine.
type following struct {
	p     *Partition
	epoch int32

	sentIn   int64         // number of the request that asked for it last; earlier answers do not count
	retryAt  time.Time     // when its pause is over, zero: it has none
	pause    time.Duration // the last one after an error, zero: all went well since
	behind   bool          // it lacks what is committed
	caughtUp bool          // it has once had all that was committed
	inflow   inflow        // of a planner's move
	reading  *bucketRead   // nil: it waits for none
	skipped  bool          // it has begun at the bucket's end; if the leader cuts that, it does not again
}

// outdated reports whether other is of a later leader epoch.
func (x *following) outdated(other *following) bool {
	return x != nil && other != nil && x.epoch < other.epoch
}

// followsIn reports whether p follows in leader epoch epoch. One whose log failed follows nobody.
func (p *Partition) followsIn(epoch int32) bool {
	return p.role.Load().follows(epoch) && !p.removed.Load() && p.failed.Load() == nil
}

// whileFollowing calls f with the partition's mutex held if p still follows in epoch. Otherwise it
// returns errNotFollowing.
func (p *Partition) whileFollowing(epoch int32, f func(l *commitlog.Log) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if !p.followsIn(epoch) {
		return errNotFollowing
	}
	return f(p.log.Load())
}

// replicate appends the whole ones of the batches that the leader of epoch sent. The last one may
// be cut short, and comes again. end is where the log ends then.
func (p *Partition) replicate(epoch int32, batches []byte) (end int64, err error) {
	err = p.whileFollowing(epoch, func(l *commitlog.Log) error {
		whole := record.Whole(batches)
		before, err := l.LastEpoch(), beginWith(l, whole)
		if err == nil {
			err = l.AppendReplicated(whole, epoch)
		}
		if first := p.want.Load().firstEpoch; before < first && l.LastEpoch() >= first {
			l.ForgetSequences(first) // a snapshot would not tell which markers are older
		}
		end = l.End()
		return err
	})
	return end, err
}

// beginWith has an empty log begin at the first of batches if the log start lies within that batch,
// where DeleteRecords may have put it. The log start stays.
func beginWith(l *commitlog.Log, batches []byte) error {
	start := l.LogStart()
	if len(batches) == 0 || l.End() != start || l.FirstSegment() != start {
		return nil
	}

	b := record.Batch(batches)
	if b.BaseOffset() >= start || b.LastOffset() < start {
		return nil
	}

	if err := l.Reset(b.BaseOffset(), nil, nil); err != nil {
		return err
	}
	return l.SetLogStart(start)
}

// diverge cuts off what the leader of epoch does not have. The leader has said that told.Epoch
// ended at told.StartOffset in its log.
func (p *Partition) diverge(epoch int32, told commitlog.EpochEntry) error {
	_, err := p.stepWhileFollowing(epoch, func(l *commitlog.Log) event {
		own, end := l.EpochEnd(told.Epoch)
		return divergedEvent{epoch: epoch, told: told, own: commitlog.EpochEntry{Epoch: own, StartOffset: end}}
	})
	return err
}

// stepWhileFollowing is step for an event that comes of an answer of the leader of epoch. about
// makes the event from the log.
func (p *Partition) stepWhileFollowing(epoch int32, about func(l *commitlog.Log) event) (todo []errand, err error) {
	err = p.whileFollowing(epoch, func(l *commitlog.Log) (err error) {
		todo, err = p.stepLocked(about(l))
		return err
	})
	return todo, err
}

// adoptHighWatermark raises the high watermark to that of the leader of epoch, as far as this log
// is durable.
func (p *Partition) adoptHighWatermark(epoch int32, hw int64) {
	raised := p.machine.adoptHighWatermark(p.lockMachine(), epoch, hw)
	p.unlockMachine()
	if raised {
		p.manager.waiters.Touch(p.key)
	}
}

// durableWait is how long a fetcher waits until the disks have what an answer brought, before it
// takes the next answer.
const durableWait = time.Second

// awaitDurable waits until what an answer brought is on the disk, until the deadline.
func (m *Manager) awaitDurable(ctx context.Context, a appended, deadline time.Time) {
	m.waiters.Await(ctx, time.Until(deadline), []metadata.TopicPartition{a.x.p.key}, a.durable)
}

// failWithDir takes the partition out of service if err came because its log directory has failed.
// Otherwise it returns false.
func (p *Partition) failWithDir(err error) (failed bool) {
	if !errors.Is(err, kerr.KafkaStorageError) || p.dir().Failure() == nil {
		return false
	}
	p.fail(err)
	return true
}
