//go:build !unix

package vfs

// Space is unknown here.
func Space(string) (total, usable int64) { return -1, -1 }

// Usage is unknown here.
func Usage(string) (device uint64, used, usable int64, ok bool) { return 0, 0, 0, false }
