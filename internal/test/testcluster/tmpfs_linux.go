package testcluster

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
)

// SmallDisk gives a broker a tmpfs of so many bytes. Where that is not possible the test is skipped.
func SmallDisk(t testing.TB, broker, bytes int) ClusterOption {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", bytes)); err != nil {
		t.Skipf("NOT TESTED: a tmpfs cannot be mounted: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return SetBroker(broker, "log.dirs", filepath.Join(dir, "log"))
}
