package cache

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"varve/metadata"
)

const (
	pinnedSuffix = ".pinned"
	// blockBytes is what the smallest file takes of a disk.
	blockBytes = 4096
)

// A pin is a file that is never evicted.
type pin struct {
	owner  metadata.TopicPartition
	length int64
	bytes  int64 // of the disk: whole blocks
}

func newPin(owner metadata.TopicPartition, length int64) pin {
	return pin{owner, length, (length + blockBytes - 1) / blockBytes * blockBytes}
}

func pinnedFile(owner metadata.TopicPartition, k Key) string {
	return fmt.Sprintf("%s-%d-%s-%d%s", owner.TopicID, owner.Partition, k.Segment, k.Chunk, pinnedSuffix)
}

// parsePinned is the inverse of pinnedFile.
func parsePinned(name string) (owner metadata.TopicPartition, k Key, ok bool) {
	const idLength = 36
	if len(name) <= idLength {
		return owner, k, false
	}

	// Whatever cannot be parsed here gives another name below.
	topic, _ := uuid.Parse(name[:idLength])
	digits, rest, _ := strings.Cut(name[idLength+1:], "-")
	partition, _ := strconv.ParseInt(digits, 10, 32)
	owner = metadata.TopicPartition{TopicID: topic, Partition: int32(partition)}
	k, _ = parseKey(strings.TrimSuffix(rest, pinnedSuffix) + suffix)
	return owner, k, pinnedFile(owner, k) == name
}

// PinCapacity returns how many bytes may be pinned: half of the cache.
func (d *Disk) PinCapacity() int64 {
	if d == nil {
		return 0
	}
	return d.capacity / 2
}

// PinnedBytes returns how much of Bytes is pinned.
func (d *Disk) PinnedBytes() int64 {
	if d == nil {
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.pinnedBytes
}

// PinGeneration changes whenever pinned files are lost or removed, except by RetainPinned.
func (d *Disk) PinGeneration() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.generation
}

// IsPinned reports whether k is.
func (d *Disk) IsPinned(k Key) bool {
	_, ok := d.pinOf(k)
	return ok
}

// PinnedLength returns how many bytes are pinned as k; 0: none.
func (d *Disk) PinnedLength(k Key) int64 {
	p, _ := d.pinOf(k)
	return p.length
}

func (d *Disk) pinOf(k Key) (p pin, ok bool) {
	if d == nil {
		return p, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	p, ok = d.mu.pins[k]
	return p, ok
}

// Pin writes data to the disk, and keeps it for owner whatever else is read. It fails if that exceeds PinCapacity.
//
// generation is the PinGeneration from before the caller learned that the segment is live. If that is over, Pin does
// nothing: an erasure may have removed the segment's files since.
func (d *Disk) Pin(generation int64, owner metadata.TopicPartition, k Key, data []byte) error {
	d.writing.Lock()
	defer d.writing.Unlock()
	if generation != d.PinGeneration() || d.IsPinned(k) {
		return nil
	}

	p := newPin(owner, int64(len(data)))
	if d.PinnedBytes()+p.bytes > d.PinCapacity() {
		return errors.New("half of varve.tier.cache.bytes is pinned already")
	}
	if err := d.writeFile(pinnedFile(owner, k), data, true); err != nil {
		return err
	}

	d.mu.Lock()
	d.addPinLocked(k, p)
	d.mu.seen.Remove(k)
	_, wasCached := d.mu.files.Remove(k)
	d.mu.Unlock()

	// A second copy would keep the records when the pinned one goes.
	if wasCached {
		if err := d.fs.Remove(filepath.Join(d.dir, k.file())); err != nil {
			return err
		}
	}
	return d.evict()
}

func (d *Disk) addPinLocked(k Key, p pin) {
	d.mu.pinnedBytes += p.bytes - d.mu.pins[k].bytes
	d.mu.pins[k] = p
}

// GetPinned returns the bytes that are pinned as k, or nil. If isSound refuses them, they are removed.
func (d *Disk) GetPinned(k Key, isSound func([]byte) bool) []byte {
	p, ok := d.pinOf(k)
	if !ok {
		return nil
	}
	path := filepath.Join(d.dir, pinnedFile(p.owner, k))
	data, err := d.fs.ReadFile(path)
	if err == nil && isSound(data) {
		return data
	}

	if d.IsPinned(k) { // or it was removed a moment ago
		d.warnDamaged(path, err)
		_ = d.unpin(func(_ metadata.TopicPartition, other Key) bool { return other == k }) // the next read tries again
	}
	return nil
}

// RetainPinned removes the pinned files that are not wanted. wanted is called under a mutex.
func (d *Disk) RetainPinned(wanted func(owner metadata.TopicPartition, segment uuid.UUID) bool) error {
	d.writing.Lock()
	defer d.writing.Unlock()
	return d.removePins(func(owner metadata.TopicPartition, k Key) bool { return !wanted(owner, k.Segment) })
}

// UnpinTopic removes the pinned files of a topic for good, and refuses those that are on their way.
func (d *Disk) UnpinTopic(topic metadata.TopicID) error {
	if d == nil {
		return nil
	}
	if err := d.unpin(func(owner metadata.TopicPartition, _ Key) bool { return owner.TopicID == topic }); err != nil {
		return err
	}
	return d.fs.SyncDir(d.dir)
}

// UnpinLargest removes the pinned files of whole partitions, the largest first, until it has freed so many bytes. It
// returns how many it has freed.
func (d *Disk) UnpinLargest(bytes int64) (freed int64, _ error) {
	if d == nil || bytes <= 0 {
		return 0, nil
	}
	sizes := map[metadata.TopicPartition]int64{}
	d.mu.Lock()
	for _, p := range d.mu.pins {
		sizes[p.owner] += p.bytes
	}
	d.mu.Unlock()

	chosen := map[metadata.TopicPartition]bool{}
	largestFirst := func(a, b metadata.TopicPartition) int { return cmp.Compare(sizes[b], sizes[a]) }
	for _, owner := range slices.SortedFunc(maps.Keys(sizes), largestFirst) {
		if freed < bytes {
			chosen[owner] = true
			freed += sizes[owner]
		}
	}
	if err := d.unpin(func(owner metadata.TopicPartition, _ Key) bool { return chosen[owner] }); err != nil {
		return 0, err
	}
	return freed, nil
}

// unpin is removePins in a new generation.
func (d *Disk) unpin(isChosen func(metadata.TopicPartition, Key) bool) error {
	d.writing.Lock()
	defer d.writing.Unlock()

	d.mu.Lock()
	d.mu.generation++
	d.mu.Unlock()
	return d.removePins(isChosen)
}

// removePins removes the chosen files. One that stays on the disk stays pinned, so that it is tried again.
// REQUIRES: writing.
func (d *Disk) removePins(isChosen func(metadata.TopicPartition, Key) bool) (failed error) {
	chosen := map[Key]pin{}
	d.mu.Lock()
	for k, p := range d.mu.pins {
		if isChosen(p.owner, k) {
			chosen[k] = p
			delete(d.mu.pins, k)
			d.mu.pinnedBytes -= p.bytes
		}
	}
	d.mu.Unlock()

	for k, p := range chosen {
		err := d.fs.Remove(filepath.Join(d.dir, pinnedFile(p.owner, k)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = err
			d.mu.Lock()
			d.addPinLocked(k, p)
			d.mu.Unlock()
		}
	}
	return failed
}
