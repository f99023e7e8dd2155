package vfs_test

import (
	"path/filepath"
	"testing"

	"varve/internal/base/vfs"
)

// TestStuck: a disk that lets writes or syncs wait is stuck until one of them ends.
func TestStuck(t *testing.T) {
	for kind, do := range map[vfs.Kind]func(*vfs.File) error{
		vfs.Write: func(f *vfs.File) error { _, err := f.WriteAt([]byte("sand"), 0); return err },
		vfs.Sync:  (*vfs.File).Sync,
	} {
		// Operations of this kind wait in the hook until the test answers for the disk.
		begun := make(chan struct{})
		answer := make(chan struct{})
		ended := make(chan error)
		fs := vfs.Hooked(func(op vfs.Op) error {
			if op.Kind == kind {
				begun <- struct{}{}
				<-answer
			}
			return nil
		})
		file, err := fs.Create(filepath.Join(t.TempDir(), "file"))
		if err != nil {
			t.Fatal(err)
		}

		look := func(want ...int) {
			t.Helper()
			for _, n := range want {
				writes, syncs := fs.Stuck()
				if kind == vfs.Sync {
					writes, syncs = syncs, writes
				}
				if writes != n || syncs != 0 {
					t.Errorf("%s: stuck for %d looks, want %d; the other kind: %d", kind, writes, n, syncs)
				}
			}
		}

		// Two operations wait. When one of them ends, the disk has answered, and the other one
		// counts anew.
		look(0, 0)
		for range 2 {
			go func() { ended <- do(file) }()
			<-begun
		}
		look(1, 2, 3)
		for _, still := range [][]int{{0, 1, 2}, {0, 0}} {
			answer <- struct{}{}
			if err := <-ended; err != nil {
				t.Error(err)
			}
			look(still...)
		}
		if err := file.Close(); err != nil {
			t.Error(err)
		}
	}
}
