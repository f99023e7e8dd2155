package vfs

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestHookRefuses(t *testing.T) {
	f := Hooked(func(op Op) error {
		if op.Kind == Write {
			return syscall.ENOSPC
		}
		return nil
	})
	file, err := f.Create(filepath.Join(t.TempDir(), "a"))
	must(t, err)
	if _, err := file.WriteAt([]byte("x"), 0); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("write: %v", err)
	}
	if n, err := file.Size(); n != 0 || err != nil {
		t.Fatalf("a refused write left %d bytes, %v", n, err)
	}
	must(t, file.Sync())
	must(t, file.Close())
}
