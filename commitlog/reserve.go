package commitlog

import (
	"bytes"

	"varve/internal/base/diskspace"
)

// withReserve repeats write with more of the reserve file's space, as long as it finds the disk full.
func (d *Dir) withReserve(write func() error) error {
	err := write()
	for noSpace(err) && d.Failure() == nil && diskspace.ReleaseReserve(d.fs, d.path) {
		err = write()
	}
	return err
}

// prepareStart makes durable what the log needs to start at the end of the sealed segment s: the
// producer snapshot there, and the leader epochs. A full disk does without the indexes of s.
func (l *Log) prepareStart(s *segment) error {
	if err := l.finishSeals([]*segment{s}); !noSpace(err) || l.dir.Failure() != nil {
		return err
	}

	s.sealing.Lock()
	defer s.sealing.Unlock()
	if s.sealing.done {
		return nil
	}

	// Recovery seals segments again whose snapshots are there. By invariant 2, so are their epochs.
	path := segmentPath(l.path, s.sealing.end, snapshotSuffix)
	if old, err := l.dir.fs.ReadFile(path); err == nil && bytes.Equal(old, s.sealing.snapshot) {
		return l.syncDir()
	}
	if err := l.dir.withReserve(l.persistEpochs); err != nil {
		return err
	}
	err := l.dir.withReserve(func() error { return l.dir.fs.WriteFile(path, s.sealing.snapshot, false) })
	if err != nil {
		return storageError("writing a producer snapshot", err)
	}
	return l.syncDir()
}
