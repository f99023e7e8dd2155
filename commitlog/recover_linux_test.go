package commitlog

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"varve/commitlog/record"
	"varve/internal/test/testenv"
)

// TestRecoveryReadsTheDisk: after a failed write the page cache has a record that the disk does not
// have. A restart does not take it for durable.
func TestRecoveryReadsTheDisk(t *testing.T) {
	testenv.CI(t)
	image := filepath.Join(testenv.DiskDir(t), "image")
	mounted := t.TempDir()
	if err := os.WriteFile(image, make([]byte, 16<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range [][]string{{"mkfs.ext4", "-q", image}, {"mount", "-o", "loop", image, mounted}} {
		if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
			t.Skipf("NOT TESTED: %v (root and /dev/loop are needed): %v %s", c, err, out)
		}
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", mounted).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})

	path := filepath.Join(mounted, "dir")
	value := []byte("the disk does not have this")
	d := openDir(t, path, DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, plain(5, 1), 1)
	mustAppend(t, l, record.NewBuilder().Add(1, nil, value).Build(), 1)
	closeDir(t, d)
	if err := os.Remove(filepath.Join(path, cleanName)); err != nil {
		t.Fatal(err)
	}

	disk, err := os.ReadFile(image)
	at := bytes.Index(disk, value)
	if err != nil || at < 0 {
		t.Fatalf("the record is at %d of the disk, %v", at, err)
	}
	flip(t, image, int64(at), 0xff) // behind the back of the file system
	if l := openLog(t, openDir(t, path, DirOptions{NodeID: 1}), "topic-0", DefaultConfig()); l.End() != 5 {
		t.Errorf("the log ends at %d: what only the page cache has counts", l.End())
	}
}
