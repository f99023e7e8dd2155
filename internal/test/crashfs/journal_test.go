package crashfs

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"varve/internal/base/vfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestPowerLoss keeps what was synced, and nothing else that is certain.
func TestPowerLoss(t *testing.T) {
	root := t.TempDir()
	j := NewJournal(root)
	f := j.FS()
	file, err := f.Create(filepath.Join(root, "log"))
	must(t, err)
	_, err = file.WriteAt([]byte("first"), 0)
	must(t, err)
	must(t, file.Sync())
	beforeName := j.Len()
	must(t, f.SyncDir(root))
	_, err = file.WriteAt([]byte("second"), 5)
	must(t, err)
	unsynced := j.Len()
	must(t, file.Sync())
	must(t, f.Rename(filepath.Join(root, "log"), filepath.Join(root, "old")))
	renamed := j.Len()
	must(t, f.SyncDir(root))
	must(t, file.Close())

	after := func(n int, name string) string {
		to := filepath.Join(t.TempDir(), "crashed")
		must(t, j.Crash(n, to, nil))
		b, err := os.ReadFile(filepath.Join(to, name))
		if errors.Is(err, os.ErrNotExist) {
			return "absent"
		}
		must(t, err)
		return string(b)
	}
	for _, c := range []struct {
		n          int
		name, want string
	}{
		{beforeName, "log", "absent"}, {unsynced, "log", "first"}, {renamed, "log", "firstsecond"},
		{renamed, "old", "absent"}, {j.Len(), "old", "firstsecond"}, {j.Len(), "log", "absent"},
	} {
		if got := after(c.n, c.name); got != c.want {
			t.Errorf("after %d operations %s holds %q, not %q", c.n, c.name, got, c.want)
		}
	}
	seen := map[string]bool{}
	for seed := range uint64(64) {
		to := filepath.Join(t.TempDir(), "crashed")
		must(t, j.Crash(unsynced, to, rand.New(rand.NewPCG(seed, 0))))
		b, err := os.ReadFile(filepath.Join(to, "log"))
		must(t, err)
		seen[string(b)] = true
	}
	if !seen["first"] || !seen["firstsecond"] || len(seen) < 3 {
		t.Errorf("by chance a crash leaves only %v", seen)
	}
}

func TestWriteFileReplacesInOneStep(t *testing.T) {
	t.Run("at once", func(t *testing.T) { testWriteFile(t, false) })
	t.Run("put off", func(t *testing.T) { testWriteFile(t, vfs.SyncAllReports()) })
}

// testWriteFile lets the power fail after each operation of a WriteFile, and wants the old content
// or the new one. With late what makes it durable is put off until CatchUp.
func testWriteFile(t *testing.T, late bool) {
	root := t.TempDir()
	j := NewJournal(root)
	fs := j.FS()
	path := filepath.Join(root, "file")
	must(t, fs.WriteFile(path, []byte("old"), true))
	done := j.Len()

	if late {
		fs.PutOff()
	}
	must(t, fs.WriteFile(path, []byte("new and longer"), true))
	if late {
		if done != j.Len()-3 {
			t.Errorf("%d operations, not create, truncate and write", j.Len()-done)
		}
		file, err := fs.Open(root)
		must(t, err)
		must(t, fs.CatchUp(file))
		must(t, file.Close())
	}

	for n := done; n <= j.Len(); n++ {
		for seed := range uint64(8) {
			to := filepath.Join(t.TempDir(), "crashed")
			must(t, j.Crash(n, to, rand.New(rand.NewPCG(seed, uint64(n)))))
			b, err := os.ReadFile(filepath.Join(to, "file"))
			must(t, err)
			if s := string(b); s != "old" && s != "new and longer" || n == j.Len() && s == "old" {
				t.Fatalf("after %d of %d operations the file holds %q", n, j.Len(), s)
			}
		}
	}
}
