package disks

import (
	"varve/internal/base/diskspace"
	"varve/internal/base/reserve"
	"varve/internal/base/vfs"
	"varve/internal/config"
	"varve/tiering"
)

// newLedger returns the reservations of the log directories.
func newLedger(settings *config.Broker) *reserve.Ledger {
	return reserve.New(reserve.Config{Space: diskspace.Space, Capped: settings.LogDirMaxBytes >= 0,
		MinFree: func(total int64) int64 { return tiering.MinFree(settings.LogDirFreeMinBytes, total) }})
}

// Ledger returns the reservations of disk space, which all jobs of the broker share.
func (s *Set) Ledger() *reserve.Ledger { return s.ledger }

// Emptiest returns the working log directory that has the most room for jobs, and how many bytes they may write
// there without a reservation, which may be negative. path is empty if no directory works.
func (s *Set) Emptiest() (path string, free int64) {
	var most int64
	for _, d := range s.dirs {
		total, usable := diskspace.Space(d.Path())
		minFree := tiering.MinFree(s.cfg.Settings.LogDirFreeMinBytes, total)
		spare := usable - minFree - s.ledger.Pending(d.Path())
		copies := diskspace.Of(d.Path()).Status().CachedBytes()
		if d.Failure() == nil && (path == "" || spare+copies > most) {
			path, most = d.Path(), spare+copies
			free = spare + min(copies, minFree/2) // the space budget drops these in time
		}
	}
	return path, free
}

// Scratch returns a file in which a large backup waits for its upload, and how many bytes it may take.
func (s *Set) Scratch() (file *vfs.File, room int64, err error) {
	path, free := s.Emptiest()
	for _, d := range s.dirs {
		if d.Path() == path && free >= 0 {
			file, err = d.Scratch()
		}
	}
	return file, free / 2, err
}
