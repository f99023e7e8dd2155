package cache

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/lru"
	"varve/internal/base/vfs"
)

const (
	// maxSeen is how many chunks that were fetched once are remembered: some hundred GiB of
	// history.
	maxSeen = 1 << 16
	// maxQueue bounds the chunks that wait to be written. What finds no room is not kept: it will
	// be offered again.
	maxQueue = 4
	// failurePause is how long nothing is written after a write failed, as it does on a full disk.
	failurePause = time.Minute
	// keepTimeout is for how long a disk that hangs can hold up a read from the bucket.
	keepTimeout = time.Second
	// pieceBytes is how much of a chunk a producer's sync may have to wait for.
	pieceBytes = 256 << 10
	// maxPause bounds the wait after a chunk, which Close has to sit out.
	maxPause = 100 * time.Millisecond

	suffix = ".chunk"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A Key names a chunk of one upload attempt: what it holds never changes.
type Key struct {
	Segment uuid.UUID
	Chunk   int
}

func (k Key) file() string { return fmt.Sprintf("%s-%d%s", k.Segment, k.Chunk, suffix) }

// parseKey is the inverse of file.
func parseKey(name string) (k Key, ok bool) {
	// A name has a UUID of 36 characters, a dash, and a number of one digit or more.
	rest, ok := strings.CutSuffix(name, suffix)
	if !ok || len(rest) < 38 {
		return k, false
	}
	id, err := uuid.Parse(rest[:36])
	if err != nil {
		return k, false
	}
	k.Segment = id

	// Sscanf also takes numbers that file does not write, such as 007.
	_, err = fmt.Sscanf(rest[36:], "-%d", &k.Chunk)
	return k, err == nil && k.file() == name
}

// Disk is a disk cache of chunks. It is safe for concurrent use, and so is a nil *Disk, which holds
// nothing.
type Disk struct {
	dir      string
	capacity int64
	fs       *vfs.FS
	log      *slog.Logger

	writes chan write // closed by Close
	writer sync.WaitGroup
	// writing is held, also over I/O, while a chunk is written or the cache is cleared. Readers do
	// not take it.
	writing    sync.Mutex
	generation atomic.Int64 // see Generation; it changes under writing

	mu struct {
		sync.Mutex
		files   lru.List[Key, int64] // lengths, which are the weights
		seen    lru.List[Key, int64] // offered at the time
		offered int64                // bytes of all chunks that the bucket has brought

		pins        map[Key]pin
		pinnedBytes int64
		generation  int64 // see PinGeneration
	}
}

type write struct {
	key        Key
	data       []byte
	generation int64 // the write is void once that is over
}

// Options of a disk cache.
type Options struct {
	Capacity int64   // varve.tier.cache.bytes
	FS       *vfs.FS // nil: the plain file system
	Logger   *slog.Logger
}

// Open opens the cache in dir, which is the cache's own, with what an earlier one left there. Close
// ends it.
func Open(dir string, o Options) (*Disk, error) {
	d := &Disk{dir: dir, capacity: o.Capacity, fs: o.FS, log: o.Logger, writes: make(chan write, maxQueue)}
	d.mu.pins = map[Key]pin{}
	if d.fs == nil {
		d.fs = vfs.OS()
	}
	if d.log == nil {
		d.log = slog.New(slog.DiscardHandler)
	}

	if err := d.load(); err != nil {
		return nil, fmt.Errorf("the disk cache of the tier: %w", err)
	}

	d.writer.Go(d.write)
	return d, nil
}

// load lists the chunks that are in the directory, the oldest first. It removes other files: they
// are half written.
func (d *Disk) load() error {
	if err := d.fs.Mkdir(d.dir); err != nil {
		return err
	}
	entries, err := d.fs.ReadDir(d.dir)
	if err != nil {
		return err
	}

	type found struct {
		key     Key
		size    int64
		written time.Time
	}
	var all []found
	for _, e := range entries {
		k, ok := parseKey(e.Name())
		owner, pinnedKey, isPinned := parsePinned(e.Name())
		info, err := e.Info()
		if !ok && !isPinned || err != nil || !info.Mode().IsRegular() {
			if err := d.fs.RemoveAll(filepath.Join(d.dir, e.Name())); err != nil {
				return err
			}
			continue
		}
		if isPinned {
			d.addPinLocked(pinnedKey, newPin(owner, info.Size()))
		} else {
			all = append(all, found{k, info.Size(), info.ModTime()})
		}
	}

	// The capacity may have been lowered.
	if _, err := d.UnpinLargest(d.mu.pinnedBytes - d.PinCapacity()); err != nil {
		return err
	}

	// The files that were written last were used last, as far as anybody knows.
	slices.SortFunc(all, func(a, b found) int {
		return cmp.Or(a.written.Compare(b.written), cmp.Compare(a.key.Chunk, b.key.Chunk))
	})
	for _, f := range all {
		d.mu.files.Put(f.key, f.size, f.size)
	}
	return d.evict()
}

// Close writes what waits to be written and ends the cache. It comes after the last Offer and Keep.
func (d *Disk) Close() {
	if d == nil {
		return
	}
	close(d.writes)
	d.writer.Wait()
}

// Get returns the bytes of a chunk whose length and CRC32C are as given, nil when it is not there.
// A file with other bytes is removed.
func (d *Disk) Get(k Key, length int, crc uint32) []byte {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	_, ok := d.mu.files.Get(k)
	d.mu.Unlock()
	if !ok {
		return nil
	}

	// The file is read without the lock, so that a slow disk does not hold up other readers.
	path := filepath.Join(d.dir, k.file())
	data, err := d.fs.ReadFile(path)
	if err == nil && len(data) == length && crc32.Checksum(data, castagnoli) == crc {
		return data
	}

	d.mu.Lock()
	_, ok = d.mu.files.Remove(k)
	d.mu.Unlock()
	if ok { // or it was evicted a moment ago
		d.warnDamaged(path, err)
		_ = d.fs.Remove(path)
	}
	return nil
}

func (d *Disk) warnDamaged(path string, err error) {
	d.log.Warn("damaged file of the disk cache dropped", "path", path, "error", err,
		"hint", "nothing to do: its records come from the bucket again")
}

// Offer notes that the bucket has brought a chunk, and keeps the chunk the second time. data may
// not be changed afterwards.
func (d *Disk) Offer(k Key, data []byte) { d.offer(k, data, false) }

// OfferReplayed is Offer for a chunk of a consumer that reads in order. It is kept only if the bucket has brought less
// than the cache's capacity since the last time. A longer replay would push out its own chunks before it comes back.
func (d *Disk) OfferReplayed(k Key, data []byte) { d.offer(k, data, true) }

func (d *Disk) offer(k Key, data []byte, replayed bool) {
	generation := d.Generation()
	if d == nil || !d.admit(k, int64(len(data)), replayed) {
		return
	}

	// A consumer waits for this chunk, and must not wait for the disk, too. A chunk
	// that finds the queue full is offered again when the bucket brings it again.
	select {
	case d.writes <- write{k, data, generation}:
	default:
	}
}

// Keep stores a chunk that leaves memory before its consumer has read it, also if the bucket has brought it only once.
// It waits for room in the queue, for keepTimeout at most. data may not be changed afterwards.
//
// generation is the Generation from before the caller learned that the segment is live. If that is over, nothing is
// stored: an erasure may have emptied the cache since.
func (d *Disk) Keep(generation int64, k Key, data []byte) {
	if d == nil || generation != d.Generation() || int64(len(data)) > d.capacity || d.Has(k) || d.IsPinned(k) {
		return
	}

	timeout := time.NewTimer(keepTimeout)
	defer timeout.Stop()
	select {
	case d.writes <- write{k, data, generation}:
	case <-timeout.C:
	}
}

// Generation is never negative, and changes whenever the unpinned chunks are cleared.
func (d *Disk) Generation() int64 {
	if d == nil {
		return 0
	}
	return d.generation.Load()
}

// admit notes that a chunk was offered. keep is true if it was offered before, and is not in the
// cache.
func (d *Disk) admit(k Key, size int64, replayed bool) (keep bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, pinned := d.mu.pins[k]; pinned || size > d.capacity || d.mu.files.Has(k) {
		return false
	}

	// The first time a chunk is only noted. Otherwise one replay of a topic would push
	// out the chunks for which others come back.
	d.mu.offered += size
	before, seen := d.mu.seen.Get(k)
	keep = seen && (!replayed || d.mu.offered-before <= d.capacity)

	d.mu.seen.Put(k, d.mu.offered, 1)
	if d.mu.seen.Len() > maxSeen {
		d.mu.seen.Evict()
	}
	return keep
}

// write writes what was admitted, one file after the other, and leaves the disk to others half of the time.
func (d *Disk) write() {
	var paused time.Time
	for w := range d.writes {
		began := time.Now()
		if began.Before(paused) {
			continue
		}
		if err := d.storeIfCurrent(w); err != nil {
			paused = time.Now().Add(failurePause)
			d.log.Warn("disk cache of the tier not written", "dir", d.dir, "error", err,
				"hint", "reads come from the bucket; it is tried again in a minute")
		}
		time.Sleep(min(time.Since(began), maxPause))
	}
}

// writeThrough leaves no dirty pages. The kernel would write up to the whole cache at once, every half minute.
func writeThrough(f *vfs.File, data []byte) error {
	var offset int64
	for piece := range slices.Chunk(data, pieceBytes) {
		if _, err := f.WriteAt(piece, offset); err != nil {
			return err
		}
		if err := f.WriteBack(offset, pieceBytes); err != nil {
			return err
		}
		offset += pieceBytes
	}
	return nil
}

// writeFile gives a file its name once it is whole. Unless it is synced, a crash may leave it without its bytes,
// which Get finds out.
func (d *Disk) writeFile(name string, data []byte, synced bool) error {
	path := filepath.Join(d.dir, name)
	tmp := strings.TrimSuffix(path, filepath.Ext(path)) + ".tmp"
	f, err := d.fs.Create(tmp)
	if err != nil {
		return err
	}

	err = writeThrough(f, data)
	if err == nil && synced {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = d.fs.Rename(tmp, path)
	}
	if err != nil {
		_ = d.fs.Remove(tmp)
	}
	return err
}

// store writes one chunk and evicts what has no room any more.
func (d *Disk) store(w write) error {
	if err := d.writeFile(w.key.file(), w.data, false); err != nil {
		return err
	}

	d.mu.Lock()
	d.mu.files.Put(w.key, int64(len(w.data)), int64(len(w.data)))
	d.mu.seen.Remove(w.key)
	d.mu.Unlock()
	return d.evict()
}

// evict removes the least recently used files until the others fit.
func (d *Disk) evict() error {
	for {
		d.mu.Lock()
		if d.mu.files.Weight() <= max(d.capacity-d.mu.pinnedBytes, 0) {
			d.mu.Unlock()
			return nil
		}
		k, _ := d.mu.files.Evict()
		d.mu.Unlock()

		if err := d.fs.Remove(filepath.Join(d.dir, k.file())); err != nil {
			return err
		}
	}
}

// Bytes is what the cache holds.
func (d *Disk) Bytes() int64 {
	if d == nil {
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.files.Weight() + d.mu.pinnedBytes
}

// Has reports whether an unpinned chunk is there, which is no use of it. A nil *Disk has none.
func (d *Disk) Has(k Key) bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.files.Has(k)
}
