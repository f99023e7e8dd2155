package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/diskspace"
	"varve/internal/base/vfs"
)

// The suffixes of partition directories that are no longer logs.
const (
	deletedDir = "-delete"
	strayDir   = "-stray"
)

// Dir is one log directory: its lock, identity, checkpoints, clean-shutdown marker and its
// group-commit syncer. It is safe for concurrent use.
type Dir struct {
	path       string
	cluster    string // id, "" when it does not matter
	node       int32
	id         atomic.Pointer[uuid.UUID]
	generation atomic.Int64
	advanced   bool // since the directory was opened; the goroutine that calls Advance owns it
	fs         *vfs.FS
	durability Durability
	logger     *slog.Logger
	metrics    *metrics
	failed     func(error)
	lockFile   *vfs.File
	clean      atomic.Bool // the directory was closed properly before

	// As the checkpoints said when the directory was opened.
	recoveryPoints, logStarts, compacted, thinned, highWatermarks map[string]int64

	ahead   aheadRule
	syncer  *syncer
	journal *journaler
	keeper  *keeper
	tails   *tailCache
	files   *openFiles
	flushed bool // all that was in the files when they were opened is durable
	broken  atomic.Pointer[error]
	stuck   atomic.Bool // see Look

	parent   sync.Mutex  // held while the directory's names are made durable
	newNames atomic.Bool // partition directories were made or renamed

	checkpoints sync.Mutex // one writer of checkpoints at a time
	version     string     // of meta.properties; guarded by checkpoints
	written     struct{ recovery, start, compacted, thinned, highWatermarks []byte }
	listed      struct{ recovery, start, compacted, thinned, highWatermarks map[string]int64 } // by the files
	// saving lets one goroutine at a time write high watermarks, and guards theirs in written and
	// listed.
	saving sync.Mutex

	mu struct {
		sync.Mutex
		names  map[string]struct{}
		logs   map[string]*Log
		closed bool
		kept   map[KeptLog]string // paths of the logs that TakeBack may take
		// interrupted has the paths of copies from other directories that were under way when the
		// directory was closed, by the name of the log.
		interrupted map[string]string
	}
}

// OpenDir opens or makes a log directory and takes its lock. A directory of another cluster or node
// is refused.
func OpenDir(path string, o DirOptions) (*Dir, error) {
	d := &Dir{path: path, cluster: o.ClusterID, node: o.NodeID, fs: vfs.OS(), durability: o.Durability,
		logger: o.Logger, failed: o.Failed, ahead: aheadDefault}
	if o.FS != nil {
		d.fs = o.FS.Another() // Close puts syncs off
	}
	if d.logger == nil {
		d.logger = slog.New(slog.DiscardHandler)
	}

	d.files = newOpenFiles()
	d.tails = &tailCache{limit: o.TailBytes}
	if o.TailBytes == 0 {
		d.tails.limit = DefaultTailBytes
	}

	if err := d.fs.Mkdir(path); err != nil {
		return nil, storageError("making a log directory", err)
	}

	// Nothing is read before the lock is taken, because another process may still write here.
	if err := d.lock(); err != nil {
		return nil, err
	}
	if err := d.load(o.NewID); err != nil {
		return nil, errors.Join(err, d.lockFile.Close())
	}

	d.metrics = newMetrics(o.Registerer, path, d.tails, func() float64 {
		d.mu.Lock()
		defer d.mu.Unlock()
		return float64(len(d.mu.logs))
	})
	d.syncer = newSyncer(d)
	d.journal = newJournaler(d)
	d.keeper = newKeeper(d)
	go d.syncer.run()
	d.journal.running.Go(d.journal.run)
	d.journal.running.Go(d.journal.runWriteBack)
	go d.keeper.run()
	return d, nil
}

// load reads what lies in the directory beside the logs.
func (d *Dir) load(newID uuid.UUID) (err error) {
	if err := d.identify(newID); err != nil {
		return err
	}
	if err := d.readGeneration(); err != nil {
		return err
	}
	if err := d.withReserve(d.replayJournal); err != nil {
		return err
	}

	if d.recoveryPoints, err = d.readOffsets(recoveryPointName); err != nil {
		return err
	}
	if d.logStarts, err = d.readOffsets(logStartName); err != nil {
		return err
	}
	if d.compacted, err = d.readOffsets(compactedName); err != nil {
		return err
	}
	if d.thinned, err = d.readOffsets(thinnedName); err != nil {
		return err
	}
	if d.highWatermarks, err = d.readOffsets(highWatermarkName); err != nil {
		return err
	}

	// forget has to know which names the files still list.
	d.listed.recovery = maps.Clone(d.recoveryPoints)
	d.listed.start = maps.Clone(d.logStarts)
	d.listed.compacted = maps.Clone(d.compacted)
	d.listed.thinned = maps.Clone(d.thinned)
	d.listed.highWatermarks = maps.Clone(d.highWatermarks)

	// The marker goes before any log is opened. If the process is killed from here on, the next
	// start recovers the logs.
	clean, err := d.takeCleanMarker()
	if err != nil {
		return err
	}
	d.clean.Store(clean)

	entries, err := d.fs.ReadDir(d.path)
	if err != nil {
		return storageError("listing a log directory", err)
	}

	// What a killed process wrote is in the files, but may not be on the disk. One call syncs all
	// logs, instead of two per log.
	if !clean && d.durability == Fsync && slices.ContainsFunc(entries, isPartition) && vfs.SyncAllReports() {
		if err := d.lockFile.SyncAll(); err != nil {
			return storageError("syncing "+d.path, err)
		}
		d.flushed = true
	}

	// The last process ended before it had removed these.
	if err := d.sweep(entries, d.path, deletedDir, ".tmp"); err != nil {
		return err
	}

	d.mu.names = map[string]struct{}{}
	d.mu.logs = map[string]*Log{}
	d.mu.interrupted = map[string]string{}
	d.mu.kept = map[KeptLog]string{}
	for _, e := range entries {
		d.noteKeptLocked(filepath.Join(d.path, e.Name()))
		if isPartition(e) {
			d.mu.names[e.Name()] = struct{}{}
		}
		if of, ok := copyOf(e.Name()); ok {
			d.mu.interrupted[of] = filepath.Join(d.path, e.Name())
		}
	}
	return nil
}

// Path returns the directory's path.
func (d *Dir) Path() string { return d.path }

// Clean reports whether the directory was closed properly before it was opened.
func (d *Dir) Clean() bool { return d.clean.Load() }

// Has reports whether the directory holds the log of a partition ("topic-0"), open or not.
func (d *Dir) Has(name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, ok := d.mu.names[name]
	return ok
}

// HasOf is Has for the log of that topic: not one that an earlier topic of the name left.
func (d *Dir) HasOf(name string, topicID uuid.UUID) bool {
	if !d.Has(name) {
		return false
	}
	id, ok, err := d.readTopicID(filepath.Join(d.path, name))
	return err == nil && ok && id == topicID
}

// Len is how many logs the directory holds, open or not.
func (d *Dir) Len() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.mu.names)
}

// OpenLog opens, recovers or creates the log of one partition. A directory whose partition.metadata
// holds another topic id is renamed away (…-stray) first. durable is called from the syncer's
// goroutine, never under a lock, each time the durable end offset has grown. After an unclean
// shutdown that is behind End at first: what the file system may not have written yet is made
// durable together with that of other logs.
func (d *Dir) OpenLog(name string, topicID uuid.UUID, cfg Config, durable func(end int64)) (*Log, error) {
	if err := d.Failure(); err != nil {
		return nil, err
	}
	if _, _, ok := splitName(name); !ok {
		return nil, fmt.Errorf("%q does not name a partition", name)
	}

	d.mu.Lock()
	open := d.mu.logs[name] != nil
	closed := d.mu.closed
	d.mu.Unlock()
	if closed {
		return nil, errClosed
	}
	if open {
		return nil, fmt.Errorf("%s: the log is open already", filepath.Join(d.path, name))
	}

	l := d.newLog(name, filepath.Join(d.path, name), topicID, cfg, durable)
	if err := d.open(l); err != nil {
		return nil, err
	}
	return l, nil
}

// newLog returns the log of a partition whose files are, or will be, in path.
func (d *Dir) newLog(name, path string, topicID uuid.UUID, cfg Config, durable func(end int64)) *Log {
	l := &Log{dir: d, name: name, path: path, topicID: topicID, onDurable: durable}
	l.cfg.Store(&cfg)
	l.firstUnstable.Store(-1)
	return l
}

// open reads what there is of l, and lists l as one of the directory's logs.
func (d *Dir) open(l *Log) error {
	fresh, err := d.prepare(l)
	if err != nil {
		return err
	}
	if err := l.load(fresh, time.Now()); err != nil {
		return err
	}
	if l.unclosed {
		if err := d.fs.Remove(filepath.Join(l.path, unclosedName)); err != nil {
			return storageError("removing "+unclosedName, err)
		}
		l.newNames() // or an old file could come back in a crash
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.names[l.name] = struct{}{}
	d.mu.logs[l.name] = l
	return nil
}

// prepare makes the partition's directory, or takes the one that is there if it is of the same
// topic. fresh is true if it was made.
func (d *Dir) prepare(l *Log) (fresh bool, err error) {
	if d.fs.Exists(l.path) {
		id, ok, err := d.readTopicID(l.path)
		if err != nil {
			return false, err
		}
		if ok && id == l.topicID {
			return false, nil
		}

		// A crash may have left partition.metadata empty. Then this topic takes the directory.
		if !ok {
			return false, d.name(l)
		}

		if err := d.moveAside(l.name, id, orphanDir, anothersLog); err != nil {
			return false, err
		}
	}

	// The checkpoints may still have the offsets of an older log with this name.
	if err := d.forget(l.name); err != nil {
		return false, err
	}
	if err := d.fs.Mkdir(l.path); err != nil {
		return false, storageError("making a log", err)
	}
	d.newNames.Store(true)
	return true, d.name(l)
}

// name writes partition.metadata. The syncer makes it durable with the directory's names.
func (d *Dir) name(l *Log) error {
	if err := d.fs.WriteFile(filepath.Join(l.path, partitionName), partitionMetadata(l.topicID), false); err != nil {
		return storageError("writing "+partitionName, err)
	}
	l.newNames()
	return nil
}

// maxFileName is the longest name that file systems take, bytes.
const maxFileName = 255

// aside is the path of what is no longer the log name: "topic-0.ID-delete". As in Kafka, the topic
// is cut where that is too long for a name.
func (d *Dir) aside(name string, id uuid.UUID, suffix string) string {
	topic, partition, _ := splitName(name)
	rest := fmt.Sprintf("-%d.%x%s", partition, id[:], suffix)
	path := filepath.Join(d.path, topic[:min(len(topic), maxFileName-len(rest))]+rest)
	if d.fs.Exists(path) { // it was put back, and goes again: nobody may remove it for its made-up id
		return d.aside(name, uuid.New(), strayDir)
	}
	return path
}

// syncNames makes the names in the partition's directory durable, and the directory's own.
func (d *Dir) syncNames(l *Log) error {
	if err := d.fs.SyncDir(l.path); err != nil {
		// The directory of a closed log may have been moved away, which is no failure of the disk.
		if l.closed.Load() {
			return errDropped
		}
		return storageError("syncing a directory", err)
	}

	// A caller that finds another one at it waits for it: the caller's own directory may be among
	// the new ones.
	d.parent.Lock()
	defer d.parent.Unlock()
	if !d.newNames.Swap(false) {
		return nil
	}
	if err := d.fs.SyncDir(d.path); err != nil {
		return storageError("syncing a directory", err)
	}
	return nil
}

// Remove closes the log and removes its directory (renamed …-delete first, removed after the delay;
// at once if a full disk has no room for that name).
func (d *Dir) Remove(l *Log) error {
	gone := d.aside(l.name, uuid.New(), deletedDir)
	err := d.part(l, nil, func() error {
		err := d.fs.Rename(l.path, gone)
		if noSpace(err) {
			return l.removeDir()
		}
		return err
	})
	if err != nil {
		return err
	}
	d.keeper.remove(gone, time.Now().Add(l.Config().FileDeleteDelay))
	return nil
}

// removeDir removes the log's directory under the name that it has: the newest segments first and
// partition.metadata last, so that a crash leaves a shorter log of the same topic.
func (l *Log) removeDir() error {
	for _, s := range slices.Backward(l.view.Load().segments) {
		if err := l.removeFiles(s); err != nil {
			return err
		}
	}
	entries, err := l.dir.fs.ReadDir(l.path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() != partitionName {
			if err := l.dir.fs.Remove(filepath.Join(l.path, e.Name())); err != nil {
				return err
			}
		}
	}
	return l.dir.fs.RemoveAll(l.path)
}

// part closes the log and has its directory moved away, after which a log of its name can be made
// anew. Readers of the log go on in heir, the segments of the log that takes its place. heir is nil
// if none does.
func (d *Dir) part(l *Log, heir *view, move func() error) error {
	l.closed.Store(true)
	l.structure.Lock() // a replacement of segments that is under way is published then
	defer l.structure.Unlock()
	gone := l.view.Load()
	if heir != nil {
		l.view.Store(heir)
	}
	var err error
	for _, s := range gone.segments {
		err = cmp.Or(err, d.journal.revoke(s))
	}
	gone.letGo()
	if err == nil {
		err = move()
	}

	// Only now: a new log of the name would be made among the old one's files.
	d.mu.Lock()
	delete(d.mu.logs, l.name)
	delete(d.mu.names, l.name)
	d.mu.Unlock()
	if err != nil {
		return storageError("moving a log away", err)
	}
	if err := d.fs.SyncDir(d.path); err != nil {
		return storageError("syncing a directory", err)
	}
	return nil
}

// letGo closes the files that only the log itself holds open.
func (v *view) letGo() {
	for _, s := range v.segments {
		s.retire()
	}
}

// fail marks the directory as one that can no longer be trusted.
func (d *Dir) fail(err error) {
	if d.broken.CompareAndSwap(nil, &err) {
		d.syncer.nudge()
	}
}

// Failure returns why the directory cannot be written any more.
func (d *Dir) Failure() error {
	if err := d.broken.Load(); err != nil {
		return *err
	}
	return nil
}

// Look checks whether the disk answers. It returns true if no write, or no sync, has ended between
// as many looks as patience says, although some were under way. One goroutine at a time calls it,
// regularly.
func (d *Dir) Look(patience int) (stuck bool) {
	writes, syncs := d.fs.Stuck()
	if d.durability == Async { // nobody waits for syncs, and one of a large segment may take its time
		syncs = 0
	}
	stuck = max(writes, syncs) >= patience
	d.stuck.Store(stuck)
	return stuck
}

// Stuck reports what the last Look found.
func (d *Dir) Stuck() bool { return d.stuck.Load() }

// Close makes everything durable, writes checkpoints, snapshots and the clean-shutdown marker, and
// releases the lock. Nobody may append any more.
func (d *Dir) Close() error {
	d.mu.Lock()
	if d.mu.closed {
		d.mu.Unlock()
		return nil
	}
	d.mu.closed = true
	logs := make([]*Log, 0, len(d.mu.logs))
	for _, l := range d.mu.logs {
		logs = append(logs, l)
	}
	unopened := len(d.mu.names) > len(logs)
	d.mu.Unlock()

	// The syncer and the keeper first do what they were asked for. Then nobody else writes here.
	for _, l := range logs {
		l.closed.Store(true)
	}
	d.syncer.close()
	d.keeper.close()

	diskspace.ReleaseForClose(d.fs, d.path)

	// A directory that has failed gets no marker, so that the next start recovers its logs.
	err := d.journal.close()
	if err == nil {
		err = d.closeLogs(logs)
	}
	if err == nil {
		err = d.writeCheckpoints()
	}
	// A log that nobody opened since a crash still has to be recovered: without the marker it is.
	if err == nil && (d.clean.Load() || !unopened) {
		err = d.writeCleanMarker()
	}

	// Copies that were made of the directory while it was in use have to look older.
	if err == nil && d.advanced {
		err = d.Advance()
	}
	for _, l := range logs {
		l.view.Load().letGo()
	}
	return errors.Join(err, d.lockFile.Close())
}

// closeLogs makes logs durable and complete, several at a time. Many are made durable together:
// each would take several syncs.
func (d *Dir) closeLogs(logs []*Log) error {
	if from := d.syncer.cost.from; from > 0 && len(logs) >= from {
		d.fs.PutOff()
	}
	errs := make([]error, len(logs))
	inParallel(len(logs), func(i int) { errs[i] = logs[i].finish() })
	if err := d.fs.CatchUp(d.lockFile); err != nil {
		errs = append(errs, storageError("syncing "+d.path, err))
	}
	return errors.Join(errs...)
}

// finish makes the log durable and writes what a clean start needs: the indexes of the active
// segment and a producer snapshot at the end.
func (l *Log) finish() error {
	active := l.view.Load().active()
	if err := l.persistEpochs(); err != nil {
		return err
	}

	// A clean start takes all of the file for batches. So the zeros at its end have to go.
	cut := active.w.ahead.until > active.size()
	if err := l.cutAhead(active); err != nil {
		return err
	}
	if cut || l.unsettled() {
		s := l.sample()
		if err := s.persist(); err != nil {
			return err
		}
		l.setDurable(s.end, s.generation)
	}

	end := l.End()
	if x := active.mem.Load(); x != nil { // else nothing was appended since a clean start
		var snapshot []byte
		if active.size() > 0 { // else the one at its base is the one at the end
			snapshot = l.producers.encode()
		}
		active.seal(x, end, snapshot)
	}

	for _, s := range l.view.Load().segments {
		if err := l.finishSeal(s); err != nil { // those that found the disk full, and the active one below
			return err
		}
	}
	l.clean.Store(true)
	return nil
}
