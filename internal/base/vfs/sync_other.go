//go:build unix && !linux

package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

func fdatasync(fd int) error { return unix.Fsync(fd) }
func syncfs(int) error       { return unix.ENOSYS }
func dropCache(int) error    { return nil }

func writeBack(int, int64, int64) error { return nil }
func isLastReference(*os.File) bool     { return false }

// Platforms other than Linux are for development: on some of them fsync leaves bytes in the drive.

// tryLock locks the open file.
func tryLock(fd int) error { return unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB) }

// SyncAllReports returns false: SyncAll does not work here at all.
func SyncAllReports() bool { return false }
