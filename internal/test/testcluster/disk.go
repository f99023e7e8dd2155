package testcluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
	"unsafe"
)

// A Disk is an ext4 file system of its own, in a file, whose power can be cut.
type Disk struct{ image, Path string }

// NewDisk mounts one at path, until the test ends; without root or loop devices the test is
// skipped.
func NewDisk(t testing.TB, path string) *Disk {
	t.Helper()
	d := &Disk{path + ".img", path}

	// The image is a sparse file: of its 256 MiB it takes up only what is written.
	if err := errors.Join(os.Mkdir(d.Path, 0o755), os.WriteFile(d.image, nil, 0o600),
		os.Truncate(d.image, 256<<20)); err != nil {
		t.Fatal(err)
	}

	if out, err := exec.Command("mkfs.ext4", "-q", "-F", d.image).CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED: no power can be cut here, for mkfs.ext4 is missing: %v %s", err, out)
	}

	if err := d.mount(); err != nil {
		t.Skipf("NOT TESTED: no power can be cut here, for a loop device cannot be mounted (root and /dev/loop are "+
			"needed): %v", err)
	}

	t.Cleanup(func() { _ = d.unmount() })
	return d
}

func (d *Disk) mount() error {
	if out, err := exec.Command("mount", "-o", "loop", d.image, d.Path).CombinedOutput(); err != nil {
		return fmt.Errorf("mount: %w: %s", err, out)
	}
	return nil
}

func (d *Disk) unmount() error {
	if out, err := exec.Command("umount", d.Path).CombinedOutput(); err != nil {
		return fmt.Errorf("umount: %w: %s", err, out)
	}
	return nil
}

// Hang makes all writes and syncs of the disk wait for a while. Reads go on.
func (d *Disk) Hang(t testing.TB, during time.Duration) {
	t.Helper()
	const freeze, thaw = 0xc0045877, 0xc0045878 // FIFREEZE, FITHAW
	f, err := os.Open(d.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), freeze, 0); errno != 0 {
		t.Skipf("NOT TESTED: no disk can be held up here, for the kernel refuses: %v", errno)
	}

	time.Sleep(during)
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), thaw, 0); errno != 0 {
		t.Fatalf("%s stays frozen: %v", d.Path, errno)
	}
}

// CutPower loses all that is not on the disk, its journal included; every write gets EIO from now
// on.
func (d *Disk) CutPower(t testing.TB) {
	t.Helper()
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN
	f, err := os.Open(d.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	// Other flags have the kernel write the journal first. A power cut does not.
	flags := uint32(noLogFlush)
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), shutdown,
		uintptr(unsafe.Pointer(&flags))); errno != 0 {
		t.Skipf("NOT TESTED: no power can be cut here, for the kernel refuses: %v", errno)
	}
}

// ComeBack mounts it again, as after the power has returned.
func (d *Disk) ComeBack(t testing.TB) {
	t.Helper()
	Eventually(t, patience, d.unmount) // the last descriptors may be closing
	if err := d.mount(); err != nil {
		t.Fatal(err)
	}
}
