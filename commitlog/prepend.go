package commitlog

import (
	"errors"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/kafkaerr"
)

// An Earlier is a segment that a log is to get back before its first one. It is described as Sealed
// describes one.
type Earlier struct {
	BaseOffset, EndOffset int64     // the log begins in (BaseOffset, EndOffset]
	Log                   io.Reader // its batches, which end it; an error instead of io.EOF voids them
	Bytes                 int64     // of Log
	TxnIndex              []byte
	ProducerSnapshot      []byte // at EndOffset
}

// Prepend puts e before the first segment. What the log has of it already is left out. All keys
// count as not compacted from then on. The writer and readers are not disturbed, and a crash leaves
// the log with all of e or without it. REQUIRES: the caller holds compaction (HoldCompaction).
func (l *Log) Prepend(e Earlier) error {
	l.rewriting.Lock() // compaction and repair write to files of the same name
	defer l.rewriting.Unlock()

	first := l.view.Load().base()
	if e.BaseOffset >= first || e.EndOffset < first {
		return kafkaerr.New(kerr.OffsetOutOfRange, "%s begins at offset %d, and not behind [%d, %d)", l.name, first,
			e.BaseOffset, e.EndOffset)
	}

	// A later tombstone may have been taken for the last record of a key of which e has a value.
	// The next pass has to see both, also after a crash.
	if l.compacted.Load() > 0 {
		l.compacted.Store(0)
		if err := l.dir.writeCheckpoints(); err != nil {
			return err
		}
	}

	s, err := l.writeEarlier(e, first)
	if err == nil {
		err = l.takeEarlier(s, first)
	}
	if err != nil {
		return errors.Join(err, l.dir.fs.Remove(segmentPath(l.path, e.BaseOffset, logSuffix+cleanedSuffix)))
	}
	return nil
}

// writeEarlier writes all files of e's segment, the .log under the name that a crash removes. Index
// files without a .log go with it. The segment ends at first, where the log begins.
func (l *Log) writeEarlier(e Earlier, first int64) (*segment, error) {
	r := &replacement{s: newSegment(l.dir.fs, l.path, e.BaseOffset), x: &index{}}
	s := r.s
	var err error
	if r.file, err = l.dir.fs.Create(s.path(logSuffix + cleanedSuffix)); err != nil {
		return nil, storageError("bringing back a segment", err)
	}
	if err = r.file.Truncate(0); err == nil { // an earlier attempt may have left something
		err = l.refill(r, Position(e.Bytes), first, e.Log)
	}
	if err == nil {
		err = r.flush()
	}
	if err == nil {
		err = r.file.Sync()
	}
	if err = errors.Join(err, r.file.Close()); err != nil {
		return nil, storageError("bringing back a segment", err)
	}

	s.publish(min(first, s.base+maxRelativeOffset), r.size)
	s.modified.Store(time.Now().UnixMilli())
	r.x.addTime(s.maxTs.Load(), uint32(s.w.maxTsOffset-s.base))

	if err := s.replaceTxnIndex(AbortedBelow(e.TxnIndex, first)); err != nil {
		return nil, err
	}
	if err := s.writeIndexes(r.x); err != nil {
		return nil, err
	}
	return s, l.writeFirstSnapshot(e, first)
}

// writeFirstSnapshot makes sure that there is a producer snapshot where the log began so far. With
// it, recovery takes a gap before that offset for what compaction left, and not for a loss.
func (l *Log) writeFirstSnapshot(e Earlier, first int64) error {
	if l.hasSnapshot(first) {
		return nil
	}

	snapshot := e.ProducerSnapshot
	if e.EndOffset > first || len(snapshot) == 0 { // the log has known nothing of earlier producers
		snapshot = (&producers{}).encode()
	}
	if err := l.dir.fs.WriteFile(segmentPath(l.path, first, snapshotSuffix), snapshot, false); err != nil {
		return storageError("writing a producer snapshot", err)
	}
	return nil
}

// takeEarlier makes s, whose files are written, the first segment of a log that begins at first.
func (l *Log) takeEarlier(s *segment, first int64) error {
	l.structure.Lock()
	defer l.structure.Unlock()
	if err := l.writable(); err != nil {
		return err
	}

	// Retention, a truncation or a move may have come first.
	if l.view.Load().base() != first || l.logStart.Load() >= first || l.leaving.Load() {
		return errChanged
	}

	// The index files have their names for good before the .log has its own: it counts as complete
	// then.
	if err := l.syncDir(); err != nil {
		return err
	}
	log := s.path(logSuffix)
	if err := l.dir.fs.Rename(log+cleanedSuffix, log); err != nil {
		return storageError("bringing back a segment", err)
	}
	if err := l.syncDir(); err != nil {
		return err
	}

	s.sealing.Lock()
	s.sealing.done = true
	s.sealing.end = first
	s.sealing.Unlock()
	l.change(func(v *view) *view { return v.with(append([]*segment{s}, v.segments...)...) })
	return nil
}
