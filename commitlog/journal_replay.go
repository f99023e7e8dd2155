package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"varve/commitlog/internal/journal"
	"varve/internal/base/vfs"
)

// replayJournal writes what the last process has left in the journal into the segments, and removes the
// journal. It comes before any log is opened or moved. A crash in between repeats it.
func (d *Dir) replayJournal() error {
	names := journalNames
	var sequences [len(names)]uint64
	var entries [len(names)][]journal.Entry
	for i, name := range names {
		path := filepath.Join(d.path, name)
		if _, err := d.fs.Stat(path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		data, err := d.fs.ReadFile(path)
		if err != nil {
			return storageError("reading the journal", err)
		}

		// Sound entries are of no use beside damage: the lost ones may have revoked them.
		if sequences[i], entries[i], err = journal.Decode(data); err != nil {
			return storageError("reading "+path, fmt.Errorf("%w: if other brokers have replicas, empty the log "+
				"directory; else remove both varve-journal files, which may lose the last records", err))
		}
	}
	if sequences[0] > sequences[1] {
		slices.Reverse(names[:])
		slices.Reverse(entries[:])
	}

	live := slices.Collect(maps.Values(journal.Live(entries[:]...)))
	together := len(live) >= wholeFrom && vfs.SyncAllReports()
	errs := make([]error, len(live))
	inParallel(len(live), func(i int) { errs[i] = d.replaySegment(live[i], !together) })
	if together {
		errs = append(errs, d.lockFile.SyncAll())
	}
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return storageError("replaying the journal", errs[i])
	}
	return d.removeJournal(names[:])
}

// replaySegment writes the entries of one segment. If somebody has removed or cut its file, recovery
// finds what is missing.
func (d *Dir) replaySegment(entries []journal.Entry, sync bool) error {
	name := entries[0].Log
	if _, _, ok := splitName(name); !ok || filepath.Base(name) != name {
		return fmt.Errorf("%w: %q names no partition", journal.ErrDamaged, name)
	}
	file, err := d.fs.OpenWrite(segmentPath(filepath.Join(d.path, name), entries[0].Base, logSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	size, err := file.Size()
	for _, e := range entries {
		if at := int64(e.Position); err == nil && at <= size {
			_, err = file.WriteAt(e.Data, at)
			size = max(size, at+int64(len(e.Data)))
		}
	}
	if err == nil && sync {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// removeJournal removes files in their order, which is the oldest first: a later one may revoke its
// entries.
func (d *Dir) removeJournal(names []string) error {
	for _, name := range names {
		path := filepath.Join(d.path, name)
		if _, err := d.fs.Stat(path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := d.fs.Remove(path); err != nil {
			return storageError("removing the journal", err)
		}
		if err := d.syncParent(); err != nil {
			return err
		}
	}
	return nil
}
