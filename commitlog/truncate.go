package commitlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"
)

// TruncateTo (W) removes every offset >= offset. A batch that holds offset goes as a whole, so the
// log may end earlier. If recovery found damage below offset in the segment that is cut, it is cut
// at the damage, because a follower that truncates copies what follows. It is durable on return.
func (l *Log) TruncateTo(offset int64) error {
	if err := l.writable(); err != nil {
		return err
	}

	// There are no records to cut. But a leader epoch without records may begin at the log end,
	// and the new leader may not know it.
	if offset >= l.End() {
		l.epochs.truncateFromEnd(max(offset, l.End()))
		return nil
	}

	l.structure.Lock()
	defer l.structure.Unlock()
	thinned := l.Thinned()
	v := l.view.Load()

	// Below thinned, records have gone in favour of some above offset: all of it is to be copied
	// again.
	if start := l.storedStart(v); offset < v.base() || offset < thinned && start < thinned {
		offset = min(offset, start)
		epochs := l.epochs.below(offset)
		if err := l.holdRoom(epochs, nil); err != nil {
			return err // nothing has changed, and it is tried again
		}
		err := l.restartAt(offset, epochs, nil)
		l.failUnlessWhole(err)
		return err
	}

	return l.cutAt(v, offset)
}

// lowerCompacted notes that compaction has not seen what the log will have at or above end. It is
// durable on return: if a crash made the log forget that, a deleted key could come back.
func (l *Log) lowerCompacted(end int64) error {
	l.compacted.Store(min(l.compacted.Load(), end))
	l.thinned.Store(min(l.thinned.Load(), end))
	l.purged.Store(min(l.purged.Load(), end))
	return l.dir.lowerCompacted(l.name, end)
}

// cutAt removes every offset >= offset from the segments of v. The steps are in an order in which a
// crash leaves a log that recovery takes for a truncated one, not for one that lost something.
// REQUIRES: the writer, and structure.
func (l *Log) cutAt(v *view, offset int64) (err error) {
	at, lacking := l.Lacking()
	otherHistory := !lacking || offset < at // than that in which the log had more
	keep := v.find(offset - 1)              // the last segment that holds something below offset
	if lost, damaged := v.segments[keep].truncatable(offset); damaged {
		offset = lost.from
	}
	if err := l.finishSeals(v.segments[:keep+1]); err != nil {
		return err // the disk may be full: nothing has changed, and it is tried again
	}
	s, err := l.remainder(v.segments[keep], offset)
	if err != nil {
		return err // nothing has changed here either
	}

	// The producer state cannot be taken back batch by batch, so it is read anew.
	next := v.with(append(v.segments[:keep:keep], s)...)
	end := s.end()
	state, err := l.producersIn(next, end, time.Now())
	if err != nil {
		return err
	}
	if err := l.lowerCompacted(end); err != nil {
		return err
	}
	defer func() { l.failUnlessWhole(err) }()
	if otherHistory {
		l.had.Store(0)
	}

	// The durable end falls before any file changes. A sync that is under way must not publish
	// what is about to go.
	l.cutDurable(offset, false)
	for i := len(v.segments) - 1; i > keep; i-- {
		if err := l.dropSegment(v.segments[i]); err != nil {
			return err
		}
	}
	// The snapshot at the base stays: nothing else says what was before it.
	if err := l.removeSnapshots(func(at int64) bool { return at >= offset && at > v.base() }); err != nil {
		return err
	}
	if err := l.unseal(v.segments[keep]); err != nil {
		return err
	}
	if keep+1 < len(v.segments) {
		// If a crash brought a dropped segment back behind the one that is cut, the truncation
		// would look like a loss.
		if err := l.syncDir(); err != nil {
			return err
		}
	}

	if err := l.cutSegment(v.segments[keep], s); err != nil {
		return err
	}
	l.view.Store(next)
	l.cutDurable(end, false)
	l.epochs.truncateFromEnd(end)
	l.producers.replace(state)
	l.firstUnstable.Store(l.producers.firstOpen())
	l.dir.syncer.enqueue(l)
	return nil
}

// failUnlessWhole fails the directory if a truncation that has begun to change files ends with an
// error. Nobody would try the rest again: a follower does not fetch while its log has more than the
// disk, and so does not hear that there is something to cut.
func (l *Log) failUnlessWhole(err error) {
	if err != nil {
		l.dir.fail(err)
	}
}

// unseal removes the index files of a segment that is about to be cut, for good and together with
// the segments that were dropped: an .index says that its .log is complete.
func (l *Log) unseal(s *segment) error {
	if !l.dir.fs.Exists(s.path(indexSuffix)) && !l.dir.fs.Exists(s.path(timeSuffix)) { // as of any that was not sealed
		return nil
	}
	for _, suffix := range []string{indexSuffix, timeSuffix} {
		if err := l.dir.fs.Remove(s.path(suffix)); err != nil {
			return storageError("truncating", err)
		}
	}
	if err := l.dir.fs.SyncDir(l.path); err != nil {
		l.dir.fail(storageError("syncing a directory", err))
		return l.dir.Failure()
	}
	return nil
}

// finishSeals has the files of sealed segments written, so that snapshots can be read.
func (l *Log) finishSeals(segments []*segment) error {
	for _, s := range segments {
		s.sealing.Lock()
		sealed := s.sealing.snapshot != nil
		s.sealing.Unlock()
		if sealed {
			if err := l.finishSeal(s); err != nil {
				return err
			}
		}
	}
	return nil
}

// remainder returns what is left of a segment that is cut before the batch that holds offset: an
// object as the writer needs it. It only reads.
func (l *Log) remainder(old *segment, offset int64) (*segment, error) {
	end := offset
	pos := Position(0)
	if lost, damaged := old.truncatable(offset); damaged { // its headers may lead anywhere
		end = lost.from
		pos = lost.pos
	} else {
		at, found, err := old.locate(offset, old.size())
		if err != nil {
			return nil, err
		}
		pos = at.pos
		if found {
			end = min(offset, at.base)
		}
	}

	s := newSegment(l.dir.fs, l.path, old.base)
	if err := l.reindex(s, pos, end); err != nil {
		return nil, err
	}
	s.publish(max(end, s.base), pos)
	return s, l.hold(s, time.Now())
}

// cutSegment cuts the files of old to what s has of them, which takes their place. It needs no
// space on the disk.
func (l *Log) cutSegment(old, s *segment) error {
	if err := l.dir.journal.revoke(old); err != nil {
		return err
	}
	file, err := old.acquire()
	if err != nil {
		return err
	}
	// Without the sync a crash could bring the old records back, under the leader epochs of new
	// ones.
	if err = file.Truncate(s.bytes()); err == nil {
		err = file.Sync()
	}
	old.release()
	if err != nil {
		return storageError("truncating", err)
	}
	old.retire()
	return s.trimTxnIndex()
}

// dropSegment takes a segment's files away.
func (l *Log) dropSegment(s *segment) error {
	if err := s.drop(l.dir.journal); err != nil {
		l.dir.fail(err)
		return err
	}
	l.removeDeleted(s)
	return nil
}

// removeDeleted has the renamed files removed.
func (l *Log) removeDeleted(s *segment) {
	for _, suffix := range []string{logSuffix, indexSuffix, timeSuffix, txnSuffix} {
		l.dir.keeper.remove(s.path(suffix+deletedSuffix), time.Time{})
	}
}

// Reset (W) throws all local data away and starts an empty log at offset, with the producer state
// and leader epochs that a bundle carried. It is durable on return.
func (l *Log) Reset(offset int64, epochs []EpochEntry, producerSnapshot []byte) error {
	if err := l.reset(offset, epochs, producerSnapshot); err != nil {
		return err
	}
	return l.Complete()
}

func (l *Log) reset(offset int64, epochs []EpochEntry, producerSnapshot []byte) error {
	if err := l.writable(); err != nil {
		return err
	}
	if offset < 0 {
		return fmt.Errorf("%s: reset to offset %d", l.name, offset)
	}
	l.structure.Lock()
	defer l.structure.Unlock()
	if err := l.holdRoom(epochs, producerSnapshot); err != nil {
		return err
	}
	return l.restartAt(offset, epochs, producerSnapshot)
}

// restartAt drops all segments and begins an empty one at offset. After an error for want of space
// the caller may try again; another one fails the directory. REQUIRES: the writer, structure, and
// holdRoom.
func (l *Log) restartAt(offset int64, epochs []EpochEntry, snapshot []byte) (err error) {
	// A damaged snapshot is refused while the old log is still there.
	state := &producers{}
	if len(snapshot) > 0 {
		if state, err = decodeProducers(snapshot, time.Now(), l.cfg.Load().ProducerIDExpiration); err != nil {
			return errors.Join(&CorruptionError{l.path, -1, offset, "producer snapshot: " + err.Error()}, l.freeRoom())
		}
	}
	defer func() {
		if !noSpace(err) {
			l.failUnlessWhole(err)
		}
	}()

	l.cutDurable(offset, true)
	v := l.view.Load()
	for i := len(v.segments) - 1; i >= 0; i-- {
		if err := l.dropSegment(v.segments[i]); err != nil {
			return err
		}
	}
	if err := l.removeSnapshots(func(int64) bool { return true }); err != nil {
		return err
	}
	if err := l.syncDir(); err != nil { // no old segment may come back beside the new one
		return err
	}
	if err := l.freeRoom(); err != nil {
		return err
	}

	if len(snapshot) > 0 {
		if err := l.dir.fs.WriteFile(segmentPath(l.path, offset, snapshotSuffix), snapshot, false); err != nil {
			return storageError("writing a producer snapshot", err)
		}
	}
	s, err := l.createSegment(offset, time.Now())
	if err != nil {
		return err
	}

	l.had.Store(0)
	l.epochs.set(epochs) // not before: a caller that tries again decides by what the log was
	l.producers.replace(state)
	l.firstUnstable.Store(l.producers.firstOpen())
	l.logStart.Store(min(l.logStart.Load(), offset))
	l.view.Store(v.with(s))
	l.cutDurable(offset, true)

	// Not before: another try has to know what was compacted. The log must not take records if the
	// disk does not know.
	if err := l.lowerCompacted(offset); err != nil {
		l.dir.fail(err)
		return err
	}

	if err := l.persistEpochs(); err != nil {
		return storageError("resetting", err)
	}
	if err := l.syncDir(); err != nil {
		return err
	}
	l.dir.syncer.enqueue(l)
	return nil
}

// holdRoom takes as much of the disk as the small files need with which a log begins, until
// freeRoom. So nobody else can take it while the old segments go. It returns an error if there is
// not enough.
func (l *Log) holdRoom(epochs []EpochEntry, snapshot []byte) error {
	const files, block = 5, 4096
	bytes := len(snapshot) + len(encodeEpochs(epochs)) + l.dir.compactedBytes()
	file, err := l.dir.fs.Create(l.roomPath())
	if err == nil {
		_, err = file.WriteAt(make([]byte, bytes+files*block), 0)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return errors.Join(storageError("beginning a log anew", err), l.freeRoom())
	}
	return nil
}

// freeRoom gives back what holdRoom has taken.
func (l *Log) freeRoom() error {
	if err := l.dir.fs.Remove(l.roomPath()); err != nil {
		return storageError("beginning a log anew", err)
	}
	return nil
}

// roomPath names the file of holdRoom. After a crash the next start removes it.
func (l *Log) roomPath() string { return filepath.Join(l.path, "room.tmp") }

// syncDir makes the names of the log's files durable.
func (l *Log) syncDir() error {
	if err := l.dir.fs.SyncDir(l.path); err != nil {
		l.dir.fail(storageError("syncing a directory", err))
		return l.dir.Failure()
	}
	return nil
}

// DeleteBefore drops sealed segments that end at or below offset (local trimming and retention),
// and returns what went. It disturbs neither the writer nor readers: the files of a Slice stay
// until it is released.
func (l *Log) DeleteBefore(offset int64) (segments int, bytes int64, err error) {
	dropped, err := l.dropBefore(offset)

	// The keeper may be busy, and the caller counts on the space. The keeper reports what fails here.
	for _, s := range dropped {
		if l.dir.fs.Discard(s.path(logSuffix+deletedSuffix)) == nil {
			bytes += s.bytes()
		}
		l.removeDeleted(s)
	}
	return len(dropped), bytes, err
}

// dropBefore takes the segments of DeleteBefore out of the log. The caller removes their renamed files.
func (l *Log) dropBefore(offset int64) (dropped []*segment, err error) {
	l.structure.Lock()
	defer l.structure.Unlock()
	if err := l.writable(); err != nil {
		return nil, err
	}
	v := l.view.Load()
	n := 0
	for n+1 < len(v.segments) && v.segments[n+1].base <= offset {
		n++
	}
	if n == 0 {
		return nil, nil
	}

	// The snapshot of the last segment that goes is the producer state at the new start. On a full
	// disk without a reserve there may be no room for it: then fewer segments go, and make space.
	err = l.prepareStart(v.segments[n-1])
	for ; n > 1 && noSpace(err); n-- {
		err = l.prepareStart(v.segments[n-2])
	}
	if err != nil {
		return nil, err
	}

	l.change(func(v *view) *view { return v.with(v.segments[n:]...) }) // the writer may have rolled
	for i, s := range v.segments[:n] {
		if err := s.drop(l.dir.journal); err != nil {
			l.dir.fail(err)
			return v.segments[:i], err
		}
	}

	// The snapshot at the new start stays, because nothing else knows the producers before it.
	base := v.segments[n].base
	return v.segments[:n], l.removeSnapshots(func(at int64) bool { return at < base })
}

// SetLogStart (W) raises the log start offset (global, both tiers): the epoch cache forgets what
// lies below. It may lie above the log end.
func (l *Log) SetLogStart(offset int64) error {
	if offset <= l.logStart.Load() {
		return nil
	}
	l.logStart.Store(offset)
	l.epochs.truncateFromStart(offset)
	return l.writable()
}

// removeSnapshots removes the producer snapshots at offsets that f names.
func (l *Log) removeSnapshots(f func(at int64) bool) error {
	for _, at := range l.snapshots() {
		if f(at) {
			if err := l.dir.fs.Remove(segmentPath(l.path, at, snapshotSuffix)); err != nil {
				return storageError("removing a producer snapshot", err)
			}
		}
	}
	return nil
}

// snapshots lists the offsets of the producer snapshots on disk, ascending.
func (l *Log) snapshots() (offsets []int64) {
	entries, err := l.dir.fs.ReadDir(l.path)
	if err != nil {
		return nil
	}
	for _, e := range entries {
		if at, ok := baseOf(e.Name(), snapshotSuffix); ok {
			offsets = append(offsets, at)
		}
	}
	return offsets
}

// baseOf parses the offset in a file name such as 00000000000000000042.log.
func baseOf(name, suffix string) (int64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != 20 {
		return 0, false
	}
	n := int64(0)
	for _, c := range digits {
		if c < '0' || c > '9' || n > (1<<63-1-9)/10 {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return n, true
}

func (l *Log) epochsPath() string { return filepath.Join(l.path, epochCheckpointName) }
