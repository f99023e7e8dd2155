package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

var errNoSimulatedDisk = errors.New("the simulated disk needs Linux, root, FUSE, a loop device and mkfs.ext4")

// written is what a block device has written so far.
type written struct{ writes, bytes float64 }

// readDevice returns the kernel's counters of the device that holds dir.
func readDevice(dir string) (written, error) {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return written{}, err
	}
	device := uint64(stat.Dev) //nolint:unconvert // the type differs between systems
	raw, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	if err != nil {
		return written{}, err
	}
	var other, writes, sectors float64
	_, err = fmt.Sscan(string(raw), &other, &other, &other, &other, &writes, &other, &sectors)
	return written{writes, 512 * sectors}, err
}

// A deviceSample measures the writes of the device that holds a directory, whoever causes them.
type deviceSample struct {
	dir    string
	before written
	err    error // why before is unknown
}

func beginDevice(dir string) deviceSample {
	before, err := readDevice(dir)
	return deviceSample{dir, before, err}
}

// end adds the figures of a load that has produced so many bytes in so many seconds, or prints why they are unknown.
func (s deviceSample) end(f figures, seconds, bytes float64) {
	syscall.Sync() // writes that a broker has left to the kernel count, too
	after, err := readDevice(s.dir)
	err = errors.Join(s.err, err)
	if err == nil && after.writes == s.before.writes {
		err = errors.New("the device keeps no statistics")
	}
	if err != nil {
		fmt.Println("device writes are not measured:", err)
		return
	}

	f[deviceWrites] = (after.writes - s.before.writes) / seconds
	f[amplification] = (after.bytes - s.before.bytes) / bytes
}

// aboutDevice says what the device writes of a sustained load include.
func (o options) aboutDevice() string {
	deviceOf := func(dir string) string { return firstLine("findmnt", "-no", "SOURCE", "-T", dir) }
	return fmt.Sprintf("Device writes are those of %s, with the logs and Postgres. The bucket is in %s, on %s.",
		deviceOf(o.dir), *bucketDir, deviceOf(*bucketDir))
}

// startVarveOnSlowDisk returns a broker, and where the disk of its logs is mounted. Its Postgres
// stays on the real disk.
func startVarveOnSlowDisk(binary, dir string) (*broker, string, error) {
	disk, remove, err := mountSlowDisk(dir)
	if err != nil {
		return nil, "", fmt.Errorf("%w: %w", errNoSimulatedDisk, err)
	}
	b, err := startVarve(binary, dir,
		[]string{"listeners=PLAINTEXT://127.0.0.1:0", "log.dirs=" + filepath.Join(disk, "log")})
	if err != nil {
		return nil, "", errors.Join(err, remove())
	}
	b.afterStop(remove)
	return b, disk, nil
}
