package disks

import (
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/vfs"
	"varve/internal/cluster/unwritable"
)

const (
	// A directory is full below fullBytes of free space, or once a write has found none, and until it has
	// room for resumeBytes. The gap keeps its replicas from flapping.
	fullBytes   = 1 << 20
	resumeBytes = 4 << 20
	// fullChecks in a row must find it so: the space budget may free space in between.
	fullChecks = 2
)

// A fullDetector finds out whether a log directory is full.
type fullDetector struct {
	path  string
	fs    *vfs.FS // the directory's
	space func(path string) (total, usable int64)

	checking atomic.Bool
	failures atomic.Int64 // checks in a row that found no room
}

// poll returns what the checks so far have found, and starts the next. That may hang with the disk.
func (d *fullDetector) poll() (full bool) {
	if d.checking.CompareAndSwap(false, true) {
		go func() {
			defer d.checking.Store(false)
			d.check()
		}()
	}
	return d.isFull()
}

func (d *fullDetector) isFull() bool { return d.failures.Load() >= fullChecks }

func (d *fullDetector) check() {
	total, usable := d.space(d.path)
	if total <= 0 {
		usable = resumeBytes // unknown: only writes tell
	}
	suspect := d.fs.RanOutOfSpace() || usable < fullBytes || d.failures.Load() > 0
	if suspect && (usable < resumeBytes || !d.canWrite()) {
		d.failures.Add(1)
	} else {
		d.failures.Store(0)
	}
}

// canWrite tries it out, because the free space shows neither all quotas nor a lack of inodes.
func (d *fullDetector) canWrite() bool {
	path := filepath.Join(d.path, uuid.NewString()+".tmp")
	file, err := d.fs.Create(path)
	if err != nil {
		return false
	}
	err = d.fs.Remove(path)
	block := make([]byte, 64<<10)
	for at := 0; at < resumeBytes && err == nil; at += len(block) {
		_, err = file.WriteAt(block, int64(at))
	}
	return file.Close() == nil && err == nil
}

// States returns the state of each of log.dirs, without waiting for a disk.
func (s *Set) States() (states []unwritable.Dir) {
	for _, path := range s.cfg.Settings.LogDirs {
		// The id of a directory that could not be opened is unknown.
		state := unwritable.Dir{ID: uuid.NewSHA1(uuid.Nil, []byte(path)), Path: path}
		i := slices.IndexFunc(s.dirs, func(d *commitlog.Dir) bool { return d.Path() == path })
		if i >= 0 {
			state.ID = s.dirs[i].ID()
		}
		if i < 0 || s.dirs[i].Failure() != nil {
			state.Reason = unwritable.Failed
		} else if s.fullness[i].poll() {
			state.Reason = unwritable.Full
		}
		states = append(states, state)
	}
	return states
}
