package broker

import (
	"varve/internal/base/diskspace"
	"varve/tiering/cache"
)

// cacheBytes returns the capacity of the disk cache, whose default would fill a small disk.
func (b *broker) cacheBytes() int64 {
	const smallDisk, share = 10 << 30, 10
	if total, _ := diskspace.Space(b.cfg.LogDirs[0]); total > 0 && total < smallDisk {
		return min(b.cfg.TierCacheBytes, total/share)
	}
	return b.cfg.TierCacheBytes
}

// minReclaimedPins is how much has to be pinned for a full disk to take it. Less would not help producers.
const minReclaimedPins = 1 << 20

// freeSpace is disks.Sweeper.DropKept, unless the disk cache can at least double the free space.
func (b *broker) freeSpace(path string) (logs int) {
	_, usable := diskspace.Space(path)
	reclaimer := cacheReclaimer{b.cfg.LogDirs[0], b.cache}
	kept := min(b.cache.PinnedBytes(), minReclaimedPins)
	if spare := reclaimer.Reclaimable(path) - kept; spare > max(usable, 0) {
		if freed := reclaimer.Reclaim(path, max(usable, 1)); freed > 0 {
			return 0
		}
	}
	return b.sweeper.DropKept(path)
}

// A cacheReclaimer gives up the disk cache, which is in the log directory dir, for reservations.
type cacheReclaimer struct {
	dir   string
	cache *cache.Disk // may be nil
}

// Reclaimable implements reserve.Reclaimer.
func (c cacheReclaimer) Reclaimable(dir string) int64 {
	if dir != c.dir {
		return 0
	}
	return c.cache.Bytes()
}

// Reclaim implements reserve.Reclaimer. It drops all unpinned chunks, and then as few partitions as it can.
func (c cacheReclaimer) Reclaim(dir string, bytes int64) int64 {
	if dir != c.dir {
		return 0
	}
	freed := max(c.cache.Bytes()-c.cache.PinnedBytes(), 0)
	if freed > 0 && c.cache.ClearUnpinned() != nil {
		return 0
	}
	unpinned, _ := c.cache.UnpinLargest(bytes - freed) // 0 after an error
	return freed + unpinned
}
