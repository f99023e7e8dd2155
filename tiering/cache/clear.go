package cache

import (
	"path/filepath"

	"varve/internal/base/lru"
	"varve/metadata"
)

// Clear removes every file from the disk, also the pinned ones.
func (d *Disk) Clear() error {
	if d == nil {
		return nil
	}
	if err := d.unpin(func(metadata.TopicPartition, Key) bool { return true }); err != nil {
		return err
	}
	return d.ClearUnpinned()
}

// ClearUnpinned removes the chunks that are not pinned, also those that wait to be written. A chunk that is on
// its way from the bucket meanwhile counts as offered for the first time, and is not kept.
func (d *Disk) ClearUnpinned() error {
	if d == nil {
		return nil
	}
	d.writing.Lock()
	defer d.writing.Unlock()

	d.mu.Lock()
	d.mu.files = lru.List[Key, int64]{}
	d.mu.seen = lru.List[Key, int64]{}
	d.mu.Unlock()
	d.generation.Add(1)

	entries, err := d.fs.ReadDir(d.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if _, k, ok := parsePinned(e.Name()); ok && d.IsPinned(k) {
			continue
		}
		if err := d.fs.RemoveAll(filepath.Join(d.dir, e.Name())); err != nil {
			return err
		}
	}
	return d.fs.SyncDir(d.dir)
}

// storeIfCurrent is store, unless the cache was cleared since the chunk was offered, or has it by now.
func (d *Disk) storeIfCurrent(w write) error {
	d.writing.Lock()
	defer d.writing.Unlock()

	if w.generation != d.Generation() || d.Has(w.key) || d.IsPinned(w.key) {
		return nil
	}
	return d.store(w)
}
