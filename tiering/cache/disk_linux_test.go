package cache_test

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLeavesNoDirtyPages(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := open(t, dir, nil)
	fetched(d, 1)
	d.Close()

	file, err := os.Open(filepath.Join(dir, segment.String()+"-1.chunk"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var pages unix.Cachestat_t
	if err := unix.Cachestat(uint(file.Fd()), &unix.CachestatRange{}, &pages, 0); err != nil {
		t.Skip("this kernel does not count dirty pages: ", err)
	}
	if pages.Dirty > 0 {
		t.Errorf("the chunk has %+v", pages)
	}
}
