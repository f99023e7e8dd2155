package commitlog

import (
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// checkpointInterval is how often the checkpoints of a Dir are written
	// (log.flush.offset.checkpoint.interval.ms).
	checkpointInterval = 60 * time.Second
	// keeperRetry is how long the keeper waits after the disk was full.
	keeperRetry = time.Second
)

// keeper is the goroutine of a Dir that does what nobody waits for: it writes the indexes and
// snapshots of sealed segments, removes deleted files, and writes the checkpoints from time to
// time.
type keeper struct {
	d    *Dir
	wake chan struct{}
	done chan struct{}
	mu   struct {
		sync.Mutex
		seals   []sealTask
		removes []removeTask
		closed  bool
	}
}

type sealTask struct {
	l *Log
	s *segment
}

type removeTask struct {
	path string
	due  time.Time
}

func newKeeper(d *Dir) *keeper {
	return &keeper{d: d, wake: make(chan struct{}, 1), done: make(chan struct{})}
}

// seal has the index files of a sealed segment written.
func (k *keeper) seal(l *Log, s *segment) {
	k.mu.Lock()
	k.mu.seals = append(k.mu.seals, sealTask{l, s})
	k.mu.Unlock()
	k.nudge()
}

// remove has a file or directory removed at due.
func (k *keeper) remove(path string, due time.Time) {
	k.mu.Lock()
	k.mu.removes = append(k.mu.removes, removeTask{path, due})
	k.mu.Unlock()
	k.nudge()
}

func (k *keeper) nudge() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

func (k *keeper) run() {
	defer close(k.done)
	checkpoint := time.NewTicker(checkpointInterval)
	defer checkpoint.Stop()
	retry := time.NewTimer(keeperRetry)
	defer retry.Stop()

	for {
		select {
		case <-k.wake:
		case <-retry.C:
		case <-checkpoint.C:
			if err := k.d.writeCheckpoints(); err != nil {
				k.d.logger.Warn("checkpoints are not written", "dir", k.d.path, "error", err)
			}
		}
		k.work(time.Now())
		k.mu.Lock()
		closed := k.mu.closed
		next := k.nextLocked(time.Now())
		k.mu.Unlock()
		if closed {
			return
		}
		retry.Reset(next)
	}
}

// nextLocked returns when there is something to do again if nobody asks.
func (k *keeper) nextLocked(now time.Time) time.Duration {
	next := time.Hour
	if len(k.mu.seals) > 0 {
		next = keeperRetry
	}
	for _, r := range k.mu.removes {
		next = min(next, max(r.due.Sub(now), 0))
	}
	return next
}

// work does what is due. What fails for want of space stays for later.
func (k *keeper) work(now time.Time) {
	k.mu.Lock()
	seals := k.mu.seals
	removes := k.mu.removes
	k.mu.seals = nil
	k.mu.removes = nil
	k.mu.Unlock()

	later := slices.DeleteFunc(removes, func(r removeTask) bool {
		if r.due.After(now) {
			return false
		}
		if err := k.d.fs.Discard(r.path); err != nil {
			k.d.logger.Warn("a deleted file is not removed", "path", r.path, "error", err)
		}
		return true
	})

	// While the disk is full, the index of a sealed segment stays in memory, where readers use it.
	var full []sealTask
	for _, t := range seals {
		err := t.l.finishSeal(t.s)
		if err != nil && noSpace(err) {
			full = append(full, t)
		} else if err != nil {
			k.d.fail(err)
		}
	}

	k.mu.Lock()
	k.mu.seals = append(full, k.mu.seals...)
	k.mu.removes = append(later, k.mu.removes...)
	k.mu.Unlock()
}

// close waits until all that is due is done.
func (k *keeper) close() {
	k.mu.Lock()
	k.mu.closed = true
	k.mu.Unlock()
	k.nudge()
	<-k.done
}

// finishSeal writes the index files and the producer snapshot of a sealed segment, once, and the
// leader epochs before. Its index then leaves memory.
func (l *Log) finishSeal(s *segment) error {
	s.sealing.Lock()
	defer s.sealing.Unlock()
	if s.sealing.done || s.sealing.dropped || l.dir.Failure() != nil {
		return nil
	}
	x := s.mem.Load()
	if x == nil {
		return nil // it was never in memory: the files are from before
	}

	// An .index says that its .log is complete, so the .log is made durable first. A sync that
	// failed is not tried again, whatever the reason.
	if err := s.sync(); errors.Is(err, errDropped) {
		return nil // the segment is on its way out
	} else if err != nil {
		l.dir.fail(err)
		return err
	}
	if err := l.persistEpochs(); err != nil {
		return err
	}

	if err := s.writeIndexes(x); err != nil {
		return err
	}
	if s.sealing.snapshot != nil {
		path := segmentPath(l.path, s.sealing.end, snapshotSuffix)
		if err := l.dir.fs.WriteFile(path, s.sealing.snapshot, false); err != nil {
			return storageError("writing a producer snapshot", err)
		}
	}
	if err := l.dir.fs.SyncDir(l.path); err != nil {
		return storageError("syncing a directory", err)
	}

	s.sealing.done = true
	s.sealing.snapshot = nil

	// A damaged segment has no index files, so its index stays in memory.
	if len(s.lacks()) == 0 {
		s.mem.Store(nil)
	}
	return nil
}

// writeIndexes writes .index and .timeindex and makes .txnindex durable. A segment that recovery
// found damaged gets none, and keeps its index in memory: the next start scans it again then, and
// finds the damage again.
func (s *segment) writeIndexes(x *index) error {
	offsets, times := x.bytes()
	for suffix, b := range map[string][]byte{indexSuffix: offsets, timeSuffix: times} {
		var err error
		if len(s.lacks()) > 0 {
			err = s.fs.Remove(s.path(suffix))
		} else {
			err = s.fs.WriteFile(s.path(suffix), b, false)
		}
		if err != nil {
			return storageError("writing an index", err)
		}
	}
	return s.trimTxnIndex()
}

// sealedOnDisk reports whether the files of a sealed segment are on disk.
func (s *segment) sealedOnDisk() bool {
	s.sealing.Lock()
	defer s.sealing.Unlock()
	return s.sealing.done
}

// sweep has all files with one of these suffixes removed.
func (d *Dir) sweep(entries []os.DirEntry, parent string, suffixes ...string) error {
	for _, e := range entries {
		for _, suffix := range suffixes {
			if strings.HasSuffix(e.Name(), suffix) {
				if err := d.fs.RemoveAll(parent + string(os.PathSeparator) + e.Name()); err != nil {
					return storageError("removing leftovers", err)
				}
			}
		}
	}
	return nil
}
