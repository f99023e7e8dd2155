package commitlog

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/protocol/kafkaerr"
)

// futureDir is the suffix of a partition's directory that is being filled from another log
// directory, as in Kafka: topic-0.ID-future.
const futureDir = "-future"

// A Future is the copy of a log on its way into another log directory of the same broker: Kafka's
// future replica (KIP-113). The log serves until the copy takes its place. One goroutine takes
// these steps, in this order:
//
//	NewFuture  makes topic-0.ID-future in the other directory
//	Copy       copies a part of what is missing, again and again
//	Name       gives the copy the name topic-0, when little is missing
//	Copy       copies what was appended meanwhile
//	Replace    copies the rest, and closes the log for its writer
//	Commit     removes the log
//
// A crash leaves a whole log in one of the two directories. Until Commit has renamed the old
// directory that is the old log: what was appended to the copy does not count as durable before.
// Both directories may have a topic-0 then, so the owner has to remember where the log was.
type Future struct {
	from    *Log
	to      atomic.Pointer[Log]
	named   bool
	durable int64  // offsets of the copy below have been on the disk since it got its name
	slot    string // file that keeps room for the name of the old directory when it is removed
}

// NewFuture begins an empty copy of from in d. Until the copy is over, from is not compacted: a
// tombstone that went before it was copied would bring back the record that it deleted.
func (d *Dir) NewFuture(from *Log) (*Future, error) {
	if err := d.Failure(); err != nil {
		return nil, err
	}

	id := uuid.New()
	name := fmt.Sprintf("%s.%s%s", from.name, hex.EncodeToString(id[:]), futureDir)
	if len(name) > maxFileName {
		return nil, kafkaerr.New(kerr.InvalidTopicException,
			"the topic's name is too long for a copy in another log directory")
	}
	if d.Has(from.name) {
		return nil, kafkaerr.New(kerr.KafkaStorageError, "%s has a log %s already", d.path, from.name)
	}
	if err := d.forget(from.name); err != nil {
		return nil, err
	}

	to := d.newLog(from.name, filepath.Join(d.path, name), from.topicID, from.Config(), nil)
	to.unnamed = true
	f := &Future{from: from}
	f.to.Store(to)
	if err := d.fs.Mkdir(to.path); err != nil {
		return nil, storageError("making a copy of a log", err)
	}
	d.newNames.Store(true)
	err := errors.Join(d.name(to), to.load(true, time.Now()))
	if err == nil {
		from.leaving.Store(true)
		from.awaitRewriting()
		err = f.begin()
	}
	if err != nil {
		f.Abandon()
		return nil, err
	}
	return f, nil
}

// awaitRewriting returns when compaction or a repair that is under way has ended.
func (l *Log) awaitRewriting() {
	l.rewriting.Lock()
	defer l.rewriting.Unlock()
}

// Dir returns the directory that the copy is in.
func (f *Future) Dir() *Dir { return f.to.Load().dir }

// Size returns the bytes that were copied. Any goroutine may ask.
func (f *Future) Size() int64 { return f.to.Load().Size() }

// End returns where the copy ends so far.
func (f *Future) End() int64 { return f.to.Load().End() }

// Lag returns how many offsets the copy lacks. It is at least 1 while the copy has yet to repeat a
// truncation of the log. Any goroutine may ask.
func (f *Future) Lag() int64 {
	least := int64(0)
	if f.from.wasCut() {
		least = 1
	}
	return max(f.from.End()-f.to.Load().End(), least)
}

// begin has the copy begin where the log does, with what is known of producers and leader epochs
// there.
func (f *Future) begin() error {
	f.from.takeCut()
	start := f.from.FirstSegment()
	state, err := f.from.producersAt(start, time.Now())
	if err != nil {
		return err
	}
	f.durable = min(f.durable, start)
	return f.to.Load().Reset(start, f.from.epochs.below(start), state.encode())
}

// Copy copies some of what is missing, in whole batches: no more than most bytes, but for a batch
// that is larger. It copies nothing when a truncation of the log had to be repeated first. A
// CorruptionError says that the log is damaged: it cannot be copied before it is repaired.
func (f *Future) Copy(most int) (bytes int, err error) {
	to := f.to.Load()

	// A truncation of the log is repeated first. Otherwise the copy would keep records that the
	// log no longer has.
	if cut, ok := f.from.takeCut(); ok && cut < 0 {
		return 0, f.begin()
	} else if ok {
		err := to.TruncateTo(cut)
		f.durable = min(f.durable, to.End())
		return 0, err
	}

	at := to.End()
	end := f.from.End()
	if at >= end {
		return 0, nil
	}

	batches, err := f.from.readCopy(at, end, most)
	if err == nil {
		err = f.append(batches)
	}
	if err != nil && f.from.wasCutUnderRead() { // the next call repeats that
		return 0, nil
	}
	if errors.Is(err, kerr.OffsetOutOfRange) { // retention overtook the copy
		return 0, f.begin()
	}
	return len(batches), err
}

// append writes batches of one segment of the log to the copy, which has its segments begin where
// the log's do. No batches: compaction removed all up to the active segment. OFFSET_OUT_OF_RANGE:
// the segment has gone since it was read.
func (f *Future) append(batches []byte) error {
	to := f.to.Load()
	v := f.from.view.Load()
	base := v.active().base
	if len(batches) > 0 {
		first := record.Batch(batches).BaseOffset()
		if first < v.base() {
			return outOfRange(f.from, first, v.base(), v.end())
		}
		base = v.segments[v.find(first)].base
	}
	if base > to.view.Load().active().base {
		if err := to.roll(base, time.Now()); err != nil {
			return err
		}
	}

	// The log has accepted these batches, so the copy refuses no leader epoch as too new.
	return to.AppendReplicated(batches, math.MaxInt32)
}

// readCopy returns a copy of the whole batches from offset at on and below end, of one segment.
// They may lie below the log start, because a copy begins at the first segment.
func (l *Log) readCopy(at, end int64, most int) ([]byte, error) {
	s, err := l.ReadStored(at, end, most, true)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	out := make([]byte, 0, s.Bytes)
	for _, piece := range s.Pieces {
		if piece.File == nil {
			out = append(out, piece.Mem...)
			continue
		}
		n := len(out)
		out = out[:n+piece.Len]
		if _, err := piece.File.ReadAt(out[n:], piece.Pos); err != nil {
			return nil, storageError("copying a segment", err)
		}
	}

	// Read may have cut the last batch short.
	return record.Whole(out), nil
}

// Name makes what was copied durable and gives it the log's name. durable is called as OpenLog's.
func (f *Future) Name(durable func(end int64)) error {
	to := f.to.Load()
	d := to.dir
	if err := f.reserve(); err != nil {
		return err
	}
	to.closed.Store(true)
	if err := to.finish(); err != nil {
		return err
	}
	to.view.Load().letGo()

	if d.Has(to.name) {
		return kafkaerr.New(kerr.KafkaStorageError, "%s has a log %s already", d.path, to.name)
	}
	if err := d.fs.Rename(to.path, filepath.Join(d.path, to.name)); err != nil {
		return storageError("naming a copy", err)
	}
	if err := d.fs.SyncDir(d.path); err != nil {
		return storageError("syncing a directory", err)
	}

	// finish has written all files of the copy. So nothing has to be recovered, even if this
	// directory was not closed properly.
	named := d.newLog(to.name, filepath.Join(d.path, to.name), to.topicID, f.from.Config(), durable)
	named.whole = true
	if err := d.open(named); err != nil {
		return err
	}
	f.to.Store(named)
	f.named = true
	f.durable = named.End()
	return nil
}

// reserve makes a file whose name is as long as the one under which the old directory is removed:
// on a full disk there might be no room for that when it is too late to go back.
func (f *Future) reserve() error {
	d := f.from.dir
	f.slot = d.aside(f.from.name, uuid.New(), deletedDir) + ".tmp"
	file, err := d.fs.Create(f.slot)
	if err != nil {
		return storageError("making room to remove the old log", err)
	}
	return file.Close()
}

// Replace (W, of the log that is copied) copies the rest and has the copy take over: from here on
// it is read and written, and the log is closed for its writer. Commit has to follow. ok is false
// if more than most bytes are missing: then the log goes on, and nothing follows.
func (f *Future) Replace(most int) (next *Log, ok bool, err error) {
	if f.from.wasCut() {
		return nil, false, nil
	}

	// The partition takes no records while the rest is copied, so only a little may be missing.
	to := f.to.Load()
	for to.End() < f.from.End() {
		if most <= 0 {
			return nil, false, nil
		}
		n, err := f.Copy(most)
		if err != nil {
			return nil, false, err
		}
		most -= n
	}

	if err := to.dir.keepThinned(to, f.from.Thinned()); err != nil {
		return nil, false, err
	}

	to.structure.Lock() // until Commit: a crash would bring back what is cut now
	to.SetConfig(f.from.Config())
	if err := to.SetLogStart(f.from.LogStart()); err != nil {
		to.structure.Unlock()
		return nil, false, err
	}
	to.epochs.set(f.from.epochs.all()) // an epoch without records is in no batch
	to.producers.inherit(&f.from.producers)
	to.compacted.Store(f.from.compacted.Load())
	to.remoteCompacted.Store(f.from.remoteCompacted.Load())
	raise(&to.purged, f.from.purged.Load())

	// Until Commit, a crash leaves the old log. So what is appended now must not count as durable.
	to.holdDurable(f.from.Durable())
	f.from.closed.Store(true)
	return to, true, nil
}

// Commit makes the copy durable, and removes the log that it replaced: from then on the copy is
// what a crash leaves. After an error nobody knows which one it is, and the copy takes no more
// records until the directories are opened again.
func (f *Future) Commit() error {
	to := f.to.Load()
	defer to.structure.Unlock()
	err := f.persist()
	if err == nil {
		err = f.leave()
	}
	if err != nil {
		to.closed.Store(true)
		return err
	}
	to.releaseDurable()
	return nil
}

// persist makes durable what was copied since the copy got its name. The syncer may be at it as
// well, but nobody hears of it when it is done with all.
func (f *Future) persist() error {
	to := f.to.Load()
	v := to.view.Load()
	for _, s := range v.segments[v.find(f.durable):] {
		if err := s.sync(); err != nil {
			to.dir.fail(err)
			return err
		}
	}
	if err := to.syncDir(); err != nil {
		return err
	}
	// Without a recovery point the next start would read all of the copy. The keeper writes it,
	// too.
	if err := to.dir.writeCheckpoints(); err != nil {
		to.dir.logger.Warn("checkpoints are not written", "dir", to.dir.path, "error", err)
	}
	return nil
}

// leave removes the old log. Its readers go on in the copy.
func (f *Future) leave() error {
	from := f.from
	d := from.dir
	gone := f.slot[:len(f.slot)-len(".tmp")]

	// The file at slot has kept room for the new name of the old directory, which a full disk
	// could refuse by now.
	err := d.part(from, f.to.Load().view.Load(), func() error {
		if err := d.fs.Remove(f.slot); err != nil {
			return err
		}
		return d.fs.Rename(from.path, gone)
	})
	if err != nil {
		return err
	}
	d.keeper.remove(gone, time.Now().Add(from.Config().FileDeleteDelay))
	return nil
}

// Abandon removes the copy. The log goes on as if there had been none.
func (f *Future) Abandon() {
	f.Close()
	to := f.to.Load()

	// A copy that has its name is open as one of the directory's logs.
	if f.named {
		if err := to.dir.Remove(to); err != nil {
			to.dir.logger.Warn("a copy that is not needed stays where it is", "path", to.path, "error", err)
		}
		return
	}
	to.dir.keeper.remove(to.path, time.Time{})
}

// Close ends the copying and leaves the copy where it is: OpenDir finds it (Interrupted).
func (f *Future) Close() {
	f.from.leaving.Store(false)
	if f.slot != "" {
		_ = f.from.dir.fs.Remove(f.slot) // else the next start does it
	}
	if to := f.to.Load(); !f.named {
		to.closed.Store(true)
		to.view.Load().letGo()
	}
}

// Interrupted lists the logs ("topic-0") of which copies into the directory were under way when it
// was closed last, and removes these copies. A caller that still wants the logs here has to begin
// the copies again.
func (d *Dir) Interrupted() []string {
	d.mu.Lock()
	copies := d.mu.interrupted
	d.mu.interrupted = nil
	d.mu.Unlock()
	for _, path := range copies {
		d.keeper.remove(path, time.Time{})
	}
	return slices.Sorted(maps.Keys(copies))
}

// copyOf returns the log of which a directory named topic-0.ID-future holds a copy.
func copyOf(name string) (log string, ok bool) {
	rest, ok := strings.CutSuffix(name, futureDir)
	dot := strings.LastIndexByte(rest, '.')
	if !ok || dot < 0 {
		return "", false
	}
	_, _, ok = splitName(rest[:dot])
	return rest[:dot], ok
}
