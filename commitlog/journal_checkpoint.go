package commitlog

import (
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// checkpointWorkers is how many segments a checkpoint syncs at a time. With more, or with one syncfs, the
// journal's own syncs would queue behind them.
const checkpointWorkers = 4

// maxCheckpointPause is the longest time between two syncs of a periodic checkpoint.
const maxCheckpointPause = 10 * time.Millisecond

// ClearJournal removes every record that was durable before the call from the journal's files. It is
// for erasures. After an error the directory has failed.
func (d *Dir) ClearJournal() error {
	j := d.journal
	j.lockCheckpoints()
	defer j.checkpointing.Unlock()
	for range journalNames {
		if err := j.checkpointLocked(false, 0); err != nil {
			return err
		}
	}
	return nil
}

// run makes a checkpoint when a file is full, and from time to time, so that an idle journal shrinks.
func (j *journaler) run() {
	timer := time.NewTimer(checkpointInterval)
	defer timer.Stop()
	for began := time.Now(); ; {
		select {
		case <-j.stop:
			return
		case <-j.wake:
		case <-timer.C:
		}
		filledIn := time.Since(began)
		began = time.Now()
		j.checkpointing.Lock()
		_ = j.checkpointLocked(true, filledIn/2) // the syncer reports a failed directory
		j.checkpointing.Unlock()
		timer.Reset(checkpointInterval)
	}
}

// checkpoint syncs the segments that the journal has bytes of, and drops these entries. reuse is that
// of journal.File.Reset. After an error the directory has failed.
func (j *journaler) checkpoint(reuse bool) error {
	j.lockCheckpoints()
	defer j.checkpointing.Unlock()
	return j.checkpointLocked(reuse, 0)
}

// lockCheckpoints ends the pauses of a periodic checkpoint, and locks j.checkpointing.
func (j *journaler) lockCheckpoints() {
	select {
	case j.hurry <- struct{}{}:
	default:
	}
	j.checkpointing.Lock()
}

// pauseUntil returns false early if the checkpoint has to end: somebody waits, or the other file is full.
func (j *journaler) pauseUntil(t time.Time) bool {
	select {
	case <-time.After(time.Until(t)):
		return len(j.wake) == 0
	case <-j.hurry:
	case <-j.stop:
	}
	return false
}

// checkpointLocked spreads its syncs over up to span.
func (j *journaler) checkpointLocked(reuse bool, span time.Duration) error {
	j.mu.Lock()
	old, segments := j.mu.current, j.mu.segments
	if old == nil || j.d.Failure() != nil {
		j.mu.Unlock()
		return j.d.Failure()
	}
	j.mu.current, j.mu.spare, j.mu.segments = j.mu.spare, old, nil
	select {
	case <-j.wake: // it was about the old file
	default:
	}
	j.mu.Unlock()

	sequence := old.Sequence()
	err := j.syncSegments(segments, span)
	if err == nil {
		err = old.Reset(sequence+uint64(len(journalNames)), reuse)
	}
	if err != nil {
		j.d.fail(storageError("making a checkpoint of the journal of "+j.d.path, err))
		return j.d.Failure()
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.retired = sequence
	return nil
}

func (j *journaler) syncSegments(segments []*segment, span time.Duration) error {
	var unproven atomic.Bool
	var syncs errgroup.Group
	syncs.SetLimit(checkpointWorkers)
	began, paced := time.Now(), span > 0
	for i, s := range segments {
		pause := min(span/time.Duration(len(segments)), maxCheckpointPause)
		paced = paced && j.pauseUntil(began.Add(time.Duration(i)*pause))
		syncs.Go(func() error {
			err := s.writeBack(s.bytes())
			if err == nil && !j.syncSegment(s) {
				unproven.Store(true)
			}
			return err
		})
	}
	if err := syncs.Wait(); err != nil {
		return err
	}

	if unproven.Load() {
		if err := j.volume.SyncAll(); err != nil {
			return err
		}
	}
	return j.d.Failure()
}

// syncSegment syncs the file of s if need be. It returns false if that does not prove it durable.
func (j *journaler) syncSegment(s *segment) (ok bool) {
	if s.unsynced() && !s.journal.evicted.Load() && j.d.Failure() == nil {
		// A segment that is dropped was revoked before.
		if err := s.sync(); err != nil && !errors.Is(err, errDropped) {
			j.d.fail(err)
		}
	}
	return !s.journal.evicted.Load() && j.d.Failure() == nil
}

func (s *segment) unsynced() bool { return s.journal.synced.Load() < s.bytes() }

// close empties the journal and removes it, unless the directory has failed. The syncer has stopped.
func (j *journaler) close() error {
	close(j.stop)
	j.running.Wait()

	j.lockCheckpoints()
	defer j.checkpointing.Unlock()
	err := j.checkpointLocked(false, 0)

	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.current != nil {
		_ = j.mu.current.Close() // synced
		j.mu.current = nil
	}
	if j.mu.spare != nil {
		_ = j.mu.spare.Close()
	}
	if j.volume != nil {
		_ = j.volume.Close()
	}

	if err == nil {
		err = j.d.removeJournal(journalNames[:])
	}
	if err == nil {
		err = j.d.markJournal(false)
	}
	return err
}
