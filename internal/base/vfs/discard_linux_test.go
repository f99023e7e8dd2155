package vfs

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

func TestDiscardShrinksOnlyWhatNobodyCanRead(t *testing.T) {
	t.Parallel()
	if os.Getpagesize() != 4096 {
		t.Skip("files are freed at once with this page size")
	}
	const size = 3*shrinkBytes + 1
	for name, c := range map[string]struct {
		use  func(t *testing.T, path string) error
		left int64
	}{
		"unused": {func(*testing.T, string) error { return nil }, shrinkBytes},
		"linked": {func(t *testing.T, path string) error { return os.Link(path, t.TempDir()+"/backup") }, size},
		"open": {func(t *testing.T, path string) error {
			reader, err := os.Open(path)
			t.Cleanup(func() { reader.Close() })
			return err
		}, size},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "0.log")
			if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := c.use(t, path); err != nil {
				t.Fatal(err)
			}
			left := int64(size)
			err := OS().discard(dir, func(f *os.File) {
				shrink(f)
				info, _ := f.Stat()
				left = info.Size()
			})
			if err != nil || OS().Exists(dir) || left != c.left {
				t.Errorf("%s: %v, and %d bytes were left to the last close, want %d", name, err, left, c.left)
			}
		})
	}
}
