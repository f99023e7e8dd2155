package commitlog

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"time"

	"varve/commitlog/record"
)

// load opens what lies in the partition's directory: after a clean shutdown as it is, else by
// recovery, as doc.go tells it.
func (l *Log) load(fresh bool, now time.Time) error {
	if !fresh {
		if err := l.recallOffsets(); err != nil {
			return err
		}
		l.dir.mu.Lock()
		start := l.dir.logStarts[l.name]
		compacted := l.dir.compacted[l.name]
		thinned := max(l.dir.thinned[l.name], compacted) // an older version writes the latter only
		l.dir.mu.Unlock()
		l.logStart.Store(start)
		l.compacted.Store(compacted)
		l.thin(thinned)
	}

	known := l.loadEpochs()
	bases, err := l.tidy()
	if err != nil {
		return err
	}
	segments := make([]*segment, 0, len(bases)+1)
	for _, base := range bases {
		segments = append(segments, newSegment(l.dir.fs, l.path, base))
	}

	// Without the checkpoint of leader epochs, recovery has to find them in all segments.
	state, segments, changed, err := l.loadSegments(segments, !known)
	if err != nil {
		return err
	}

	// A log that ends below its log start has nothing that anybody may read.
	end := int64(-1)
	if n := len(segments); n > 0 {
		end = segments[n-1].end()
	}
	if end < l.logStart.Load() || len(segments) == 0 {
		return l.startAfresh(segments, now)
	}

	l.view.Store(&view{segments: segments})
	if err := l.pruneSnapshots(end); err != nil {
		return err
	}
	if state == nil {
		if state, err = l.producersAt(end, now); err != nil {
			return err
		}
	}

	l.producers.replace(state)
	l.firstUnstable.Store(l.producers.firstOpen())
	l.epochs.truncateFromEnd(end)
	l.epochs.truncateFromStart(l.logStart.Load())
	if err := l.hold(segments[len(segments)-1], now); err != nil {
		return err
	}

	for _, s := range segments[:len(segments)-1] {
		if s.mem.Load() != nil { // its index could not be written: the disk was full
			l.dir.keeper.seal(l, s)
		}
	}
	return l.loaded(end, changed || l.unclosed || !l.complete() && !l.dir.flushed)
}

// complete reports whether the log was closed properly before it was opened.
func (l *Log) complete() bool { return l.whole || l.dir.clean.Load() && !l.unclosed }

// loaded publishes the end. With persist the files may not be durable yet: the syncer makes them
// so, with those of other logs, and publishes that.
func (l *Log) loaded(end int64, persist bool) error {
	if err := l.lowerCompacted(end); err != nil {
		return err
	}
	l.noteLack(end)
	if !persist {
		l.cutDurable(end, true)
		return nil
	}

	// Only what lies below the recovery point is known to be on the disk.
	durable := min(max(l.checkpointed(), l.view.Load().base()), end)
	if l.dir.durability == Async {
		durable = end
	}

	l.newNames()
	l.cutDurable(durable, true)
	l.dir.syncer.enqueue(l)
	return nil
}

// startAfresh begins an empty log at the log start: there is nothing, or nothing that counts any
// more.
func (l *Log) startAfresh(old []*segment, now time.Time) error {
	for _, s := range old {
		if err := l.removeFiles(s); err != nil {
			return err
		}
	}
	if err := l.removeSnapshots(func(int64) bool { return true }); err != nil {
		return err
	}

	start := l.logStart.Load()
	l.epochs.truncateFromEnd(start)
	s, err := l.createSegment(start, now)
	if err != nil {
		return err
	}
	l.view.Store(&view{segments: []*segment{s}})
	return l.loaded(start, len(old) > 0)
}

func (l *Log) removeFiles(s *segment) error {
	for _, suffix := range []string{logSuffix, indexSuffix, timeSuffix, txnSuffix} {
		if err := l.dir.fs.Remove(s.path(suffix)); err != nil {
			return storageError("removing a segment", err)
		}
	}
	return nil
}

// loadEpochs reads leader-epoch-checkpoint. known is false if the file is damaged, or the disk does
// not give it back: recovery then finds the epochs in the segments.
func (l *Log) loadEpochs() (known bool) {
	b, err := l.dir.fs.ReadFile(l.epochsPath())
	if errors.Is(err, fs.ErrNotExist) {
		return true
	}
	var entries []EpochEntry
	if err == nil {
		entries, err = decodeEpochs(b)
	}
	if err != nil {
		l.dir.logger.Warn("leader epochs are read from the segments instead", "path", l.epochsPath(), "error", err)
		return false
	}
	l.epochs.set(entries)
	l.epochs.takeDirty() // the file says so
	return true
}

// checkpointed is the recovery point that the checkpoint had when the directory was opened.
func (l *Log) checkpointed() int64 {
	l.dir.mu.Lock()
	defer l.dir.mu.Unlock()
	return l.dir.recoveryPoints[l.name]
}

// loadSegments opens segments in order and recovers those that may not be complete, or all. What
// follows one that a torn write cut short is removed; damage takes nothing else with it. state is
// the producer state at the end, nil if the caller has to find it. changed is true if files are not
// as they were.
func (l *Log) loadSegments(segments []*segment, all bool) (state *producers, kept []*segment, changed bool, err error) {
	point := l.checkpointed()
	for i, s := range segments {
		last := i == len(segments)-1
		next := int64(-1)
		if !last {
			next = segments[i+1].base
		}

		// After a crash, only segments below the recovery point are known to be whole on the disk.
		unflushed := !l.complete() && (last || next > point) || all
		clean := false
		if !unflushed {
			if clean, err = s.loadClean(next); err != nil {
				return nil, nil, false, err
			}
		}

		// The producers of this segment were not read, so the state so far is void.
		if clean {
			state = nil
			continue
		}

		// A marker may end a transaction that began in an earlier segment. So recovery has to know
		// the producers at the segment's base.
		if state == nil {
			l.view.Store(&view{segments: segments[:i+1]})
			if state, err = l.producersAt(s.base, time.Now()); err != nil {
				return nil, nil, false, err
			}
		}

		cut, other, err := l.recover(s, state, next)
		if err != nil {
			return nil, nil, false, err
		}
		changed = changed || other
		if cut {
			if err := l.removeBehind(segments[i+1:]); err != nil {
				return nil, nil, false, err
			}
			segments = segments[:i+1]
			changed = true
			last = true
		}

		// Nothing is written behind damage. The producer state is read anew, because the snapshot
		// behind the segment may know what the damaged batches told.
		if s.damage.Load() != nil {
			state = nil
			if last {
				active, err := l.createSegment(s.end(), time.Now())
				return nil, append(segments, active), true, err
			}
		}
		if cut {
			break
		}
	}
	return state, segments, changed, nil
}

// removeBehind removes the segments that follow one that was cut.
func (l *Log) removeBehind(segments []*segment) error {
	for _, gone := range segments {
		l.dir.logger.Warn("segment behind a torn write removed", "path", gone.path(logSuffix),
			"hint", "nothing to do: it was not durable, so nothing in it was acknowledged")
		if err := l.removeFiles(gone); err != nil {
			return err
		}
	}
	return nil
}

// loadClean takes the files as they are. It returns false if they have to be recovered. next is the
// base of the segment that follows, -1 without one.
func (s *segment) loadClean(next int64) (bool, error) {
	info, err := s.fs.Stat(s.path(logSuffix))
	if err != nil {
		return false, storageError("opening a segment", err)
	}
	size := Position(info.Size())
	if size > math.MaxUint32 {
		return false, &CorruptionError{s.path(logSuffix), size, s.base, "a segment of more than 4 GiB"}
	}

	// The index files are written when the .log is complete and durable. Without them, or with
	// half an entry, nothing says that it is.
	offsets, err1 := s.fs.Stat(s.path(indexSuffix))
	times, err2 := s.fs.Stat(s.path(timeSuffix))
	if err1 != nil || err2 != nil || offsets.Size()%offsetEntrySize != 0 || times.Size()%timeEntrySize != 0 {
		return false, nil
	}
	txns, err := s.fs.ReadFile(s.path(txnSuffix))
	if err != nil && !errors.Is(err, fs.ErrNotExist) || !validTxnIndex(txns, s.base) {
		return false, nil
	}

	s.aborted.Store(int32(len(txns) / txnEntrySize))
	s.modified.Store(info.ModTime().UnixMilli())
	s.publish(s.base, size)
	if next >= 0 {
		s.publish(min(next, s.base+math.MaxInt32), size)
	} else if ok, err := s.findEnd(size); !ok || err != nil {
		return false, err
	}

	// The last entry of a time index has the segment's greatest timestamp: see seal.
	entry, i, err := s.searchTimes(math.MaxInt64)
	if err == nil && i >= 0 {
		s.maxTs.Store(timeKey(entry[:]))
		s.w.maxTsOffset = s.base + offsetKey(entry[8:])
	}
	s.sealing.done = err == nil && next >= 0
	return err == nil, nil // recovery makes an index anew that cannot be read
}

// findEnd publishes the end of a last segment, which it reads from its last index entry on. It
// returns false if the segment's tail is damaged.
func (s *segment) findEnd(size Position) (bool, error) {
	pos, err := s.floor(math.MaxInt64)
	if err != nil {
		return false, err
	}
	end := s.base
	h := headerScan{s: s, pos: pos, end: size}
	defer h.close()
	for h.next() {
		end = h.batch.LastOffset() + 1

		// This scan checks no CRC, so a damaged header may claim any offset.
		if end <= s.base || end-s.base > math.MaxInt32+1 {
			return false, nil
		}
	}
	if damage := (*CorruptionError)(nil); errors.As(h.err, &damage) {
		return false, nil
	}
	s.publish(end, size)
	return true, h.err
}

// hold makes s the active segment of a log that was just opened or truncated.
func (l *Log) hold(s *segment, now time.Time) error {
	l.activate(s, now)

	// No file has the time of the first append. That of the last one is the closest known.
	s.w.firstAppend = time.UnixMilli(s.modified.Load())
	s.sealing.done = false

	if s.size() < record.HeaderSize {
		return nil
	}
	b, err := s.readBatch(0, record.HeaderSize)
	if err != nil {
		return err
	}
	s.w.firstTimestamp = b.MaxTimestamp()
	return nil
}

// reindex makes the index of a segment that is to be cut to size bytes and offsets below end, and
// counts the entries of .txnindex that stay.
func (l *Log) reindex(s *segment, size Position, end int64) error {
	x := &index{}
	s.mem.Store(x)
	s.publish(s.base, size)
	h := headerScan{s: s, end: size}
	defer h.close()
	if err := s.countAll(x, &h, l.cfg.Load().IndexIntervalBytes); err != nil {
		return err
	}

	txns, err := s.fs.ReadFile(s.path(txnSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return storageError("truncating", err)
	}

	// The entries ascend by the offset of the marker, so those of lost markers are the last ones.
	n := 0
	for n+txnEntrySize <= len(txns) && decodeAborted(txns[n:]).LastOffset < end {
		n += txnEntrySize
	}
	s.aborted.Store(int32(n / txnEntrySize))
	return nil
}

// countAll takes the batches that h goes over into the index x of s, whose first byte is where h
// begins.
func (s *segment) countAll(x *index, h *headerScan, interval int64) error {
	for first := h.pos; h.next(); {
		s.count(x, h.batch[:record.HeaderSize], h.at-first, interval)
		s.w.sinceIndex += h.batch.Size() - record.HeaderSize
	}
	return h.err
}

// producersAt rebuilds the producer state at offset: the newest snapshot at or below it, and the
// batches from there on. Damaged snapshots are removed. One that the disk does not give back stays,
// for it goes on saying that all before it was durable.
func (l *Log) producersAt(offset int64, now time.Time) (*producers, error) {
	return l.producersIn(l.view.Load(), offset, now)
}

// producersIn is producersAt for a log that has the segments of v. Truncation passes a view that is
// not yet the log's.
func (l *Log) producersIn(v *view, offset int64, now time.Time) (*producers, error) {
	state := &producers{}
	from := v.base()
	for _, at := range slices.Backward(l.snapshots()) {
		if at > offset || at < v.base() {
			continue
		}

		path := segmentPath(l.path, at, snapshotSuffix)
		b, err := l.dir.fs.ReadFile(path)
		if err != nil {
			l.dir.logger.Warn("a producer snapshot cannot be read", "path", path, "error", err)
			continue
		}
		decoded, err := decodeProducers(b, now, l.cfg.Load().ProducerIDExpiration)
		if err == nil {
			state = decoded
			from = at
			break
		}
		l.dir.logger.Warn("damaged producer snapshot removed", "path", path, "error", err)
		if err := l.dir.fs.Remove(path); err != nil {
			return nil, storageError("removing a producer snapshot", err)
		}
	}

	// The batches in [from, offset) bring the state up to date. Without a usable snapshot, from is
	// the base of the first segment.
	for _, s := range v.segments[v.find(from):] {
		if s.base >= offset {
			break
		}
		err := s.replayProducers(state, from, offset)
		if damage := (*CorruptionError)(nil); errors.As(err, &damage) {
			l.dir.logger.Warn("the producer state lacks what a damaged segment has of it", "path", s.path(logSuffix),
				"error", err)
			continue
		}
		if err != nil {
			return nil, err
		}
	}
	return state, nil
}

// replayProducers takes the batches that begin in [from, to) into state.
func (s *segment) replayProducers(state *producers, from, to int64) error {
	pos, err := s.floor(from)
	if err != nil {
		return err
	}
	h := headerScan{s: s, pos: pos, end: s.size()}
	defer h.close()
	for h.next() && h.batch.BaseOffset() < to {
		b := h.batch
		if b.BaseOffset() < from || b.ProducerID() < 0 {
			continue
		}

		// The scan may have read the header only. What a marker decides is in its record.
		if b.Control() {
			if b, err = s.readBatch(h.at, b.Size()); err != nil {
				return err
			}
		}
		if err := state.update(b); err != nil {
			return &CorruptionError{s.path(logSuffix), h.at, b.BaseOffset(), err.Error()}
		}
	}
	return h.err
}

// pruneSnapshots removes the producer snapshots beyond the end, and those that belong to no
// segment's start, except the newest.
func (l *Log) pruneSnapshots(end int64) error {
	v := l.view.Load()
	newest := int64(-1)
	for _, at := range l.snapshots() {
		if at <= end {
			newest = at
		}
	}

	// The newest one may lie within the last segment, where a clean stop has left it at the log
	// end.
	return l.removeSnapshots(func(at int64) bool {
		start := v.segments[v.find(at)].base == at
		return at > end || !start && (at != newest || at < v.active().base)
	})
}
