package commitlog

import (
	"errors"
	"io"
	"iter"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// prependingSuffix ends the name of an empty file, which begins with the offset where the log
// began. It is there while earlier segments take their names: a start after a crash removes them.
const prependingSuffix = ".prepending.tmp"

// An Earlier is a segment that a log is to get back before its first one. It is described as Sealed
// describes one.
type Earlier struct {
	BaseOffset, EndOffset int64     // what follows it begins in (BaseOffset, EndOffset]
	Log                   io.Reader // its batches, which end it; an error instead of io.EOF voids them
	Bytes                 int64     // of Log
	TxnIndex              []byte
	ProducerSnapshot      []byte // at EndOffset
	FirstSnapshot         []byte // at BaseOffset; nil: not known
}

// Prepend puts segments before the first one. They come from the newest to the oldest. What the log
// has of them already is left out. All keys count as not compacted from then on, and the segments
// as thinned. The writer and readers are not disturbed.
//
// The log gets all of them or none, also after an error or a crash. Compacted segments are right
// only together: a later one may lack a tombstone because an earlier one lacks the value.
//
// REQUIRES: the caller holds compaction (HoldCompaction).
func (l *Log) Prepend(newestFirst iter.Seq2[Earlier, error]) error {
	return l.prepend(newestFirst, true)
}

func (l *Log) prepend(newestFirst iter.Seq2[Earlier, error], isThinned bool) (err error) {
	l.rewriting.Lock() // compaction and repair write to files of the same name
	defer l.rewriting.Unlock()

	p := &prepending{l: l, since: l.generation(), first: l.view.Load().base(), isThinned: isThinned}
	defer func() {
		if err != nil {
			p.discard()
		}
	}()

	for e, err := range newestFirst {
		if err == nil {
			err = p.write(e)
		}
		if err != nil {
			return err
		}
	}
	if len(p.segments) == 0 {
		return nil
	}

	// Without it, the log would not know where the transactions began that are open there.
	if len(p.firstSnapshot) > 0 {
		path := segmentPath(l.path, p.segments[len(p.segments)-1].base, snapshotSuffix)
		if err := p.writeSmall(map[string][]byte{path: p.firstSnapshot}); err != nil {
			return err
		}
	}

	// A later tombstone may have been taken for the last record of a key of which these segments
	// have a value. The next pass has to see both, also after a crash.
	if l.compacted.Load() > 0 {
		l.compacted.Store(0)
		if err := l.dir.writeCheckpoints(); err != nil {
			return err
		}
	}
	return p.take()
}

// prepending is one call of Prepend.
type prepending struct {
	l             *Log
	since         int        // the log's generation when it began
	first         int64      // where the log began then
	isThinned     bool       // compaction may have removed records of the segments
	firstSnapshot []byte     // where the oldest of segments begins
	segments      []*segment // newest first
	paths         []string   // that their files are to get. Until then they end in cleanedSuffix
}

// write writes all files of e's segment, under names that a crash removes.
func (p *prepending) write(e Earlier) error {
	l := p.l
	end := p.first
	if n := len(p.segments); n > 0 {
		end = p.segments[n-1].base
	}
	if e.BaseOffset >= end || e.EndOffset < end {
		return kafkaerr.New(kerr.OffsetOutOfRange, "%s begins at offset %d, and not behind [%d, %d)", l.name, end,
			e.BaseOffset, e.EndOffset)
	}

	r := &replacement{s: newSegment(l.dir.fs, l.path, e.BaseOffset), x: &index{}}
	s := r.s
	p.paths = append(p.paths, s.path(logSuffix))
	if err := l.writeEarlier(r, e, end); err != nil {
		return storageError("bringing back a segment", err)
	}

	txns := AbortedBelow(e.TxnIndex, end)
	s.publish(min(end, s.base+maxRelativeOffset), r.size)
	s.modified.Store(time.Now().UnixMilli())
	s.aborted.Store(int32(len(txns) / txnEntrySize))
	s.sealing.done = true
	s.sealing.end = end
	p.segments = append(p.segments, s)

	r.x.addTime(s.maxTs.Load(), uint32(s.w.maxTsOffset-s.base))
	offsets, times := r.x.bytes()
	files := map[string][]byte{s.path(indexSuffix): offsets, s.path(timeSuffix): times}
	if len(txns) > 0 {
		files[s.path(txnSuffix)] = txns
	}

	// With a producer snapshot at its end, recovery takes a gap there for what compaction left, and
	// not for a loss.
	if end < p.first || !l.hasSnapshot(end) {
		files[segmentPath(l.path, end, snapshotSuffix)] = snapshotAt(e, end)
	}
	p.firstSnapshot = e.FirstSnapshot
	return p.writeSmall(files)
}

// writeEarlier writes the batches of e that lie below offset end.
func (l *Log) writeEarlier(r *replacement, e Earlier, end int64) (err error) {
	if r.file, err = l.dir.fs.Create(r.s.path(logSuffix + cleanedSuffix)); err != nil {
		return err
	}
	if err = r.file.Truncate(0); err == nil { // an earlier attempt may have left something
		err = l.refill(r, Position(e.Bytes), end, e.Log)
	}
	if err == nil {
		err = r.flush()
	}
	if err == nil {
		err = r.file.Sync()
	}
	return errors.Join(err, r.file.Close())
}

// snapshotAt returns the producer snapshot for e's segment if that ends at end.
func snapshotAt(e Earlier, end int64) []byte {
	if e.EndOffset > end || len(e.ProducerSnapshot) == 0 { // the log has known nothing of earlier producers
		return (&producers{}).encode()
	}
	return e.ProducerSnapshot
}

// writeSmall writes the contents of files, which are by the paths that they are to get.
func (p *prepending) writeSmall(files map[string][]byte) error {
	for path, data := range files {
		p.paths = append(p.paths, path)
		if err := p.l.dir.fs.WriteFile(path+cleanedSuffix, data, false); err != nil {
			return storageError("bringing back a segment", err)
		}
	}
	return nil
}

// discard removes the files that have not got their names.
func (p *prepending) discard() {
	for _, path := range p.paths {
		_ = p.l.dir.fs.Remove(path + cleanedSuffix) // else the next start does it
	}
}

// take makes the segments, whose files are written, the first ones of the log.
func (p *prepending) take() error {
	l := p.l
	l.structure.Lock()
	defer l.structure.Unlock()
	if err := l.writable(); err != nil {
		return err
	}

	// Retention, a truncation or a move may have come first.
	if l.generation() != p.since || l.view.Load().base() != p.first || l.logStart.Load() >= p.first ||
		l.leaving.Load() {
		return errChanged
	}

	if p.isThinned {
		if err := l.dir.keepThinned(l, p.first); err != nil {
			return err
		}
	}
	mark := segmentPath(l.path, p.first, prependingSuffix)
	if err := l.dir.fs.WriteFile(mark, nil, false); err != nil {
		return storageError("bringing back a segment", err)
	}

	// The log must not go on beside files that are not its own, nor with the mark.
	if err := p.rename(mark); err != nil {
		l.dir.fail(storageError("bringing back a segment", err))
		return l.dir.Failure()
	}

	slices.Reverse(p.segments)
	if p.isThinned {
		l.thin(p.first)
	}
	l.change(func(v *view) *view { return v.purgedTo(slices.Concat(p.segments, v.segments)...) })
	return nil
}

// rename gives all files their names while mark is on the disk, and then removes that.
func (p *prepending) rename(mark string) error {
	l := p.l
	if err := l.syncDir(); err != nil {
		return err
	}
	for _, path := range p.paths {
		if err := l.dir.fs.Rename(path+cleanedSuffix, path); err != nil {
			return err
		}
	}
	if err := l.syncDir(); err != nil {
		return err
	}

	if err := l.dir.fs.Remove(mark); err != nil {
		return err
	}
	return l.syncDir()
}

// undoPrepend removes the segments of a Prepend that a crash has interrupted. names are the log's
// files. The mark stays: it goes with the other temporary files.
func (l *Log) undoPrepend(names []string) error {
	first := int64(0)
	for _, name := range names {
		if offset, ok := baseOf(name, prependingSuffix); ok {
			first = max(first, offset)
		}
	}
	if first == 0 {
		return nil
	}

	for _, name := range names {
		if base, ok := anyBase(name); ok && base < first {
			if err := l.dir.fs.Remove(filepath.Join(l.path, name)); err != nil {
				return err
			}
		}
	}
	return l.dir.fs.SyncDir(l.path)
}
