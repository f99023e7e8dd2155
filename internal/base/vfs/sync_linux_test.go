package vfs

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// TestSyncAllEmptiesTheDrivesCache: also when only bytes were overwritten that the file had before,
// and the journal of the file system has nothing to say.
func TestSyncAllEmptiesTheDrivesCache(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			dir, device := loopDevice(t, kind)
			file, err := OS().Create(filepath.Join(dir, "log"))
			must(t, err)
			defer file.Close()
			_, err = file.WriteAt(make([]byte, 1<<20), 0)
			must(t, err)
			must(t, file.Sync())
			const rounds = 200
			before := flushes(t, device)
			for i := range int64(rounds) {
				_, err := file.WriteAt([]byte{1}, i)
				must(t, err)
				must(t, file.SyncAll())
			}
			if n := flushes(t, device) - before; n < rounds {
				t.Errorf("the drive emptied its cache %d times in %d rounds", n, rounds)
			}
		})
	}
}

// loopDevice makes a file system of its own until the test ends.
func loopDevice(t *testing.T, kind string) (dir, device string) {
	dir = filepath.Join(t.TempDir(), "mounted")
	image := dir + ".img"
	must(t, errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(image, nil, 0o600), os.Truncate(image, 400<<20)))
	if out, err := exec.Command("mkfs."+kind, "-q", image).CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED: mkfs.%s is missing: %v %s", kind, err, out)
	}
	if out, err := exec.Command("mount", "-o", "loop", image, dir).CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED: a loop device cannot be mounted (root and /dev/loop are needed): %v %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	mounts, err := os.ReadFile("/proc/mounts")
	must(t, err)
	for line := range strings.Lines(string(mounts)) {
		if f := strings.Fields(line); f[1] == dir {
			device = filepath.Base(f[0])
		}
	}
	return dir, device
}

// flushes is how often a block device was asked to empty its cache.
func flushes(t *testing.T, device string) int {
	t.Helper()
	stat, err := os.ReadFile("/sys/block/" + device + "/stat")
	must(t, err)
	f := strings.Fields(string(stat))
	if len(f) < 16 {
		t.Skipf("NOT TESTED: this kernel does not count flushes: %s", stat)
	}
	n, err := strconv.Atoi(f[15])
	must(t, err)
	return n
}
