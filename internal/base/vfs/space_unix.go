//go:build unix

package vfs

import "golang.org/x/sys/unix"

// Space returns the size of the volume of path, and how much of it this process can still use, in
// bytes. Both are -1 if that is not known.
func Space(path string) (total, usable int64) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return -1, -1
	}

	// Bavail leaves out the blocks that the file system reserves for root.
	return int64(st.Blocks) * int64(st.Bsize), int64(st.Bavail) * int64(st.Bsize)
}

// Usage identifies the volume of path, and returns its used and usable bytes as df does: reserved
// blocks are in neither.
func Usage(path string) (device uint64, used, usable int64, ok bool) {
	var file unix.Stat_t
	var st unix.Statfs_t
	if unix.Stat(path, &file) != nil || unix.Statfs(path, &st) != nil {
		return 0, 0, 0, false
	}
	//nolint:unconvert // the types differ between systems
	return uint64(file.Dev), int64(st.Blocks-st.Bfree) * int64(st.Bsize), int64(st.Bavail) * int64(st.Bsize), true
}
