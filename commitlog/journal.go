package commitlog

import (
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"varve/commitlog/internal/journal"
	"varve/internal/base/diskspace"
	"varve/internal/base/vfs"
)

// See docs/internals/design/0001-group-commit.md for the reasons behind these.
const (
	// maxJournaled is how many new bytes of one log a round copies. For more, a sync of its own is cheaper.
	maxJournaled = 64 << 10
	// maxFrame bounds the bytes of all logs that a round copies.
	maxFrame = 8 << 20
	// journalBytes is the size of a journal file at which a checkpoint begins. A small volume gives it
	// one part in journalShare.
	journalBytes, journalShare = 64 << 20, 256
)

var journalNames = [2]string{"varve-journal-0", "varve-journal-1"}

// journaler makes small appends to many logs durable by one sync: it copies them into the journal, from
// which a start after a crash writes them into the segments again. A checkpoint syncs the segments
// that one of the two files has bytes of, while the other file takes new frames.
type journaler struct {
	d       *Dir
	enabled atomic.Bool
	limit   int64 // journalBytes for this volume; guarded by mu
	wake    chan struct{}
	stop    chan struct{}
	hurry   chan struct{} // somebody waits for checkpointing
	grown   chan *segment // to be written back
	running sync.WaitGroup

	checkpointing sync.Mutex // held during a checkpoint; before mu
	volume        *vfs.File  // for the syncfs of checkpoints: the kernel reports a failure once per descriptor

	// mu is held while a frame is written and synced. No append takes it.
	mu struct {
		sync.Mutex
		current, spare *journal.File // nil until the first frame; spare belongs to checkpointing
		segments       []*segment    // that current has bytes of
		retired        uint64        // no file up to this sequence number counts any more
		retryAt        time.Time     // after the journal could not be made
		frame          journal.Frame
		scratch        []byte
	}
}

// journaled is what a segment knows of its durability.
type journaled struct {
	covered Position     // the file or the journal has all before it on the disk; the syncer's own
	synced  atomic.Int64 // the file has so many bytes on the disk
	written atomic.Int64 // so many bytes were sent to the disk
	evicted atomic.Bool  // the file was closed before its sync, so only syncfs is sure to report a failure

	// Guarded by journaler.mu.
	sequence uint64 // of the last journal file with its bytes
	revoked  bool   // it gets no more entries
}

// EnableJournal has small appends made durable through a journal from now on. Versions without one
// refuse the directory until it has been closed properly. It does nothing with durability async, or
// on a kernel whose syncfs reports no failures.
func (d *Dir) EnableJournal() {
	if !d.journal.enabled.Load() && d.durability == Fsync && vfs.SyncAllReports() {
		d.journal.enabled.Store(true)
	}
}

func newJournaler(d *Dir) *journaler {
	return &journaler{d: d, limit: journalBytes, wake: make(chan struct{}, 1), stop: make(chan struct{}),
		hurry: make(chan struct{}, 1), grown: make(chan *segment, writeBackQueue)}
}

// takes reports whether the journal can make s durable. It cannot bring back a file's name.
func (j *journaler) takes(s *syncSample) bool {
	return j.enabled.Load() && !s.newNames && len(s.rolled) == 0 && !s.log.unnamed &&
		s.size.Sub(s.active.journal.covered) <= maxJournaled
}

// commit makes the first n of samples durable, which it may reorder. The others need syncs of their own.
func (j *journaler) commit(samples []syncSample) (n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.openLocked() || j.mu.current.Used() > j.limit*3/2 {
		return 0
	}

	j.mu.frame.Reset()
	for i := range samples {
		if j.mu.frame.Len() < maxFrame && j.addLocked(&samples[i]) {
			samples[n], samples[i] = samples[i], samples[n]
			n++
		}
	}
	if j.mu.frame.Len() > 0 && !j.appendLocked() {
		return 0
	}
	return n
}

// addLocked copies what is new in a sample into the frame.
func (j *journaler) addLocked(sample *syncSample) (ok bool) {
	s := sample.active
	from := s.journal.covered
	if s.journal.revoked || from == sample.size {
		return !s.journal.revoked
	}

	size := int(sample.size.Sub(from))
	j.mu.scratch = slices.Grow(j.mu.scratch[:0], size)[:size]
	if s.readNewest(j.mu.scratch, from) != nil {
		return false
	}
	j.mu.frame.Add(journal.Entry{Segment: s.journalKey(), Position: uint32(from), Data: j.mu.scratch})
	j.noteGrowth(s, from, sample.size)

	if sequence := j.mu.current.Sequence(); s.journal.sequence != sequence {
		s.journal.sequence = sequence
		j.mu.segments = append(j.mu.segments, s)
	}
	return true
}

// appendLocked makes the frame durable. It returns false if the disk is full, or the directory has failed.
func (j *journaler) appendLocked() (ok bool) {
	if j.d.Failure() != nil {
		return false
	}
	if err := j.mu.current.Append(&j.mu.frame); err != nil {
		if errors.Is(err, journal.ErrSync) || !noSpace(err) {
			j.d.fail(storageError("writing the journal of "+j.d.path, err))
		}
		return false
	}

	j.d.metrics.journaled.Add(float64(j.mu.frame.Len()))
	if j.mu.current.Used() >= j.limit {
		select {
		case j.wake <- struct{}{}:
		default:
		}
	}
	return true
}

// openLocked makes the files unless they are there. Without them, logs get syncs of their own.
func (j *journaler) openLocked() (ok bool) {
	if j.mu.current != nil || time.Now().Before(j.mu.retryAt) {
		return j.mu.current != nil
	}

	d := j.d
	if total, _ := diskspace.Space(d.path); total > 0 {
		j.limit = min(j.limit, total/journalShare)
	}
	err := d.markJournal(true)
	if err == nil && j.volume == nil {
		// What others have written may make a syncfs slow. That must not count as a disk that hangs.
		j.volume, err = d.fs.Another().Open(filepath.Join(d.path, propertiesName))
	}
	if err == nil && j.mu.spare == nil {
		j.mu.spare, err = journal.Create(d.fs, filepath.Join(d.path, journalNames[1]), 2)
	}
	if err == nil {
		j.mu.current, err = journal.Create(d.fs, filepath.Join(d.path, journalNames[0]), 1)
	}
	if err != nil {
		j.mu.retryAt = time.Now().Add(checkpointInterval)
		d.logger.Warn("the journal is not made yet, will be tried again", "dir", d.path, "error", err)
		return false
	}

	if err = d.syncParent(); err != nil {
		d.fail(err)
	}
	return err == nil
}

// revoke makes sure that no start writes into the file of s. That comes before the file is cut, or
// loses its name. After an error the directory has failed, and the file must stay as it is.
func (j *journaler) revoke(s *segment) error {
	j.mu.Lock()
	s.journal.revoked = true
	live := s.journal.sequence > j.mu.retired
	j.mu.Unlock()
	if !live {
		return nil
	}

	// Until now the journal may have had the only durable copy.
	if j.syncSegment(s) && j.appendRevocation(s) {
		return nil
	}
	return j.checkpoint(true)
}

func (j *journaler) appendRevocation(s *segment) (ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.frame.Reset()
	j.mu.frame.Add(journal.Entry{Segment: s.journalKey()})
	if ok = j.appendLocked(); ok {
		s.journal.sequence = 0
	}
	return ok
}

func (s *segment) journalKey() journal.Segment {
	return journal.Segment{Log: filepath.Base(s.dir), Base: s.base}
}

// readNewest fills p with the published bytes from pos on, from memory as far as the tail has them.
func (s *segment) readNewest(p []byte, pos Position) error {
	for c := s.tail.acquire(pos); c != nil; c = s.tail.acquire(pos) {
		n := copy(p, c.buf[pos-c.base:c.end()-c.base])
		c.release()
		if p, pos = p[n:], pos.Add(int64(n)); len(p) == 0 {
			return nil
		}
	}

	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer s.release()
	_, err = file.ReadAt(p, int64(pos))
	return err
}
