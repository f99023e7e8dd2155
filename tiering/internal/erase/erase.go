package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/jobs"
	"varve/internal/base/wait"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/softdelete"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/table"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tail"
	"varve/tiering/internal/tier"
)

// An erasure goes in rounds (docs/internals/design/0009-erase.md). In each, every leader goes through the
// objects of its partitions, and every broker through its disks. They rewrite what has the keys.
// Uploads, merges and repairs may carry records to a place that was clean a moment ago, and so the
// erasure ends only after a round in which nobody has found anything.

// Erasures is where erasures are asked for and followed. internal/store/postgres has it, and says what
// each method does.
type Erasures interface {
	OpenErasures(ctx context.Context, self metadata.BrokerID) ([]metadata.Erasure, error)
	ErasedKeys(ctx context.Context, id uuid.UUID) (metadata.KeySet, error)
	SetErasureEnd(ctx context.Context, id uuid.UUID, tp metadata.TopicPartition, self metadata.BrokerID,
		leaderEpoch int32, end int64) error
	ErasureReports
	manifest.ErasedSegments
}

// Store is all that erasures need of the metadata store. It is safe for concurrent use.
type Store interface {
	Erasures
	ErasedVersions
	versioningNotes
	softDeletedNotes
	scanStore
	erasureEnds
	purgedSources
}

// versioningNotes record that the bucket cannot have versions.
type versioningNotes interface {
	NoteNoVersions(ctx context.Context) error
}

// ErasureReports are what brokers say about an erasure.
type ErasureReports interface {
	NoteFinding(ctx context.Context, id uuid.UUID, f metadata.Finding) error
	ReportBucketErased(ctx context.Context, id uuid.UUID, partition int32, round int) error
	ReportErasure(ctx context.Context, id uuid.UUID, self metadata.BrokerID, round int, doing string) error
	AdvanceErasure(ctx context.Context, id uuid.UUID) (deleting bool, err error)
	PutAwayErased(ctx context.Context) error
}

// EraserConfig configures an Eraser.
type EraserConfig struct {
	Store      Erasures
	Dirs       []*commitlog.Dir
	ClearCache func() error // empties the disk cache
	// UnpinTopic removes what the disk cache has pinned of a topic. It may be nil if ClearCache does that, too.
	UnpinTopic func(metadata.TopicID) error
	// AwaitCopies waits until the records of a topic that were read for dead letters have left memory. May be nil.
	AwaitCopies func(context.Context, metadata.TopicID) error
	// Tables begins an erasure in a topic's tables, and TableWork is what the broker does for them. Both may be nil.
	Tables    func(table.ErasureRequest) table.Erasure
	TableWork *table.Work
	// Rate returns how many bytes per second all erasures of the broker may transfer. nil: no limit.
	Rate func() int64
	// DecodedKeys may be nil only if no erasure asks to decode keys.
	DecodedKeys DecodedKeys
}

const (
	// erasureInterval is how often erasures are looked for at least. A record that is written so
	// long after the request may still be erased.
	erasureInterval = 2 * time.Second
	// erasureTimeout is how long a pass waits for what mostly takes a moment. Then it says what it
	// waits for, and leaves that to the next pass.
	erasureTimeout = time.Second
	// progressInterval is how often a broker says how far it has come.
	progressInterval = 3 * time.Second
)

// An Eraser does one broker's part of all erasures.
type Eraser struct {
	state *tier.State
	cfg   EraserConfig
	sweep func(context.Context) error

	store       Store // cfg.Store, with all methods
	unsupported unsupported

	wake jobs.Signal // of pass

	ends map[erasedPartition]sampledEnd // poll's own

	erasures *openJobs
	limits   *limits
	steps    *jobs.Partitions[uuid.UUID] // by erasure
	slots    *jobs.Limit
}

type erasedPartition struct {
	erasure   uuid.UUID
	partition int32
}

// A sampledEnd is where a leader's log ended when the leader first saw an erasure.
type sampledEnd struct {
	leaderEpoch int32
	offset      int64
}

// An erasureJob is one erasure on this broker. What it remembers only saves reading: after a
// restart the broker finds out again what no checkpoint has.
type erasureJob struct {
	metadata.Erasure
	state       *tier.State
	store       Store
	unsupported unsupported

	matches  func(key []byte) bool  // safe for concurrent use
	wants    func(key []byte) bool  // is matches without an effect on matched
	matched  []atomic.Bool          // by the index of the key; matches updates it
	hashes   map[uuid.UUID][]uint64 // of the keys, by the seeds of key filters
	decoding *keyDecoding           // nil: keys are compared as they are stored
	fullScan bool                   // no segment is skipped for its filter

	all    *openJobs
	closed context.Context // ends when Postgres no longer lists the erasure
	close  context.CancelFunc
	parts  sync.Map // *partitionState by partition

	limits  *limits
	workers int       // partitions at a time
	readers semaphore // keeps the job from filling the queue of limits.readers
	serial  semaphore // for local logs and versions, and for partition 0's work on tail objects

	saying sync.Mutex // guards said and saidAt among the workers; nobody waits for it
	said   string     // what Postgres was last told that the broker does
	saidAt time.Time

	tail   tailSearch
	tables table.Erasure // may be nil
	// cleanVersions were read and lack the keys. Tails leave thousands, so a failed read must not repeat all.
	cleanVersions map[objstore.ObjectVersion]bool
}

// A partitionState is what a job remembers of one partition.
type partitionState struct {
	search     commitlog.Search
	objects    map[uuid.UUID]inspection // by segment, but for those that the checkpoint has
	tombstones map[string]bool          // the keys of those that it has written
	late       *metadata.RemoteSegment  // the upload that its round waits for

	// An obstacle may last for days, so a long history is scanned again at only one page for each erasureInterval.
	pages    int // of the last attempt, without its last one
	obstacle error
	retryAt  time.Time
}

// An inspection is what an object has of the keys.
type inspection struct {
	commitlog.Hits
	holds   bool // also without Hits, if it is damaged
	skipped bool // its key filter excludes them
}

// NewErasureJob returns an erasure that has read nothing yet. The caller sets its Erasure.
func NewErasureJob(s *tier.State, store Store, matches func(key []byte) bool) *erasureJob {
	j := &erasureJob{state: s, store: store, matches: matches, saidAt: time.Now(),
		all: newOpenJobs(), limits: newLimits(s, nil), readers: newReaders(), serial: newSemaphore(1),
		tail: tailSearch{clean: map[tail.Key]bool{}}, cleanVersions: map[objstore.ObjectVersion]bool{}}
	j.closed, j.close = context.WithCancel(context.Background())
	return j
}

func (j *erasureJob) part(partition int32) *partitionState {
	stored, _ := j.parts.LoadOrStore(partition,
		&partitionState{objects: map[uuid.UUID]inspection{}, tombstones: map[string]bool{}})
	return stored.(*partitionState)
}

func (j *erasureJob) erasureOf(part metadata.ErasurePartition) commitlog.Erasure {
	return j.erasureBelow(part.End, part.EndEpoch)
}

// NewEraser returns the Eraser of a broker. sweep deletes the objects that are due.
func NewEraser(s *tier.State, sweep func(context.Context) error, cfg EraserConfig) *Eraser {
	store, unsupported := adapt(cfg.Store)
	return &Eraser{state: s, sweep: sweep, cfg: cfg, store: store, unsupported: unsupported,
		wake: jobs.NewSignal(), erasures: newOpenJobs(),
		limits: newLimits(s, cfg.Rate), slots: jobs.NewLimit(maxErasures),
		steps: jobs.NewPartitions(erasureInterval, func(id uuid.UUID) string { return "erasure " + id.String() })}
}

// Jobs poll apart from the work, because one erasure may take hours, and the ends of a new one must not wait for it.
func (e *Eraser) Jobs() []jobs.Job {
	task := e.state.Config.TaskInterval
	return []jobs.Job{
		{Name: "erase-poll", Every: min(task, erasureInterval), Delayed: true, RunOnce: e.poll},
		{Name: "erase", Every: task, Delayed: true, Wake: e.wake, RunOnce: e.pass},
		{Name: "soft-delete", Every: softdelete.Interval, Retry: time.Minute,
			RunOnce: func(ctx context.Context) error { return softdelete.Watch(ctx, e.state.Bucket) }},
	}
}

// open returns the erasures that have not ended.
func (e *Eraser) open(ctx context.Context) ([]metadata.Erasure, error) {
	open, err := e.store.OpenErasures(ctx, e.state.Config.Self)
	if err == nil && e.state.Config.Refused() {
		return nil, jobs.ErrSkipped
	}
	return open, err
}

// poll looks for erasures, sets their ends, and wakes pass.
func (e *Eraser) poll(ctx context.Context) error {
	open, err := e.open(ctx)
	if err != nil {
		return err
	}
	err = e.setEnds(ctx, open)

	// One more pass after the last erasure forgets its keys.
	if known, _ := e.erasures.snapshot(); len(open) > 0 || len(known) > 0 {
		e.wake.Notify()
	}
	return err
}

// setEnds tells Postgres below which offsets the erasures take records, for the partitions that are
// led here.
func (e *Eraser) setEnds(ctx context.Context, open []metadata.Erasure) (failed error) {
	waiting := map[erasedPartition]sampledEnd{}
	for _, erasure := range open {
		for _, part := range erasure.Partitions {
			tp := metadata.TopicPartition{TopicID: erasure.Topic, Partition: part.Partition}
			p, err := e.state.Config.Partitions.Partition(tp)
			if err != nil {
				continue
			}
			epoch := p.LeaderEpoch()
			if !p.Leading() {
				continue
			}

			// An end that is set stays, unless an unclean election has left a shorter log.
			end := sampledEnd{epoch, endInLog(part, p.Log().Epochs())}
			due := end.offset < part.End
			if part.End < 0 {
				key := erasedPartition{erasure.ID, part.Partition}
				end.offset = p.Offsets().End
				if first, sampled := e.ends[key]; sampled && first.leaderEpoch == epoch {
					end = first
				}
				waiting[key] = end

				// Above the high watermark, another leader may give the offsets to later records.
				due = p.Offsets().HighWatermark >= end.offset && !e.mayFetchAgain(p, end.offset)
			}
			if due {
				failed = cmp.Or(failed, e.store.SetErasureEnd(ctx, erasure.ID, tp, e.state.Config.Self, epoch,
					end.offset))
			}
		}
	}
	e.ends = waiting
	return failed
}

// mayFetchAgain reports whether a mirror that lost its disks would get offsets below end from its source.
func (e *Eraser) mayFetchAgain(p *replica.Partition, end int64) bool {
	c := p.Config()
	return mirrorstate.State(c.MirrorState).IsReadOnly() && c.InBucket() && !c.RemoteCopyDisabled &&
		e.state.Unshipped != nil && e.state.Unshipped(p.Key(), end)
}

// endInLog returns where the erasure ends in a log with these leader epochs. That is below part.End
// if a later leader began there: its records were written after the request.
func endInLog(part metadata.ErasurePartition, epochs []commitlog.EpochEntry) int64 {
	later := slices.IndexFunc(epochs, func(e commitlog.EpochEntry) bool { return e.Epoch > part.EndEpoch })
	if later < 0 {
		return part.End
	}
	return min(part.End, epochs[later].StartOffset)
}

// step does this broker's part of the round of an erasure, and tells Postgres how that went.
func (e *Eraser) step(ctx context.Context, j *erasureJob) error {
	if j.tables == nil && e.cfg.Tables != nil {
		j.tables = e.cfg.Tables(j.tableRequest())
	}

	obstacle := j.erasePartitions(ctx)
	if obstacle == nil && !j.DryRun && j.Reported < j.Round {
		obstacle = e.limits.common.do(ctx, func() error {
			if err := j.eraseOwnTail(ctx); err != nil {
				return err
			}
			return e.clearRest(ctx, j)
		})
	}
	if obstacle != nil {
		return j.report(ctx, j.Reported, obstacle.Error())
	}

	if j.Reported < j.Round {
		if err := j.report(ctx, j.Round, j.describeLate()); err != nil {
			return err
		}
	}
	if err := j.eraseTables(ctx); err != nil {
		return j.report(ctx, j.Round, "table: "+err.Error())
	}

	// A late upload holds up only the report on its partition's bucket. The disks are done.
	if err := j.report(ctx, j.Round, j.describeLate()); err != nil {
		return err
	}

	deleting, err := j.store.AdvanceErasure(ctx, j.ID)
	if err != nil || !deleting || e.state.Config.Bucket == nil {
		return err
	}
	if err := cmp.Or(j.eraseNewlyPurged(ctx), e.sweep(ctx)); err != nil {
		return j.report(ctx, j.Round, err.Error())
	}
	return nil
}

// report tells Postgres the last round that this broker has finished, and what it does now, unless
// Postgres knows both.
func (j *erasureJob) report(ctx context.Context, round int, doing string) error {
	if round == j.Reported && doing == j.said {
		return nil
	}
	if err := j.store.ReportErasure(ctx, j.ID, j.state.Config.Self, round,
		strings.ToValidUTF8(doing, "?")); err != nil {
		return err
	}
	if round != j.Reported { // workers read it while one of them shows progress
		j.Reported = round
	}
	j.said = doing
	j.saidAt = time.Now()
	return nil
}

// showProgress says what the broker does, if it has said nothing for a while.
func (j *erasureJob) showProgress(ctx context.Context, format string, args ...any) {
	if !j.saying.TryLock() {
		return
	}
	defer j.saying.Unlock()
	if time.Since(j.saidAt) >= progressInterval {
		j.saidAt = time.Now()
		_ = j.report(ctx, j.Reported, fmt.Sprintf(format, args...)) // the work goes on without it
	}
}

// erasePartition does what the round still needs here for one partition.
func (j *erasureJob) erasePartition(ctx context.Context, part metadata.ErasurePartition) error {
	p, err := j.state.Config.Partitions.Partition(metadata.TopicPartition{TopicID: j.Topic, Partition: part.Partition})
	bucketDue := err == nil && p.Leading() && part.BucketRound < j.Round
	diskDue := !j.DryRun && j.Reported < j.Round
	state, lock := j.part(part.Partition), j.all.lock(j.Topic, part.Partition)
	if err == nil && p.Leading() && part.Versions == metadata.VersionsDue && !bucketDue && !diskDue {
		if versions := j.versionsOf(p.Key()); versions != nil {
			return lock.do(ctx, func() error { return j.serial.do(ctx, func() error { return versions.erase(ctx) }) })
		}
	}
	if !bucketDue {
		state.late = nil
	}
	switch {
	case !bucketDue && !diskDue:
		return nil
	case err != nil:
		return fmt.Errorf("its log is not open: %w", err)
	case p.Log().IsPartial():
		return errors.New("its log has yet to get its first records from the bucket")
	case part.End < 0:
		return errors.New("its leader has yet to say where the log ends")
	case endInLog(part, p.Log().Epochs()) < part.End:
		return errors.New("its log has lost records in an election, and its leader has yet to lower the end")
	case time.Now().Before(state.retryAt):
		return state.obstacle
	}

	state.pages = 0
	err = lock.do(ctx, func() error { return j.eraseReplica(ctx, p, part, bucketDue, diskDue) })
	if err != nil && !errors.Is(err, errYield) {
		state.obstacle, state.retryAt = err, time.Now().Add(time.Duration(state.pages)*erasureInterval)
	}
	return err
}

// eraseReplica is erasePartition with the partition's lock.
func (j *erasureJob) eraseReplica(ctx context.Context, p *replica.Partition, part metadata.ErasurePartition,
	bucketDue, diskDue bool) error {
	if bucketDue && !p.Leading() {
		return errYield
	}
	erasure := j.erasureOf(part)
	if err := j.awaitTransfers(ctx, p); err != nil {
		return err
	}

	// The bucket comes first. A damaged object is healed from a replica with the same records, and a
	// replica has fewer once it has erased.
	if bucketDue {
		if err := j.finishBucket(ctx, p, erasure); err != nil {
			return err
		}
	} else if part.BucketRound == 0 {
		return errors.New("its leader goes through the bucket first")
	}
	if !diskDue {
		return nil
	}

	found, err := j.eraseLog(ctx, p, erasure)
	if err == nil {
		err = j.awaitTransfers(ctx, p)
	}

	// The log may have been uploaded meanwhile. The next round would find that, but it does not
	// begin while a broker is away.
	if err == nil && found && p.Leading() {
		_, err = j.EraseBucket(ctx, p, erasure)
	}
	return err
}

// finishBucket does the leader's part of a round, and tells Postgres unless an upload may still
// bring the keys. In a dry run that part includes the leader's log.
func (j *erasureJob) finishBucket(ctx context.Context, p *replica.Partition, erasure commitlog.Erasure) error {
	late, err := j.eraseArrived(ctx, p, erasure)
	j.part(p.Key().Partition).late = late
	if err == nil && j.DryRun {
		_, err = j.eraseLog(ctx, p, erasure)
	}
	if err == nil && late == nil && p.Key().Partition == 0 {
		err = j.serial.do(ctx, func() error { return j.eraseAllTails(ctx) })
		if err == nil && j.tables != nil && (j.Round > 1 || j.DryRun) {
			err = j.all.lock(j.Topic, tablesLock).do(ctx, func() error { return j.tables.Adopt(ctx) })
		}
	}
	if err != nil || late != nil {
		return err
	}
	if versions := j.versionsOf(p.Key()); versions != nil {
		if err := versions.plan(ctx); err != nil {
			return err
		}
	}
	return j.store.ReportBucketErased(ctx, j.ID, p.Key().Partition, j.Round)
}

// awaitTransfers waits until every upload, repair, merge and compaction of p has ended that is under
// way now. They may have read records that are gone from their source by now.
func (j *erasureJob) awaitTransfers(ctx context.Context, p *replica.Partition) error {
	for _, transfers := range []*tier.Attempts{j.state.Uploads, j.state.RemoteRepairs, j.state.LocalRepairs,
		j.state.Merges, j.state.Compactions} {
		if !soon(ctx, func() bool { return !transfers.Running(p.Key()) }) {
			return errors.New("an upload, a repair, a merge or a compaction has to end first")
		}
	}
	return nil
}

// soon waits until done returns true. It returns false if that takes longer than erasureTimeout.
func soon(ctx context.Context, done func() bool) bool {
	for began := time.Now(); !done(); {
		if time.Since(began) > erasureTimeout || !wait.Sleep(ctx, time.Millisecond) {
			return false
		}
	}
	return true
}

// eraseLog rewrites the local segments of p that have the keys. found is true if there were any.
func (j *erasureJob) eraseLog(ctx context.Context, p *replica.Partition, erasure commitlog.Erasure) (found bool,
	err error) {
	// A replica that is behind may still get such records from a leader that has not erased yet.
	if has := p.Offsets().HighWatermark; has < erasure.End {
		return false, fmt.Errorf("this replica has to catch up from offset %d to %d", has, erasure.End)
	}
	if err := j.serial.Acquire(ctx, 1); err != nil {
		return false, err
	}
	defer j.serial.Release(1)
	partition := p.Key().Partition
	search := &j.part(partition).search
	search.Erasure = erasure

	j.showProgress(ctx, "partition %d: it reads %d MB on its disk", partition, p.Log().Size()/1e6)
	holders, err := search.Find(ctx, p.Log())
	if err != nil {
		return false, err
	}

	// The oldest segment comes first, so that no value outlives its tombstone.
	for i, h := range holders {
		f := metadata.Finding{Partition: partition, Broker: j.state.Config.Self,
			Name: h.Path, Records: h.Records, FirstOffset: h.FirstOffset, LastOffset: h.LastOffset}
		err := j.store.NoteFinding(ctx, j.ID, j.withMatches(f))
		if err == nil && !j.DryRun {
			j.showProgress(ctx, "partition %d: it rewrites file %d of %d", partition, i+1, len(holders))
			err = eraseSegment(ctx, p, h, erasure)
		}
		if err != nil {
			return true, err
		}
	}
	return len(holders) > 0, nil
}

// eraseSegment rewrites a local segment. It seals the active one for that.
func eraseSegment(ctx context.Context, p *replica.Partition, h commitlog.Holder, erasure commitlog.Erasure) error {
	end := h.EndOffset
	if !h.Sealed {
		if err := p.RollIfDue(time.Now(), -1); err != nil {
			return err
		}
		end = p.Log().End()
	}

	if !soon(ctx, func() bool { return min(p.Offsets().HighWatermark, p.Log().Durable()) >= end }) {
		return fmt.Errorf("the records below offset %d are not committed yet", end)
	}
	return p.Log().Erase(ctx, h.BaseOffset, erasure)
}

// clearRest deals with what this broker may have of a topic besides its logs. It does so from the
// second round on: then the manifest has the new segments.
func (e *Eraser) clearRest(ctx context.Context, j *erasureJob) error {
	if j.Round == 1 {
		return nil
	}
	if j.hasOtherLogs() {
		return errors.New("it has a log of the topic that is none of its replicas any more, and has yet to remove it")
	}
	for _, d := range e.cfg.Dirs {
		if err := awaitLeftovers(ctx, d, j.Topic); err != nil {
			return err
		}
		if err := d.ClearJournal(); err != nil {
			return fmt.Errorf("emptying the journal: %w", err)
		}
	}

	// Chunks in memory belong to the id of their segment. Nobody finds them without its row. The
	// disk cache may also have chunks of segments that were deleted long ago.
	for _, part := range j.Partitions {
		e.state.Catalog.Forget(metadata.TopicPartition{TopicID: j.Topic, Partition: part.Partition})
	}
	if err := e.cfg.ClearCache(); err != nil {
		return fmt.Errorf("emptying the disk cache: %w", err)
	}
	if e.cfg.UnpinTopic != nil {
		if err := e.cfg.UnpinTopic(j.Topic); err != nil {
			return fmt.Errorf("emptying the disk cache: %w", err)
		}
	}

	// This comes last: whatever is read from now on lacks the keys.
	ctx, cancel := context.WithTimeout(ctx, erasureTimeout)
	defer cancel()
	if e.cfg.AwaitCopies != nil && e.cfg.AwaitCopies(ctx, j.Topic) != nil {
		return errors.New("dead letters with records of the topic are being written")
	}
	if e.cfg.TableWork != nil && e.cfg.TableWork.Cancel(ctx, j.Topic) != nil {
		return errors.New("table: a conversion or a merge has to end first")
	}
	return nil
}

// hasOtherLogs reports whether a log of the topic is open here that the job has not been through.
// Partitions that were added after the request do not count.
func (j *erasureJob) hasOtherLogs() (has bool) {
	j.state.Config.Partitions.All(func(p *replica.Partition) {
		listed := func(part metadata.ErasurePartition) bool { return part.Partition == p.Key().Partition }
		covered := p.Key().TopicID == j.Topic && p.Key().Partition < j.Covered
		has = has || covered && !slices.ContainsFunc(j.Partitions, listed)
	})
	return has
}

// awaitLeftovers returns nil when a log directory has nothing of a topic but its open logs.
func awaitLeftovers(ctx context.Context, d *commitlog.Dir, topic metadata.TopicID) (err error) {
	var passing, staying []string
	soon(ctx, func() bool {
		passing, staying, err = d.Leftovers(topic)
		return len(passing) == 0
	})

	switch {
	case len(staying) > 0:
		return fmt.Errorf("%s is an old log of the topic, which no broker changes: remove the directory", staying[0])
	case len(passing) > 0:
		return fmt.Errorf("%s has yet to go, which it does by itself", passing[0])
	}
	return err
}
