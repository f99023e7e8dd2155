package vfs

import (
	"maps"
	"slices"
	"sync"
)

// late is what a file system has put off since PutOff.
type late struct {
	mu      sync.Mutex
	pending bool                // something was put off
	over    bool                // CatchUp has begun: nothing more is put off
	paths   map[string]struct{} // files of WriteFile that still have their temporary names
}

// PutOff begins a time in which Sync, SyncDir and WriteFile make nothing durable. CatchUp ends it,
// and does that for all files together, with two calls instead of several for each. Until then the
// files of WriteFile have temporary names, and a crash may lose any part of what was written.
// REQUIRES: SyncAllReports.
func (f *FS) PutOff() { f.late.Store(&late{paths: map[string]struct{}{}}) }

// CatchUp makes everything durable that was put off. file is any file on the same file system, as
// for SyncAll. The bytes are durable before files get their names.
func (f *FS) CatchUp(file *File) error {
	l := f.late.Swap(nil)
	if l == nil {
		return nil
	}

	// A putOff that took l before the swap finds over set, or is done by now. If over is
	// set, its caller syncs the file itself.
	l.mu.Lock()
	l.over = true
	l.mu.Unlock()

	if !l.pending {
		return nil
	}

	if err := file.SyncAll(); err != nil || len(l.paths) == 0 {
		return err
	}

	// A file that was renamed before its bytes were durable could be empty after a crash,
	// and the old content gone.
	for _, path := range slices.Sorted(maps.Keys(l.paths)) {
		if err := f.Rename(path+temporary, path); err != nil {
			return err
		}
	}

	// The new names are not durable yet.
	return file.SyncAll()
}

// putOff puts a sync off, and also the renaming of a temporary file to path, unless path is "". It
// returns false if nothing is put off now: then the caller has to do it.
func (f *FS) putOff(path string) bool {
	l := f.late.Load()
	if l == nil {
		return false
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.over {
		return false
	}

	l.pending = true
	if path != "" {
		l.paths[path] = struct{}{}
	}
	return true
}
