package commitlog

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
)

// Log is one partition's log. Methods marked W belong to its single writer (the partition's mutex
// holder); all others are safe for concurrent use and never wait for the writer.
type Log struct {
	dir       *Dir
	name      string
	path      string
	topicID   uuid.UUID
	onDurable func(end int64) // the owner's durable callback

	view atomic.Pointer[view]
	// structure is held, also over I/O, while segments are replaced or dropped: by compaction,
	// truncation, trimming and removal.
	structure sync.Mutex
	rewriting sync.Mutex   // held, also over I/O, while a replacement of segments is written
	compacted atomic.Int64 // compaction has looked at all keys below
	thinned   atomic.Int64 // see Thinned
	purged    atomic.Int64 // see Purge
	cleaning  sync.Mutex   // held, also over I/O, by a pass of compaction, or to keep others from one
	held      atomic.Bool  // cleaning is held to keep others from a pass
	delayed   atomic.Int64 // compaction is not due before, in ms since 1970

	compactBelow    atomic.Pointer[int64] // see LimitCompaction; nil: no limit
	remoteCompacted atomic.Int64          // see SetRemoteCompacted

	cfg           atomic.Pointer[Config]
	logStart      atomic.Int64
	firstUnstable atomic.Int64 // -1: none
	// had is where the log once ended, if it was opened with less or with damage, and else 0. See
	// Lacking.
	had       atomic.Int64
	partial   atomic.Bool // see ResetPartial
	closed    atomic.Bool
	clean     atomic.Bool // closed, with all files complete
	whole     bool        // it was closed with all files complete before, whatever the directory was
	unnamed   bool        // it is a Future that does not have its name yet
	unclosed  bool        // it was not, whatever the directory was (unclosedName)
	leaving   atomic.Bool // it is copied to another directory (Future), and not compacted meanwhile
	producers producers
	epochs    epochCache
	epochFile sync.Mutex // held while leader-epoch-checkpoint is written

	// The writer's own.
	w struct {
		lastExpiry time.Time // of producers
	}

	sync syncState
}

// syncState is what the writer tells the syncer.
type syncState struct {
	queued atomic.Bool // in the syncer's queue
	mu     struct {
		sync.Mutex
		durable    int64      // durable end offset
		generation int        // counts truncations: a sample from before is void
		rolled     []*segment // sealed, but their bytes may not be durable
		newNames   bool       // files were made or renamed in the partition's directory
		held       bool       // the durable end stands still: see holdDurable
		isCut      bool       // the log was cut since takeCut was called last
		cut        int64      // the lowest offset of that, -1: it was begun anew
	}
	published atomic.Int64 // = mu.durable, for readers
}

// Name returns the partition directory's name, "topic-0".
func (l *Log) Name() string { return l.name }

// TopicID returns the topic id that partition.metadata holds.
func (l *Log) TopicID() uuid.UUID { return l.topicID }

// Config returns the configuration as last set.
func (l *Log) Config() Config { return *l.cfg.Load() }

// LogStart returns the global log start offset as last set; it counts both tiers.
func (l *Log) LogStart() int64 { return l.logStart.Load() }

// End returns the log end offset: that of the next record.
func (l *Log) End() int64 { return l.view.Load().end() }

// Durable returns the durable end offset: what lies below survives a power loss (durability fsync).
func (l *Log) Durable() int64 { return l.sync.published.Load() }

// Producers lists what the log knows of producers, by id (DescribeProducers).
func (l *Log) Producers() []ProducerInfo { return l.producers.info() }

// Epochs returns a copy of the leader epoch history, ascending.
func (l *Log) Epochs() []EpochEntry { return l.epochs.all() }

// LastEpoch returns the newest leader epoch that the log knows, -1: none.
func (l *Log) LastEpoch() int32 { return l.epochs.latest() }

// EpochAt returns the leader epoch of offset, -1 when unknown.
func (l *Log) EpochAt(offset int64) int32 { return l.epochs.at(offset) }

// LocalStart returns the first offset that the local files serve.
func (l *Log) LocalStart() int64 { return l.localStart(l.view.Load()) }

func (l *Log) localStart(v *view) int64 { return max(l.firstValid(v), l.logStart.Load()) }

// storedStart is localStart with the records for which only the bucket counts.
func (l *Log) storedStart(v *view) int64 { return max(v.base(), l.logStart.Load()) }

// EpochEnd is Kafka's endOffsetFor: the greatest leader epoch at or below epoch and the offset
// where it ended, the log end for the newest one; (-1, -1) when unknown.
func (l *Log) EpochEnd(epoch int32) (foundEpoch int32, end int64) {
	return l.epochs.endFor(epoch, l.End())
}

// FirstUnstable returns the first offset of the oldest open transaction.
func (l *Log) FirstUnstable() (offset int64, ok bool) {
	offset = l.firstUnstable.Load()
	return offset, offset >= 0
}

// LastStable returns the last stable offset, given the high watermark: below it are no records of a
// transaction that is open, or whose marker is not below the high watermark.
func (l *Log) LastStable(highWatermark int64) int64 {
	// This order finds a transaction that ends meanwhile: it is among those with a marker before it
	// is open no more.
	first, open := l.FirstUnstable()
	stable := l.producers.unreplicated.limit(highWatermark)
	if open {
		stable = min(stable, first)
	}
	return stable
}

// Size returns the bytes of all local segments.
func (l *Log) Size() (bytes int64) {
	for _, s := range l.view.Load().segments {
		bytes += s.bytes()
	}
	return bytes
}

// SetConfig (W) replaces the configuration. It takes effect with the next append.
func (l *Log) SetConfig(cfg Config) { l.cfg.Store(&cfg) }

// Compacted returns the offset below which compaction has looked at all keys.
func (l *Log) Compacted() int64 { return l.compacted.Load() }

// Thinned returns the end of what the last pass of compaction reads that has replaced a segment,
// even if the pass is not over or has failed. Records below may have gone in favour of others
// below. It outlasts a crash.
//
// It is also at least the end of what came from a compacted log, by AppendReplicated or Prepend. So
// from Thinned on, every offset has its record.
func (l *Log) Thinned() int64 { return l.thinned.Load() }

// thin notes that records of any kind may be missing below offset. A crash before the next
// checkpoint forgets it (Dir.keepThinned), unless the gap lies above the recovery point: recovery
// finds it there.
func (l *Log) thin(offset int64) {
	raise(&l.thinned, offset)
	raise(&l.purged, offset)
}

// raise makes a at least offset.
func raise(a *atomic.Int64, offset int64) {
	for was := a.Load(); was < offset && !a.CompareAndSwap(was, offset); was = a.Load() {
	}
}

// HoldCompaction keeps the log from being compacted until release is called. ok is false, and
// release nil, if it is being compacted right now, or is on its way to another directory.
func (l *Log) HoldCompaction() (release func(), ok bool) {
	if l.leaving.Load() || !l.cleaning.TryLock() {
		return nil, false
	}
	l.held.Store(true)
	return func() {
		l.held.Store(false)
		l.cleaning.Unlock()
	}, true
}

// BecomeLeader (W) records that leaderEpoch starts at the log end, even if nothing is ever appended
// in it. The file learns of it with the first record of the epoch, or when the log is closed:
// without records a crash may forget it. FENCED_LEADER_EPOCH: the log knows a later one.
func (l *Log) BecomeLeader(leaderEpoch int32) error {
	if err := l.writable(); err != nil {
		return err
	}
	if err := l.checkEpoch(leaderEpoch); err != nil {
		return err
	}
	l.epochs.assign(leaderEpoch, l.End())
	return nil
}

// writable returns why the log cannot be written, if so.
func (l *Log) writable() error {
	if l.closed.Load() {
		return errClosed
	}
	return l.dir.Failure()
}

// Dir returns the log directory that the log is in.
func (l *Log) Dir() *Dir { return l.dir }

// DirPath is the path of the log directory that the log is in.
func (l *Log) DirPath() string { return l.dir.path }

// SegmentInfo describes one local segment. The last one of Segments is the active one.
type SegmentInfo struct {
	BaseOffset, EndOffset int64 // [base, end)
	Bytes                 int64
	MaxTimestamp          int64     // ms, -1 without records
	Modified              time.Time // of the .log file
	Sealed                bool
	HasTxnIndex           bool // at least one aborted transaction
}

// Sealed is how many of the local segments are sealed.
func (l *Log) Sealed() int { return len(l.view.Load().segments) - 1 }

// FirstSegment returns the base offset of the first local segment.
func (l *Log) FirstSegment() int64 { return l.view.Load().base() }

// Untouched reports whether the log holds nothing and never held anything here.
func (l *Log) Untouched() bool {
	v := l.view.Load()
	return len(v.segments) == 1 && v.end() == 0
}

// Segments lists the local segments by offset.
func (l *Log) Segments() []SegmentInfo {
	v := l.view.Load()
	infos := make([]SegmentInfo, len(v.segments))
	for i := range infos {
		infos[i] = v.info(i)
	}
	return infos
}

func (v *view) info(i int) SegmentInfo {
	s := v.segments[i]
	return SegmentInfo{
		BaseOffset: s.base, EndOffset: v.endOf(i), Bytes: s.bytes(), MaxTimestamp: s.maxTs.Load(),
		Modified: time.UnixMilli(s.modified.Load()), Sealed: i+1 < len(v.segments), HasTxnIndex: s.aborted.Load() > 0,
	}
}

// setDurable publishes end unless the log was truncated since generation. It reports whether the
// durable end grew.
func (l *Log) setDurable(end int64, generation int) bool {
	l.sync.mu.Lock()
	defer l.sync.mu.Unlock()
	if generation != l.sync.mu.generation || end <= l.sync.mu.durable || l.sync.mu.held {
		return false
	}
	l.sync.mu.durable = end
	l.sync.published.Store(end)
	return true
}

// cutDurable notes that the log has nothing at or above end any more, and voids the samples that
// the syncer took before. With force the durable end becomes end, even if it was lower.
func (l *Log) cutDurable(end int64, force bool) {
	l.sync.mu.Lock()
	defer l.sync.mu.Unlock()
	l.sync.mu.generation++
	l.sync.mu.newNames = true
	l.noteCutLocked(end, force)
	if force || end < l.sync.mu.durable {
		l.sync.mu.durable = end
		l.sync.published.Store(end)
	}
}

// generation counts truncations: it is another one after each.
func (l *Log) generation() int {
	l.sync.mu.Lock()
	defer l.sync.mu.Unlock()
	return l.sync.mu.generation
}

// noteCutLocked remembers a cut, which a copy of the log (Future) has to repeat. REQUIRES: sync.mu.
func (l *Log) noteCutLocked(end int64, anew bool) {
	if anew {
		end = -1
	}
	if !l.sync.mu.isCut || end < l.sync.mu.cut {
		l.sync.mu.isCut = true
		l.sync.mu.cut = end
	}
}

// takeCut returns the lowest offset to which the log was cut since the last call, -1 if it was
// begun anew. ok is false if it was not cut.
func (l *Log) takeCut() (offset int64, ok bool) {
	l.sync.mu.Lock()
	defer l.sync.mu.Unlock()
	ok = l.sync.mu.isCut
	l.sync.mu.isCut = false
	return l.sync.mu.cut, ok
}

// wasCut reports whether takeCut has something to tell.
func (l *Log) wasCut() bool {
	l.sync.mu.Lock()
	defer l.sync.mu.Unlock()
	return l.sync.mu.isCut
}

// wasCutUnderRead is wasCut for somebody who could not read: it waits for the end of a cut that is
// under way. The log tells of that when it begins, and again when it is done.
func (l *Log) wasCutUnderRead() bool {
	l.structure.Lock()
	defer l.structure.Unlock()
	return l.wasCut()
}

// holdDurable makes the durable end stand still at end until releaseDurable. A crash would lose
// what lies above, because another copy of the log counts until then.
func (l *Log) holdDurable(end int64) {
	l.sync.mu.Lock()
	defer l.sync.mu.Unlock()
	l.sync.mu.held = true
	l.sync.mu.durable = end
	l.sync.published.Store(end)
}

// releaseDurable lets the durable end grow again. The syncer publishes what is durable by now.
func (l *Log) releaseDurable() {
	l.sync.mu.Lock()
	l.sync.mu.held = false
	l.sync.mu.Unlock()
	l.dir.syncer.enqueue(l)
}

// newNames notes that names in the partition's directory changed. The syncer makes them durable
// before data.
func (l *Log) newNames() {
	l.sync.mu.Lock()
	defer l.sync.mu.Unlock()
	l.sync.mu.newNames = true
}
