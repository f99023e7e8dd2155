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

// freeSpace is disks.Sweeper.DropKept, unless emptying the disk cache at least doubles the free space.
func (b *broker) freeSpace(path string) (logs int) {
	if _, usable := diskspace.Space(path); path == b.cfg.LogDirs[0] && b.cache.Bytes() > usable {
		if b.cache.Clear() == nil {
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

// Reclaim implements reserve.Reclaimer. It empties the whole cache.
func (c cacheReclaimer) Reclaim(dir string, _ int64) int64 {
	bytes := c.Reclaimable(dir)
	if bytes == 0 {
		return 0
	}
	if err := c.cache.Clear(); err != nil {
		return 0
	}
	return bytes
}
