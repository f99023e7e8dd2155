package commitlog

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"varve/internal/base/vfs"
)

// See docs/internals/design/0001-group-commit.md for the measurements behind these.
const (
	syncWorkers = 8 // files of a Dir that are made durable at the same time
	wholeFrom   = 8 // dirty logs from which making the whole file system durable may be quicker
)

// syncer is the group commit of a Dir: one goroutine that drains the set of logs with news, makes
// their files durable, publishes their durable ends and tells their owners. Appends during a sync
// join the next one. While nothing waits it makes no system call.
type syncer struct {
	d    *Dir
	wake chan struct{} // holds one token while there may be something to do
	done chan struct{}
	mu   struct {
		sync.Mutex
		dirty  []*Log // each once: Log.sync.queued
		closed bool
	}
	around atomic.Pointer[func(publish func())] // see Dir.AroundPublish

	told bool // Failed was called
	cost syncCost

	small, large []syncSample // of a round: for the journal, and for syncs of their own
}

func newSyncer(d *Dir) *syncer {
	s := &syncer{d: d, wake: make(chan struct{}, 1), done: make(chan struct{})}
	if vfs.SyncAllReports() {
		s.cost.from = wholeFrom
	}
	return s
}

// AroundPublish has around call publish, which tells the owners of the logs that one sync has made durable. So these
// can do their work for all of them at once. around holds up the next sync, so it must not block. It may be called
// concurrently.
func (d *Dir) AroundPublish(around func(publish func())) { d.syncer.around.Store(&around) }

// enqueue says that l has something to make durable.
func (s *syncer) enqueue(l *Log) {
	if !l.sync.queued.CompareAndSwap(false, true) {
		return
	}
	s.mu.Lock()
	s.mu.dirty = append(s.mu.dirty, l)
	s.mu.Unlock()
	s.nudge()
}

func (s *syncer) nudge() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// swapDirty returns the logs with news and gives spare as room for the next ones.
func (s *syncer) swapDirty(spare []*Log) (dirty []*Log, closed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dirty = s.mu.dirty
	s.mu.dirty = spare[:0]
	return dirty, s.mu.closed
}

func (s *syncer) run() {
	defer close(s.done)
	var spare []*Log
	for range s.wake {
		dirty, closed := s.swapDirty(spare)
		s.round(dirty)
		s.tellFailure()
		clear(dirty)
		spare = dirty
		if closed {
			return
		}
	}
}

// close waits for the rounds that were asked for.
func (s *syncer) close() {
	s.mu.Lock()
	s.mu.closed = true
	s.mu.Unlock()
	s.nudge()
	<-s.done
}

// inParallel calls f for 0 to n-1, syncWorkers at a time, and waits.
func inParallel(n int, f func(i int)) {
	var next atomic.Int64
	var wg sync.WaitGroup

	for range min(n, syncWorkers) {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				f(i)
			}
		})
	}
	wg.Wait()
}

func (s *syncer) round(dirty []*Log) {
	if len(dirty) == 0 {
		return
	}
	start := time.Now()

	// A sync makes durable what was written before it began. So the ends are noted first. Whatever is
	// appended from here on queues its log again.
	s.small, s.large = s.small[:0], s.large[:0]
	for _, l := range dirty {
		l.sync.queued.Store(false)
		switch sample := l.sample(); {
		case l.closed.Load() && sample.active.dir != l.path: // it has moved, and shows another Dir's segments
		case s.d.journal.takes(&sample):
			s.small = append(s.small, sample)
		default:
			s.large = append(s.large, sample)
		}
	}

	if len(s.small) > 0 && s.d.Failure() == nil {
		n := s.d.journal.commit(s.small)
		s.publish(s.small[:n])
		s.large = append(s.large, s.small[n:]...)
	}
	s.syncFiles(s.large)
	clear(s.small)
	clear(s.large)

	// Only files that are durable may be closed, so there may be some now.
	s.d.files.trim()
	s.d.metrics.syncSeconds.Observe(time.Since(start).Seconds())
	s.d.metrics.syncLogs.Observe(float64(len(dirty)))
}

// syncFiles makes samples durable in their own files.
func (s *syncer) syncFiles(samples []syncSample) {
	if len(samples) == 0 {
		return
	}
	for i := range samples {
		samples[i].active.syncs.Add(1)
	}

	start := time.Now()
	whole := s.d.durability == Fsync && s.cost.wholeIsQuicker(len(samples))
	switch {
	case whole:
		s.commitAll(samples)
	case len(samples) == 1:
		s.commit(samples)
	default:
		inParallel(len(samples), func(i int) { s.commit(samples[i : i+1]) })
	}
	s.cost.learn(whole, len(samples), time.Since(start))
}

// commit makes the one log of one durable, and publishes it.
func (s *syncer) commit(one []syncSample) {
	if s.d.Failure() != nil {
		return // never again: pages of a failed fsync may count as clean
	}

	err := one[0].persist()
	switch {
	case errors.Is(err, errDropped):
		// The log was truncated or removed meanwhile, which queued it again if anything is left.
	case err != nil:
		s.d.fail(err)
	default:
		s.publish(one)
	}
}

// commitAll makes all of the logs durable with one system call.
func (s *syncer) commitAll(samples []syncSample) {
	if s.d.Failure() != nil {
		return
	}

	// The call covers new names in the directory, too. One that is made from here on sets this
	// again.
	s.d.newNames.Store(false)
	if err := s.d.lockFile.SyncAll(); err != nil {
		s.d.fail(storageError("syncing "+s.d.path, err))
		return
	}

	for i := range samples {
		sample := &samples[i]
		for _, rolled := range sample.rolled {
			raise(&rolled.journal.synced, rolled.bytes())
		}
		raise(&sample.active.journal.synced, int64(sample.size))
		sample.rest()
	}
	s.publish(samples)
}

// publish tells the owners of samples that these are durable.
func (s *syncer) publish(samples []syncSample) {
	all := func() {
		for i := range samples {
			s.conclude(&samples[i])
		}
	}
	if around := s.around.Load(); around != nil {
		(*around)(all)
	} else {
		all()
	}
}

// conclude publishes what became durable of one log.
func (s *syncer) conclude(sample *syncSample) {
	l := sample.log
	sample.active.journal.covered = sample.size

	// With durability async, append has published the end already, but nobody was told.
	grew := l.setDurable(sample.end, sample.generation) || s.d.durability == Async
	if grew && l.onDurable != nil {
		l.onDurable(l.Durable())
	}
}

func (s *syncer) tellFailure() {
	err := s.d.Failure()
	if err == nil || s.told {
		return
	}
	s.told = true
	s.d.logger.Error("log directory failed", "dir", s.d.path, "error", err,
		"hint", "its partitions take no more writes; look at the disk, then restart the broker")
	if s.d.failed != nil {
		s.d.failed(err)
	}
}

// syncSample is what a log has at one moment: whatever has to be made durable before end may be
// published.
type syncSample struct {
	log        *Log
	end        int64
	size       Position // of active at end
	generation int
	rolled     []*segment
	active     *segment
	newNames   bool
}

// rest lets the files of sealed segments be closed: they are open while somebody reads them.
func (s *syncSample) rest() {
	for _, rolled := range s.rolled {
		rolled.rest()
	}
}

// sample takes what the log has to make durable. Only the syncer calls it, and the goroutine that
// opens or closes the log.
func (l *Log) sample() (s syncSample) {
	l.sync.mu.Lock()
	s.generation = l.sync.mu.generation
	l.sync.mu.Unlock()

	s.active = l.view.Load().active()
	s.log = l
	s.end, s.size = s.active.published() // first: a segment that is rolled after this is in rolled below

	l.sync.mu.Lock()
	defer l.sync.mu.Unlock()
	s.rolled = l.sync.mu.rolled
	s.newNames = l.sync.mu.newNames
	l.sync.mu.rolled = nil
	l.sync.mu.newNames = false
	return s
}

// unsettled reports whether the log has anything to make durable.
func (l *Log) unsettled() bool {
	l.sync.mu.Lock()
	defer l.sync.mu.Unlock()
	return l.dir.durability == Async || l.sync.mu.durable < l.End() || l.sync.mu.newNames || len(l.sync.mu.rolled) > 0
}

// persist syncs the files of s.
func (s *syncSample) persist() error {
	l := s.log
	if l.dir.durability == Async {
		s.rest()
		return nil
	}

	// After a crash, bytes are of no use if the file that has them has no name.
	if s.newNames {
		if err := l.dir.syncNames(l); err != nil {
			return err
		}
	}

	// The published end lies in the active segment, so all segments before it come first.
	for _, rolled := range s.rolled {
		if err := rolled.sync(); err != nil && !errors.Is(err, errDropped) {
			return err
		}
	}
	s.rest()
	return s.active.sync()
}

// sync makes the bytes of the .log durable. The syncer and the keeper may both do so, with one
// file: the kernel tells only one of them of a failed write.
func (s *segment) sync() error {
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer s.release()

	size := s.bytes()
	if err = s.guardSync(file.Sync); err == nil {
		raise(&s.journal.synced, size)
	}
	return err
}

// guardSync calls sync unless one has failed before, and remembers its failure.
func (s *segment) guardSync(sync func() error) error {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	if s.syncing.failure != nil {
		return s.syncing.failure
	}
	if err := sync(); err != nil {
		s.syncing.failure = storageError("syncing "+s.path(logSuffix), err)
	}
	return s.syncing.failure
}

// syncCost learns which way of syncing is quicker. What others have written to the same file system
// makes syncing all of it slow.
type syncCost struct {
	each, whole float64 // seconds per log in parallel, and for all: moving averages, 0 for unknown
	from        int     // dirty logs from which it may be quicker, 0: never (the kernel would not tell of errors)
}

// wholeIsQuicker decides for n dirty logs.
func (c *syncCost) wholeIsQuicker(n int) bool {
	return c.from > 0 && n >= c.from && c.whole < c.each*float64(n)
}

// learn takes in a round. The way not taken slowly looks better, so that it gets another chance.
func (c *syncCost) learn(whole bool, n int, took time.Duration) {
	const weight, hope = 0.1, 0.99
	average := func(old, now float64) float64 {
		if old == 0 {
			return now
		}
		return old + weight*(now-old)
	}

	// A round of one log says little about many in parallel, and counts only while nothing else is
	// known.
	switch {
	case whole:
		c.whole = average(c.whole, took.Seconds())
	case n > 1:
		c.each = average(c.each, took.Seconds()/float64(n))
	case c.each == 0:
		c.each = took.Seconds()
	}

	if !whole && n >= wholeFrom {
		c.whole *= hope
	}
}
