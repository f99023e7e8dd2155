package replica

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/base/diskspace"
	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// A move brings a partition's log into another log directory of this broker (AlterReplicaLogDirs,
// KIP-113). A copy is made while the log is in use, and then takes its place.
type move struct {
	to     *commitlog.Dir
	stop   context.CancelFunc
	over   chan struct{}                    // closed when the move has ended, whether it succeeded or not
	future atomic.Pointer[commitlog.Future] // nil until the copy is begun
}

// moving is a partition's latest move.
type moving struct {
	sync.Mutex
	latest *move // nil: there was none since the broker started, or it has ended
}

const (
	copyStep = 1 << 20 // bytes copied at a time
	// littleLeft is how few bytes a pass must have copied for the last steps to begin. No throttle
	// slows these down.
	littleLeft = 4 << 20
	// lastStep is how many bytes the first try of the last step may copy while producers wait. It
	// doubles with each try.
	lastStep = 256 << 10
)

// Move begins to move the replica's log to the log directory to, unless it is there already. A move
// to another directory that is under way ends. Errors are
//
//   - UNKNOWN_TOPIC_OR_PARTITION
//   - REPLICA_NOT_AVAILABLE: the replica has no log yet, and will have it in that directory; or
//     Postgres does not know yet where the log is
//   - KAFKA_STORAGE_ERROR: the log or that directory does not work, or there is no room for the log
func (m *Manager) Move(tp metadata.TopicPartition, to *commitlog.Dir) error {
	p, err := m.Partition(tp)
	switch {
	case errors.Is(err, kerr.NotLeaderForPartition):
		m.wishes.add(tp, to, m.image.Load())
		return kerr.ReplicaNotAvailable
	case err != nil:
		return err
	}
	return p.moveTo(to)
}

// moveTo is Move for a partition whose log is open.
func (p *Partition) moveTo(to *commitlog.Dir) error {
	if p.destination() == to {
		return nil
	}
	if err := p.movable(to); err != nil {
		return err
	}

	_, free := diskspace.Space(to.Path())
	if free >= 0 {
		free += p.manager.cfg.Disk.Reclaimable(to.Path()) // the space budget drops these as the copy grows
	}
	if size := p.Log().Size(); p.dir() != to && free >= 0 && free < size {
		return kafkaerr.New(kerr.KafkaStorageError, "%s has %d bytes free, and %s has %d", to.Path(), free, p.name(),
			size)
	}
	p.startMove(to)
	return nil
}

// destination returns the directory that the log is in or on its way to.
func (p *Partition) destination() *commitlog.Dir {
	p.moving.Lock()
	defer p.moving.Unlock()
	if p.moving.latest != nil {
		return p.moving.latest.to
	}
	return p.dir()
}

// startMove begins a move, and ends the one that is under way.
func (p *Partition) startMove(to *commitlog.Dir) {
	p.moving.Lock()
	defer p.moving.Unlock()

	m := p.manager
	before := p.moving.latest
	ctx, stop := context.WithCancel(m.ctx)
	x := &move{to: to, stop: stop, over: make(chan struct{})}
	p.moving.latest = x

	if before != nil {
		before.stop()
	}

	m.running.Go(func() {
		defer close(x.over)
		defer p.endMove(x)

		// The last step of a move cannot be interrupted. So only the end of the move before
		// tells in which directory the log is.
		if before != nil {
			<-before.over
		}

		if p.dir() != to {
			m.report(p, x, m.move(ctx, p, x))
		}
	})
}

// endMove forgets a move that is over.
func (p *Partition) endMove(x *move) {
	x.stop()
	p.moving.Lock()
	defer p.moving.Unlock()
	if p.moving.latest == x {
		p.moving.latest = nil
	}
}

// stopMove ends the move that is under way, and returns when its copy is removed.
func (p *Partition) stopMove() {
	p.moving.Lock()
	x := p.moving.latest
	p.moving.Unlock()
	if x != nil {
		x.stop()
		<-x.over
	}
}

// report tells the operator how a move ended.
func (m *Manager) report(p *Partition, x *move, err error) {
	log := m.cfg.Logger.With("topic", p.topic, "partition", p.key.Partition, "to", x.to.Path())
	switch {
	case errors.Is(err, context.Canceled):
		log.Info("log stays in its directory", "reason", "its move was ended")
	case err != nil:
		log.Error("log could not be moved to another log directory", "error", err, "hint",
			"mend the cause, and ask for the move again")
	default:
		log.Info("log moved to another log directory")
	}
}

// move copies p's log, and has the copy take its place. If the broker ends meanwhile, the next
// start begins anew (Manager.resumeMoves).
func (m *Manager) move(ctx context.Context, p *Partition, x *move) error {
	future, err := x.to.NewFuture(p.log.Load())
	if err != nil {
		return err
	}

	x.future.Store(future)
	err = m.copyMost(ctx, future)

	if m.ctx.Err() != nil {
		// The broker stops. The copy stays on the disk, where the next start finds it and
		// begins the move again.
		future.Close()
		return context.Canceled
	}

	if err == nil {
		err = future.Name(p.durable)
	}

	// The rest takes a moment, which nobody interrupts. A log may grow as fast as it is copied, so
	// more and more of it is copied while producers wait.
	unbounded := func(int) error { return nil }
	replaced := false
	for most := lastStep; !replaced && err == nil; most *= 2 {
		_, err = copyRest(future, unbounded)
		if err == nil {
			replaced, err = m.replaceLog(p, future, most)
		}
	}

	if !replaced {
		future.Abandon()
	}
	return err
}

// copyMost copies until little is missing, no faster than the throttle of moves allows.
func (m *Manager) copyMost(ctx context.Context, f *commitlog.Future) error {
	throttle := m.throttle(ctx, &m.moveQuota, func(b *config.Broker) float64 { return float64(b.AlterLogDirsRate) })
	for {
		passed, err := copyRest(f, throttle)
		if err != nil || passed <= littleLeft {
			return err
		}
	}
}

// copyRest copies what is missing when it is called, and returns how many bytes that were.
func copyRest(f *commitlog.Future, throttle func(bytes int) error) (passed int, err error) {
	for end := f.End() + f.Lag(); f.Lag() > 0 && f.End() < end; {
		n, err := f.Copy(copyStep)
		if err == nil {
			err = throttle(n)
		}
		if err != nil {
			return passed, err
		}
		passed += n
	}
	return passed, nil
}

// replaceLog has the copy take the place of p's log, if it lacks no more than most bytes, and tells
// Postgres. The replica keeps its role meanwhile. replaced is true if the old log is closed, which
// it may be although there is an error.
func (m *Manager) replaceLog(p *Partition, f *commitlog.Future, most int) (replaced bool, err error) {
	p.work.Lock()
	defer p.work.Unlock()
	if err := p.movable(f.Dir()); err != nil {
		return false, err
	}

	replaced, err = p.takeOver(f, most)
	if !replaced {
		return false, err
	}

	m.marks.saveOf(p) // the new directory has to know the high watermark before the old one forgets it
	err = f.Commit()
	p.left.Store(nil)
	if err != nil {
		err = kafkaerr.New(kerr.KafkaStorageError,
			"the log is in one of the two directories, and the next start of the broker finds it: %w", err)
		p.fail(err)
		m.yield(p)
		return true, err
	}

	p.moved = true
	m.pursue(p, movedEvent{})
	return true, nil
}

// movable returns an error if the log cannot change its directory now. It cannot while Postgres
// knows another directory than the present one: for a moment both directories of a move have a log
// of its name, and a broker that starts then takes the one that Postgres knows.
func (p *Partition) movable(to *commitlog.Dir) error {
	known := dirOf(p.want.Load().state, p.manager.cfg.Self)
	switch failure := p.failed.Load(); {
	case failure != nil:
		return *failure
	case p.removed.Load():
		return kerr.UnknownTopicOrPartition
	case known != p.dir().ID():
		return kafkaerr.New(kerr.ReplicaNotAvailable, "the metadata database has the log in directory %s", known)
	}
	return to.Failure()
}

// takeOver has readers and the writer use the copy from now on.
func (p *Partition) takeOver(f *commitlog.Future, most int) (replaced bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	next, replaced, err := f.Replace(most)
	if replaced {
		// A crash before Commit may leave either log. So the checkpointer saves the high
		// watermark to the directories of both.
		p.left.Store(p.log.Load())
		p.log.Store(next)
	}
	return replaced, err
}

// resumeMoves has the moves begin again that were under way when the broker ended. im is the first
// image.
func (m *Manager) resumeMoves(im *metadata.Image) {
	byName := map[string]*Partition{}
	for _, p := range *m.partitions.Load() {
		byName[p.name()] = p
	}

	// The logs are not open yet. Each move begins again when its log is (fulfil).
	for _, d := range m.cfg.Dirs {
		for _, name := range d.Interrupted() {
			if p := byName[name]; p != nil {
				m.wishes.add(p.key, d, im)
			}
		}
	}
}

// Future describes the copy of a log that is on its way to another log directory.
type Future struct {
	Dir   string // path of that directory
	Bytes int64  // that were copied
	Lag   int64  // offsets that are missing
}

// Future describes the copy that a move makes of the log, false if there is none.
func (p *Partition) Future() (Future, bool) {
	p.moving.Lock()
	defer p.moving.Unlock()
	x := p.moving.latest
	if x == nil || x.to == p.dir() {
		return Future{}, false
	}

	f := Future{Dir: x.to.Path(), Lag: p.log.Load().End()}
	if copied := x.future.Load(); copied != nil {
		f.Bytes = copied.Size()
		f.Lag = copied.Lag()
	}
	return f, true
}

// fulfil begins to move a log that was just opened, if somebody has wished to have it in another
// directory.
func (m *Manager) fulfil(p *Partition) {
	to := m.wishes.of(p.key)
	m.wishes.forget(p.key)
	if to != nil && to != p.dir() {
		p.startMove(to)
	}
}

// wishes are for replicas whose logs are not open yet: the directories in which they are to be.
type wishes struct {
	sync.Mutex
	dirs map[metadata.TopicPartition]*commitlog.Dir
}

// add remembers a wish, and forgets those of partitions that im does not have.
func (w *wishes) add(tp metadata.TopicPartition, dir *commitlog.Dir, im *metadata.Image) {
	w.Lock()
	defer w.Unlock()
	maps.DeleteFunc(w.dirs, func(tp metadata.TopicPartition, _ *commitlog.Dir) bool { return im.Partition(tp) == nil })
	if w.dirs == nil {
		w.dirs = map[metadata.TopicPartition]*commitlog.Dir{}
	}
	w.dirs[tp] = dir
}

// of returns the directory that was wished for, nil: none was.
func (w *wishes) of(tp metadata.TopicPartition) *commitlog.Dir {
	w.Lock()
	defer w.Unlock()
	return w.dirs[tp]
}

// forget ends a wish.
func (w *wishes) forget(tp metadata.TopicPartition) {
	w.Lock()
	defer w.Unlock()
	delete(w.dirs, tp)
}
