package disks

import (
	"varve/internal/base/diskspace"
	"varve/internal/base/vfs"
	"varve/tiering"
)

// Emptiest returns the working log directory with the most bytes above its reserve; free is -1 if there is none.
func (s *Set) Emptiest() (path string, free int64) {
	free = -1
	for _, d := range s.dirs {
		total, usable := diskspace.Space(d.Path())
		minFree := tiering.MinFree(s.cfg.Settings.LogDirFreeMinBytes, total)
		usable += min(diskspace.Of(d.Path()).Status().CachedBytes(), minFree/2) // local copies make way
		if spare := usable - minFree; spare > free && d.Failure() == nil {
			path, free = d.Path(), spare
		}
	}
	return path, free
}

// Scratch returns a file in which a large backup waits for its upload, and how many bytes it may take.
func (s *Set) Scratch() (file *vfs.File, room int64, err error) {
	path, free := s.Emptiest()
	for _, d := range s.dirs {
		if d.Path() == path {
			file, err = d.Scratch()
		}
	}
	return file, free / 2, err
}
