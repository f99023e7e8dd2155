package commitlog

import (
	"slices"

	"varve/commitlog/record"
	"varve/internal/base/vfs"
)

// A replacement is what is left of a run of segments, as it is written to BASE.log.cleaned. Its
// file takes these names, each durable before the next step:
//
//	BASE.log.cleaned   a crash removes it
//	BASE.log.swap      a crash finishes the replacement: the old segments go (tidy.go)
//	BASE.log           the old segments are .deleted
//
// Its index files are written last, as for any sealed segment; without them it is recovered.
type replacement struct {
	s       *segment
	x       *index
	file    *vfs.File
	buf     []byte   // not written yet
	size    Position // with buf
	written int64    // bytes that were sent to the disk
	txns    []byte
	changed bool       // something is not as it was
	pass    *cleanPass // that has removed records; nil: none has gone
}

const replacementBuffer = 1 << 20

// rewrite compacts a run of segments that ends at end into one.
func (p *cleanPass) rewrite(olds []*segment, end int64) error {
	return p.l.replace(olds, end, func(r *replacement) error {
		// The log is being copied to another directory. If a tombstone went before it was copied,
		// the copy would bring back the record that it deleted.
		if p.l.leaving.Load() {
			return errChanged
		}
		r.pass = p
		p.purged = 0
		for _, s := range olds {
			if err := p.scan(s, s.base, func(b record.Batch) error { return p.copy(r, b) }); err != nil {
				return err
			}
		}
		return nil
	})
}

// replace puts what fill writes in the place of a run of segments that ends at end, unless it is
// the same.
func (l *Log) replace(olds []*segment, end int64, fill func(r *replacement) error) (err error) {
	l.rewriting.Lock() // compaction and repair write to files of the same name
	defer l.rewriting.Unlock()

	r := &replacement{s: newSegment(l.dir.fs, l.path, olds[0].base), x: &index{}, changed: len(olds) > 1}
	path := r.s.path(logSuffix + cleanedSuffix)
	if r.file, err = l.dir.fs.Create(path); err != nil {
		return storageError("rewriting a segment", err)
	}

	keep := false
	defer func() {
		if !keep {
			_ = r.file.Close()        // void
			_ = l.dir.fs.Remove(path) // else the next start does it
		}
	}()

	// An earlier replacement may have failed to remove its file.
	if err := r.file.Truncate(0); err != nil {
		return storageError("rewriting a segment", err)
	}

	if err := fill(r); err != nil {
		return err
	}
	if err := r.flush(); err != nil {
		return err
	}
	if !r.changed {
		return nil
	}

	if err := r.file.Sync(); err != nil {
		l.dir.fail(storageError("rewriting a segment", err)) // a sync is not tried again
		return l.dir.Failure()
	}
	r.finish(olds, end)
	keep, err = l.swap(olds, r)
	return err
}

// copy writes what stays of a batch.
func (p *cleanPass) copy(r *replacement, b record.Batch) error {
	out, aborted, err := p.filter(b)
	if err != nil {
		return err
	}
	if aborted != nil {
		r.txns = aborted.append(r.txns)
	}
	r.changed = r.changed || len(out) != len(b) || !slices.Equal(out, b)
	if out == nil {
		return nil
	}
	if err := p.o.Throttle(len(out)); err != nil {
		return err
	}
	return r.add(out, p.l.cfg.Load().IndexIntervalBytes)
}

// add appends a batch; many are written together.
func (r *replacement) add(b record.Batch, indexInterval int64) error {
	r.s.count(r.x, b, r.size, indexInterval)
	r.buf = append(r.buf, b...)
	r.size = r.size.Add(int64(len(b)))
	if len(r.buf) < replacementBuffer {
		return nil
	}
	return r.flush()
}

func (r *replacement) flush() error {
	at := int64(r.size) - int64(len(r.buf))
	_, err := r.file.WriteAt(r.buf, at)

	// Otherwise the final sync would write all at once, while producers wait. An unchanged copy is never synced.
	for ; err == nil && r.changed && r.written+writeBackBytes <= int64(r.size); r.written += writeBackBytes {
		err = r.file.WriteBack(r.written, writeBackBytes)
	}
	if err != nil {
		return storageError("rewriting a segment", err)
	}
	r.buf = r.buf[:0]
	return nil
}

// finish makes the segment readable through its open file.
func (r *replacement) finish(olds []*segment, end int64) {
	s := r.s
	r.x.addTime(s.maxTs.Load(), uint32(s.w.maxTsOffset-s.base))
	s.mem.Store(r.x)
	s.publish(min(end, s.base+maxRelativeOffset), r.size)
	s.modified.Store(olds[len(olds)-1].modified.Load())
	s.txns.Store(&r.txns)
	s.aborted.Store(int32(len(r.txns) / txnEntrySize))
	s.sealing.end = end
	s.mu.file = r.file
	s.mu.refs = 1
}

// swap puts r in the place of olds. taken is true if the log owns the file of r from then on.
func (l *Log) swap(olds []*segment, r *replacement) (taken bool, err error) {
	l.structure.Lock()
	defer l.structure.Unlock()
	if err := l.writable(); err != nil {
		return false, err
	}

	// Retention or a truncation may have taken these segments while the new one was written.
	now := l.view.Load().segments
	if i := slices.Index(now, olds[0]); i < 0 || !slices.Equal(now[i:min(i+len(olds), len(now))], olds) {
		return false, errChanged
	}

	// The pass may have read keys that were cut off since. They must not cost older values.
	if r.pass != nil {
		if l.generation() != r.pass.since {
			return false, errChanged
		}
		if err := l.dir.keepThinned(l, r.pass.to); err != nil {
			return false, err
		}
	}

	s := r.s
	log := s.path(logSuffix)
	err = l.dir.fs.Rename(log+cleanedSuffix, log+swapSuffix)
	if noSpace(err) { // nothing has changed
		return false, storageError("rewriting a segment", err)
	}
	if err == nil {
		err = l.dir.fs.SyncDir(l.path)
	}

	// Readers get the new segment when its .swap name is durable: from there on a start after a
	// crash finishes the replacement. Nobody writes its index files before those of the old
	// segment, which have the same names, are out of the way.
	if err == nil {
		s.sealing.Lock()
		l.change(func(v *view) *view {
			i := slices.Index(v.segments, olds[0])
			segments := slices.Concat(v.segments[:i], []*segment{s}, v.segments[i+len(olds):])
			if r.pass == nil || r.pass.purged == 0 {
				return v.with(segments...)
			}
			raise(&l.purged, r.pass.purged)
			return v.purgedTo(segments...)
		})
		err = l.takeNames(olds, s)
		s.sealing.Unlock()
	}
	if err != nil {
		l.dir.fail(storageError("rewriting a segment", err))
		return true, l.dir.Failure()
	}

	s.release()
	l.dir.keeper.seal(l, s)
	for _, old := range olds {
		l.removeDeleted(old)
	}

	// The snapshots between the old segments belong to no segment's start any more.
	return true, l.removeSnapshots(func(at int64) bool {
		return slices.ContainsFunc(olds[1:], func(old *segment) bool { return old.base == at })
	})
}

// takeNames drops the old segments and gives the new one its name.
func (l *Log) takeNames(olds []*segment, s *segment) error {
	for _, old := range olds {
		if err := old.drop(l.dir.journal); err != nil {
			return err
		}
	}

	// While the .swap file is there, a start after a crash removes the old segments. So their
	// names have to be gone for good before it is renamed.
	if err := l.dir.fs.SyncDir(l.path); err != nil {
		return err
	}
	log := s.path(logSuffix)
	if err := l.dir.fs.Rename(log+swapSuffix, log); err != nil {
		return err
	}

	// An old segment had a file of this name until now, so readers took the entries from memory.
	if err := s.replaceTxnIndex(*s.txns.Load()); err != nil {
		return err
	}
	s.txns.Store(nil)
	return l.dir.fs.SyncDir(l.path)
}
