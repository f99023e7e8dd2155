package vfs

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

func fdatasync(fd int) error { return unix.Fdatasync(fd) }
func writeBack(fd int, offset, n int64) error {
	return unix.SyncFileRange(fd, offset, n, unix.SYNC_FILE_RANGE_WRITE|unix.SYNC_FILE_RANGE_WAIT_AFTER)
}

func dropCache(fd int) error { return unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) }

// syncfs makes everything on the file system of fd durable. The kernel's syncfs writes it to the
// drive, and ext4 then always has the drive empty its cache. XFS does so only if its journal has
// something new, which is not the case after bytes of a file were overwritten. There an fdatasync
// of any file empties the cache.
func syncfs(fd int) error {
	if err := unix.Syncfs(fd); err != nil {
		return err
	}

	var at unix.Statfs_t
	if err := unix.Fstatfs(fd, &at); err == nil && int64(at.Type) == unix.EXT4_SUPER_MAGIC {
		return nil
	}
	return unix.Fdatasync(fd)
}

// isLastReference reports whether file has no name and is open nowhere else. Only then is a write lease granted.
func isLastReference(file *os.File) bool {
	var stat unix.Stat_t
	return control(file, "lease", func(fd int) error {
		for _, lease := range []int{unix.F_WRLCK, unix.F_UNLCK} {
			if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, lease); err != nil {
				return err
			}
		}
		return unix.Fstat(fd, &stat)
	}) == nil && stat.Nlink == 0
}

// tryLock locks the open file description.
func tryLock(fd int) error {
	return unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
}

// SyncAllReports returns true if SyncAll returns an error when writes have failed. The kernel does
// that from Linux 5.8 on.
func SyncAllReports() bool {
	var name unix.Utsname
	if unix.Uname(&name) != nil {
		return false
	}

	var major, minor int
	n, _ := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor)
	return n == 2 && (major > 5 || major == 5 && minor >= 8)
}
