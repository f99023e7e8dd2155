package broker

import (
	"varve/internal/base/diskspace"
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
