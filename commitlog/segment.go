package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"varve/commitlog/record"
	"varve/internal/base/vfs"
)

// The suffixes of a segment's files.
const (
	logSuffix      = ".log"
	indexSuffix    = ".index"
	timeSuffix     = ".timeindex"
	txnSuffix      = ".txnindex"
	snapshotSuffix = ".snapshot"
	deletedSuffix  = ".deleted"
)

// segment is one .log file with its indexes. The last segment of a view is active: the writer
// appends to it. A truncation replaces the segment object, so whatever a reader learned from one
// object stays true.
type segment struct {
	fs   *vfs.FS
	dir  string // the partition's directory
	base int64

	// tip is the published end: relative end offset in the upper, size in bytes in the lower 32
	// bits. Readers see both or neither of an append.
	tip      atomic.Uint64
	maxTs    atomic.Int64           // greatest timestamp so far, -1: none
	modified atomic.Int64           // unix ms of the last append
	aborted  atomic.Int32           // entries of .txnindex
	txns     atomic.Pointer[[]byte] // these entries while the file is not there yet
	mem      atomic.Pointer[index]
	damage   atomic.Pointer[CorruptionError] // found in the .log
	lost     []lostRange                     // what recovery found damaged, before the segment was anybody's
	doubts   atomic.Pointer[doubting]        // how far Doubts has come from here on
	verified atomic.Int64                    // unix seconds of the last scrub, 0: none
	kept     atomic.Bool                     // one reference to the file is openFiles'
	used     atomic.Bool                     // it was written since the clock hand came by
	syncs    atomic.Int32                    // how often it was made durable while active
	tail     tail
	journal  journaled

	// The writer's own.
	w struct {
		maxTsOffset    int64 // last offset of the batch that has maxTs
		sinceIndex     int64 // bytes since the last index entry
		firstTimestamp int64 // max timestamp of the first batch, -1: none
		firstAppend    time.Time
		created        time.Time
		jitter         time.Duration
		ahead          ahead
		skew           skewRange // final once a view has the segment sealed, and then anybody may read it
	}

	// sealing guards the files that are written when the segment is sealed.
	sealing struct {
		sync.Mutex
		done     bool   // .index, .timeindex and the producer snapshot are on disk
		end      int64  // offset of the snapshot
		snapshot []byte // producer state at end, until done
		dropped  bool
	}

	syncing struct {
		sync.Mutex
		failure error // of the sync that failed: none after it says anything
	}

	mu struct {
		sync.Mutex
		file    *vfs.File // open while refs > 0
		refs    int
		dropped bool
	}
}

func newSegment(fsys *vfs.FS, dir string, base int64) *segment {
	s := &segment{fs: fsys, dir: dir, base: base}
	s.maxTs.Store(-1)
	s.w.maxTsOffset = base
	s.w.firstTimestamp = -1
	return s
}

func segmentPath(dir string, base int64, suffix string) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", base, suffix))
}

func (s *segment) path(suffix string) string { return segmentPath(s.dir, s.base, suffix) }

func (s *segment) publish(end int64, size Position) {
	s.tip.Store(uint64(end-s.base)<<32 | uint64(size))
}

// published returns end offset and size from one load, so that both are from before or from after
// an append.
func (s *segment) published() (end int64, size Position) {
	tip := s.tip.Load()
	return s.base + int64(tip>>32), Position(tip & 0xffffffff)
}

// end returns the published end offset. Of a sealed segment the next one's base is the truth.
func (s *segment) end() int64 { return s.base + int64(s.tip.Load()>>32) }

// size returns where the published batches end in the file.
func (s *segment) size() Position { return Position(s.tip.Load() & 0xffffffff) }

// bytes returns the published size as an amount, for sums and limits.
func (s *segment) bytes() int64 { return int64(s.size()) }

// acquire returns the open .log; the caller releases it once. errDropped: the segment is gone from
// the log.
func (s *segment) acquire() (*vfs.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.file == nil {
		if s.mu.dropped {
			return nil, errDropped
		}
		file, err := s.fs.OpenWrite(s.path(logSuffix))
		if err != nil {
			return nil, storageError("opening a segment", err)
		}
		s.mu.file = file
	}
	s.mu.refs++
	return s.mu.file, nil
}

// release gives back what acquire gave. The last one closes the file: nothing has to be flushed by
// close, the syncer has acquired it too.
func (s *segment) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.refs--; s.mu.refs == 0 {
		_ = s.mu.file.Close() // read only, or synced
		s.mu.file = nil
	}
}

// retire ends the use of the object: its files are another object's, or nobody's, from here on.
// Readers go to the newest view; those that have acquired the file read on.
func (s *segment) retire() {
	s.mu.Lock()
	s.mu.dropped = true
	s.mu.Unlock()

	s.sealing.Lock() // waits for a write of the index files that is under way
	s.sealing.dropped = true
	s.sealing.Unlock()
	s.tail.drop()
	s.rest()
}

// drop takes the segment out of the log: its files get the suffix .deleted, in an order in which a
// crash leaves no .log without its indexes. A full disk may have no room for another name: they are
// removed then, which readers that hold them open do not notice either.
func (s *segment) drop(j *journaler) error {
	if err := j.revoke(s); err != nil {
		return err
	}
	s.retire()
	for _, suffix := range []string{logSuffix, indexSuffix, timeSuffix, txnSuffix} {
		err := s.fs.Rename(s.path(suffix), s.path(suffix+deletedSuffix))
		if noSpace(err) {
			err = s.fs.Remove(s.path(suffix))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return storageError("dropping a segment", err)
		}
	}
	return nil
}

// writerIndex returns the index in memory, which the writer needs, and loads it if it is not there.
// REQUIRES: the writer.
func (s *segment) writerIndex() (*index, error) {
	if x := s.mem.Load(); x != nil {
		return x, nil
	}
	x, err := s.loadIndex()
	if err != nil {
		// The disk does not give the index back. A new one stays in memory, and the keeper writes
		// it when the segment is sealed.
		if x, _, err = s.recount(s.size(), DefaultConfig().IndexIntervalBytes); err != nil {
			return nil, err
		}
	}
	s.mem.Store(x)
	return x, nil
}

func (s *segment) loadIndex() (*index, error) {
	x := &index{}
	var err error
	if x.offsets, err = s.fs.ReadFile(s.path(indexSuffix)); err != nil {
		return nil, storageError("loading an index", err)
	}
	if x.times, err = s.fs.ReadFile(s.path(timeSuffix)); err != nil {
		return nil, storageError("loading an index", err)
	}

	// Kafka makes its index files longer than their entries. The zeros at the end are none.
	x.offsets = x.offsets[:validOffsets(x.offsets, s.size())]
	x.times = x.times[:validTimes(x.times)]
	x.loaded = len(x.offsets)
	return x, nil
}

// floor returns a position at or before the first batch that ends at or after offset.
func (s *segment) floor(offset int64) (pos Position, err error) {
	if x := s.mem.Load(); x != nil {
		pos, loaded := x.floor(offset - s.base)
		if loaded == nil {
			return pos, nil
		}
		return s.search(bytes.NewReader(loaded), len(loaded)/offsetEntrySize, offset)
	}

	err = s.readIndex(indexSuffix, offsetEntrySize, func(file io.ReaderAt, n int) (err error) {
		pos, err = s.search(file, n, offset)
		return err
	})
	if err != nil && !errors.Is(err, errDropped) {
		// The disk does not give back a part of the index. The scan from the start is slow and
		// right, and the scrubber writes the file anew.
		return 0, nil
	}
	return pos, err
}

// indexTries is how many wrong entries of an index a search passes over before it leaves the index
// alone: damage is mostly one.
const indexTries = 3

// search finds in the first n entries of an offset index that was on disk the position of the last
// batch that ends at or below offset, 0 when there is none. An entry counts if a batch begins there
// that can be the one: a flipped bit must neither hide records nor make sound ones look damaged.
func (s *segment) search(index io.ReaderAt, n int, offset int64) (pos Position, err error) {
	for range indexTries {
		entry, i, err := searchFile(index, n, offsetEntrySize, offset-s.base, offsetKey)
		if err != nil || i < 0 {
			return 0, err
		}
		pos = entryPosition(entry[:])
		if ok, err := s.beginsAt(pos, offset); ok || err != nil {
			return pos, err
		}
		n = i
	}
	return 0, nil // the scan from the start is slow and right
}

// beginsAt reports whether a batch begins at pos, and at or below offset.
func (s *segment) beginsAt(pos Position, offset int64) (bool, error) {
	h := headerScan{s: s, pos: pos, end: s.size()}
	defer h.close()
	if !h.next() {
		if damage := (*CorruptionError)(nil); errors.As(h.err, &damage) {
			return false, nil
		}
		return false, h.err
	}
	return h.batch.Magic() == record.Magic2 && h.batch.BaseOffset() >= s.base && h.batch.BaseOffset() <= offset, nil
}

// timeFloor returns the greatest offset known to have a timestamp at or below ts with all before
// it, or base.
func (s *segment) timeFloor(ts int64) (int64, error) {
	if x := s.mem.Load(); x != nil {
		return s.base + x.timeFloor(ts), nil
	}
	entry, i, err := s.searchTimes(ts)
	if errors.Is(err, errDropped) {
		return 0, err
	}
	if err != nil || i < 0 { // an index that cannot be read hides nothing: see floor
		return s.base, nil
	}
	return s.base + offsetKey(entry[8:]), nil
}

// searchTimes finds the last entry of the time index on disk that is at or below ts, i -1 when
// there is none.
func (s *segment) searchTimes(ts int64) (entry [timeEntrySize]byte, i int, err error) {
	i = -1
	err = s.readIndex(timeSuffix, timeEntrySize, func(file io.ReaderAt, n int) (err error) {
		entry, i, err = searchFile(file, n, timeEntrySize, ts, timeKey)
		return err
	})
	return entry, i, err
}

// readIndex calls f with an index file on disk and how many entries it has.
func (s *segment) readIndex(suffix string, entrySize int, f func(file io.ReaderAt, n int) error) error {
	s.mu.Lock()
	dropped := s.mu.dropped
	s.mu.Unlock()
	if dropped {
		return errDropped
	}

	file, err := s.fs.Open(s.path(suffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the segment was dropped meanwhile: the read that follows notices
	}
	if err != nil {
		return storageError("searching an index", err)
	}

	size, err := file.Size()
	if err == nil {
		err = f(file, int(size)/entrySize)
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return storageError("searching an index", err)
	}
	return nil
}

// located is where a batch lies.
type located struct {
	pos    Position
	length int64
	base   int64 // its first offset
}

// locate finds the first batch that ends at or after offset, below size bytes. Without one, pos is
// size.
func (s *segment) locate(offset int64, size Position) (at located, found bool, err error) {
	start, err := s.floor(offset)
	if err != nil {
		return at, false, err
	}

	// The index has an entry for every index.interval.bytes only. From there the headers lead on
	// to the batch.
	h := headerScan{s: s, pos: start, end: size}
	defer h.close()
	for h.next() {
		if h.batch.LastOffset() >= offset {
			return located{h.at, h.batch.Size(), h.batch.BaseOffset()}, true, nil
		}
	}
	return located{pos: size}, false, h.err
}

// readBatch reads the batch at pos into memory.
func (s *segment) readBatch(pos Position, length int64) (record.Batch, error) {
	file, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer s.release()

	b := make([]byte, length)
	if _, err := file.ReadAt(b, int64(pos)); err != nil {
		if err == io.EOF {
			return nil, &CorruptionError{s.path(logSuffix), pos, -1, "batch cut short"}
		}
		return nil, storageError("reading a segment", err)
	}
	return record.Batch(b), nil
}
