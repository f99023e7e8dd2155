package commitlog

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/uuid"
)

// The suffixes of logs whose topics may be restored. To Kafka, which starts only if it knows all
// names in a log directory, they are strays.
const (
	keptDir   = "-kept" + strayDir   // the broker saw the topic deleted: DropKept may remove the log
	orphanDir = "-orphan" + strayDir // the broker did not, so the log may be the last copy, and stays
)

// A KeptLog names the log of a partition whose topic was deleted, and may be restored.
type KeptLog struct {
	TopicID   uuid.UUID
	Partition int32
}

// Keep closes the log and renames its directory (…-kept-stray), because its topic was deleted.
// TakeBack undoes that, and DropKept removes it.
func (d *Dir) Keep(l *Log) error { return d.putAway(l, keptDir) }

// putAway closes the log, and renames its directory so that TakeBack finds it.
func (d *Dir) putAway(l *Log, suffix string) error {
	d.outdate(l.name, l.topicID)
	d.noteOffsets(l.name, l.path, l.recoveryPoint(), l.Thinned())
	path := d.aside(l.name, l.topicID, suffix)
	err := d.part(l, nil, func() error { return d.fs.Rename(l.path, path) })

	// On a full disk there may be no room for the new name. Then the log is kept under its old one.
	if !d.fs.Exists(path) {
		path = l.path
	}
	_, partition, _ := splitName(l.name)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.kept[KeptLog{l.topicID, partition}] = path
	return err
}

// outdate gives a log that was put away before a name by which TakeBack does not find it, also
// after a restart. The log that is put away next is a later one of the same partition.
func (d *Dir) outdate(name string, topicID uuid.UUID) {
	_, partition, _ := splitName(name)
	d.mu.Lock()
	older, kept := d.mu.kept[KeptLog{topicID, partition}]
	d.mu.Unlock()
	if !kept || older == filepath.Join(d.path, name) { // the latter is the log itself: see putAway
		return
	}

	to := d.aside(name, uuid.New(), strayDir)
	if err := d.fs.Rename(older, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.logger.Warn("an older log of a deleted topic has its name still", "path", older, "error", err,
			"hint", "remove the directory before the topic is restored")
	}
}

// KeepUnopened is Keep for a log that nobody has opened. It does nothing if the directory has no
// log of that name and topic. With lastCopy the log stays until the operator removes it, as with
// SetLogAside.
func (d *Dir) KeepUnopened(name string, topicID uuid.UUID, lastCopy bool) error {
	if !d.HasOf(name, topicID) {
		return nil
	}
	suffix := keptDir
	if lastCopy {
		suffix = orphanDir
	}
	_, err := d.rename(name, topicID, suffix)
	return err
}

// noteKeptLocked adds the directory at path to those that are kept, if it is named like one.
func (d *Dir) noteKeptLocked(path string) {
	if log, ok := keptLog(filepath.Base(path)); ok {
		d.mu.kept[log] = path
	}
}

// keptLog reads the name of a directory that TakeBack may take: "topic-0.ID-kept-stray".
func keptLog(name string) (log KeptLog, ok bool) {
	rest, ok := strings.CutSuffix(name, keptDir)
	if !ok {
		rest, ok = strings.CutSuffix(name, orphanDir)
	}
	dot := strings.LastIndexByte(rest, '.')
	if !ok || dot < 0 {
		return log, false
	}

	id, err := hex.DecodeString(rest[dot+1:])
	if err != nil || len(id) != len(log.TopicID) {
		return log, false
	}
	copy(log.TopicID[:], id)
	_, log.Partition, ok = splitName(rest[:dot])
	return log, ok
}

// MakeWay moves the log of a name aside if it is another topic's, so that TakeBack can give the
// name to this one. Nobody has the log open.
func (d *Dir) MakeWay(name string, topicID uuid.UUID) error {
	if !d.Has(name) {
		return nil
	}
	id, known, err := d.readTopicID(filepath.Join(d.path, name))
	if err != nil || !known || id == topicID {
		return err
	}
	return d.moveAside(name, id, orphanDir, anothersLog)
}

// TakeBack gives a log that was put away the name of a partition again ("topic-0"), which may be
// another one than it had. taken is false if the directory has no log of that topic and partition,
// or has one of that name. OpenLog opens it then.
func (d *Dir) TakeBack(name string, topicID uuid.UUID) (taken bool, err error) {
	_, partition, _ := splitName(name)
	log := KeptLog{topicID, partition}

	// DropKept passes over the log from here on.
	d.mu.Lock()
	path, kept := d.mu.kept[log]
	if _, exists := d.mu.names[name]; exists {
		kept = false
	}
	if kept {
		delete(d.mu.kept, log)
	}
	d.mu.Unlock()
	if !kept {
		return false, nil
	}

	// The operator may have removed the directory. Then the log is gone.
	if _, err := d.fs.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}

	err = d.giveName(path, name)
	d.mu.Lock()
	if err != nil {
		d.mu.kept[log] = path
	} else {
		d.mu.names[name] = struct{}{}
	}
	d.mu.Unlock()
	if err != nil {
		return false, err
	}
	return true, d.syncParent()
}

// giveName makes the directory at path that of the log name. There is none of that name.
func (d *Dir) giveName(path, name string) error {
	// The checkpoints may have the offsets of another topic that had the name meanwhile.
	if err := d.forget(name); err != nil {
		return err
	}
	if err := d.markUnclosed(path); err != nil {
		return err
	}

	to := filepath.Join(d.path, name)
	if path == to {
		return nil
	}
	if err := d.fs.Rename(path, to); err != nil {
		return storageError("taking back the log of a restored topic", err)
	}
	return nil
}

// syncParent makes the names of the logs durable.
func (d *Dir) syncParent() error {
	if err := d.fs.SyncDir(d.path); err != nil {
		return storageError("syncing a directory", err)
	}
	return nil
}

// unclosedName is a file in the directory of a log that was put away. Such a log was not closed as
// the others are, so it has to be recovered, whatever the marker of a clean shutdown says. The file
// has what the checkpoints said of the log: recovery point, high watermark, and Log.Thinned, which
// older versions neither write nor read.
const unclosedName = "varve-unclosed"

// noteOffsets writes the offsets of a log that is about to be put away into its directory at path.
func (d *Dir) noteOffsets(name, path string, recoveryPoint, thinned int64) {
	d.saving.Lock()
	highWatermark := d.listed.highWatermarks[name]
	d.saving.Unlock()

	// Without the file, recovery reads all of the log.
	offsets := fmt.Appendf(nil, "%d %d %d\n", recoveryPoint, highWatermark, thinned)
	if err := d.fs.WriteFile(filepath.Join(path, unclosedName), offsets, false); err != nil {
		d.logger.Warn("offsets of a log not written, all of it will be read if its topic is restored", "path", path,
			"error", err)
	}
}

// markUnclosed makes sure that the log at path is recovered when it is opened, also by a later
// process.
func (d *Dir) markUnclosed(path string) error {
	file := filepath.Join(path, unclosedName)
	offsets, err := d.fs.ReadFile(file)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = d.fs.WriteFile(file, offsets, true)
	}
	if err != nil {
		return storageError("taking back the log of a restored topic", err)
	}
	return nil
}

// recallOffsets gives the checkpoints back what they said of a log before it was put away.
func (l *Log) recallOffsets() error {
	b, err := l.dir.fs.ReadFile(filepath.Join(l.path, unclosedName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return storageError("reading "+unclosedName, err)
	}

	l.unclosed = true
	var recoveryPoint, highWatermark, thinned int64
	if n, _ := fmt.Sscan(string(b), &recoveryPoint, &highWatermark, &thinned); n >= 2 {
		l.dir.mu.Lock()
		defer l.dir.mu.Unlock()
		l.dir.recoveryPoints[l.name] = recoveryPoint
		l.dir.highWatermarks[l.name] = highWatermark
		l.dir.thinned[l.name] = max(l.dir.thinned[l.name], thinned)
	}
	return nil
}

// Kept lists the logs of deleted topics that DropKept may remove.
func (d *Dir) Kept() []KeptLog {
	d.mu.Lock()
	defer d.mu.Unlock()
	logs := make([]KeptLog, 0, len(d.mu.kept))
	for log, path := range d.mu.kept {
		if strings.HasSuffix(path, keptDir) {
			logs = append(logs, log)
		}
	}
	return logs
}

// DropKept has logs of Kept removed for good, in the background, and returns how many. It passes
// over those that were taken back meanwhile.
func (d *Dir) DropKept(logs []KeptLog) (dropped int, err error) {
	var errs []error
	for _, log := range logs {
		d.mu.Lock()
		path, kept := d.mu.kept[log]
		kept = kept && strings.HasSuffix(path, keptDir)
		if kept {
			delete(d.mu.kept, log)
		}
		d.mu.Unlock()
		if !kept {
			continue
		}

		// A start removes what ends like this, if the process dies first. A full disk may have no
		// room for the name, and needs the space all the more.
		gone := strings.TrimSuffix(path, keptDir) + deletedDir
		err := d.fs.Rename(path, gone)
		if noSpace(err) {
			gone = path
			err = nil
		}

		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, storageError("removing the log of a deleted topic", err))
			d.mu.Lock()
			d.mu.kept[log] = path
			d.mu.Unlock()
			continue
		}
		d.keeper.remove(gone, time.Time{})
		dropped++
	}
	return dropped, errors.Join(errs...)
}
