package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/wait"
	"varve/metadata"
	"varve/replica"
)

// An erasure goes in rounds (docs/design/0009-erase.md). In each, every leader goes through the
// objects of its partitions, and every broker through its disks. They rewrite what has the keys.
// Uploads, merges and repairs may carry records to a place that was clean a moment ago, and so the
// erasure ends only after a round in which nobody has found anything.

// Erasures is where erasures are asked for and followed. metadata/postgres has it, and says what
// each method does.
type Erasures interface {
	OpenErasures(ctx context.Context, self metadata.BrokerID) ([]metadata.Erasure, error)
	ErasedKeys(ctx context.Context, id uuid.UUID) (metadata.KeySet, error)
	SetErasureEnd(ctx context.Context, id uuid.UUID, tp metadata.TopicPartition, self metadata.BrokerID,
		leaderEpoch int32, end int64) error
	ErasureReports
	ErasedSegments
}

// ErasureReports are what brokers say about an erasure.
type ErasureReports interface {
	NoteFinding(ctx context.Context, id uuid.UUID, f metadata.Finding) error
	ReportBucketErased(ctx context.Context, id uuid.UUID, partition int32, round int) error
	ReportErasure(ctx context.Context, id uuid.UUID, self metadata.BrokerID, round int, doing string) error
	AdvanceErasure(ctx context.Context, id uuid.UUID) (deleting bool, err error)
	PutAwayErased(ctx context.Context) error
}

// ErasedSegments is what an erasure needs of the manifest, besides its live segments.
type ErasedSegments interface {
	UnreadSegments(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error)
	NamedSegments(ctx context.Context, ids []uuid.UUID) (map[uuid.UUID]bool, error)
	IsShared(ctx context.Context, id uuid.UUID) (bool, error)
	DoomErased(ctx context.Context, id uuid.UUID, self metadata.BrokerID) error
	ReplaceErased(ctx context.Context, old, by metadata.RemoteSegment) error
}

// EraserConfig configures an Eraser.
type EraserConfig struct {
	Store      Erasures
	Dirs       []*commitlog.Dir
	ClearCache func() error // empties the disk cache
}

const (
	// erasureInterval is how often erasures are looked for at least. A record that is written so
	// long after the request may still be erased.
	erasureInterval = 2 * time.Second
	// erasurePatience is how long a pass waits for what mostly takes a moment. Then it says what it
	// waits for, and leaves that to the next pass.
	erasurePatience = time.Second
	// erasureTold is how often a broker says how far it has come.
	erasureTold = 3 * time.Second
)

// An Eraser does one broker's part of all erasures.
type Eraser struct {
	m   *Manager
	cfg EraserConfig

	ends    map[erasedPartition]sampledEnd // of Run's goroutine
	working atomic.Bool                    // a goroutine works on the jobs, which are its own then
	jobs    map[uuid.UUID]*erasureJob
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
// restart the broker finds everything out again.
type erasureJob struct {
	metadata.Erasure
	m     *Manager
	store Erasures

	matches  func(key []byte) bool
	searches map[int32]*commitlog.Search       // by partition
	objects  map[uuid.UUID]*metadata.Finding   // by the segments that were read; nil: it has no such keys
	late     map[int32]*metadata.RemoteSegment // by partition: the upload that its round waits for
	said     string                            // what Postgres was last told that the broker does
	saidAt   time.Time
}

// NewEraser returns the eraser of m's broker.
func NewEraser(m *Manager, cfg EraserConfig) *Eraser {
	return &Eraser{m: m, cfg: cfg, jobs: map[uuid.UUID]*erasureJob{}}
}

// Run works until ctx ends. One erasure may take hours, and the ends of a new one must not wait for
// that. So Run sets these itself, and leaves the rest to another goroutine.
func (e *Eraser) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()

	for wait.Sleep(ctx, min(e.m.cfg.TaskInterval, erasureInterval)) {
		// A list that was read while the last pass went on would not have its reports.
		idle := !e.working.Load()
		open, err := e.cfg.Store.OpenErasures(ctx, e.m.cfg.Self)
		if err != nil || e.m.cfg.Refused() {
			continue
		}

		if e.setEnds(ctx, open) {
			open, err = e.cfg.Store.OpenErasures(ctx, e.m.cfg.Self)
		}
		if idle && err == nil {
			e.working.Store(true)
			running.Go(func() {
				defer e.working.Store(false)
				e.pass(ctx, open)
			})
		}
	}
}

// setEnds tells Postgres below which offsets the erasures take records, for the partitions that are
// led here. told is true if it has set or lowered an end.
func (e *Eraser) setEnds(ctx context.Context, open []metadata.Erasure) (told bool) {
	waiting := map[erasedPartition]sampledEnd{}
	for _, erasure := range open {
		for _, part := range erasure.Partitions {
			tp := metadata.TopicPartition{TopicID: erasure.Topic, Partition: part.Partition}
			p, err := e.m.cfg.Partitions.Partition(tp)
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
				due = p.Offsets().HighWatermark >= end.offset
			}
			if due && e.cfg.Store.SetErasureEnd(ctx, erasure.ID, tp, e.m.cfg.Self, epoch, end.offset) == nil {
				told = true
			}
		}
	}
	e.ends = waiting
	return told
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

// pass does what there is to do here for each erasure.
func (e *Eraser) pass(ctx context.Context, open []metadata.Erasure) {
	maps.DeleteFunc(e.jobs, func(id uuid.UUID, _ *erasureJob) bool {
		return !slices.ContainsFunc(open, func(o metadata.Erasure) bool { return o.ID == id })
	})
	for _, erasure := range open {
		if err := e.step(ctx, erasure); err != nil && ctx.Err() == nil {
			e.m.log.Debug("an erasure goes on later", "error", err)
		}
	}
	e.putAway(ctx, open)
}

// putAway ends hidden topics whose erasures are over. The command that has asked for them may be
// gone.
func (e *Eraser) putAway(ctx context.Context, open []metadata.Erasure) {
	due := false
	e.m.cfg.Partitions.All(func(p *replica.Partition) {
		erases := func(o metadata.Erasure) bool { return o.Topic == p.Key().TopicID }
		due = due || metadata.IsHidden(p.Topic()) && !slices.ContainsFunc(open, erases)
	})
	if !due {
		return
	}
	if err := e.cfg.Store.PutAwayErased(ctx); err != nil && ctx.Err() == nil {
		e.m.log.Debug("an erased topic is put away later", "error", err)
	}
}

// step does this broker's part of the round of an erasure, and tells Postgres how that went.
func (e *Eraser) step(ctx context.Context, erasure metadata.Erasure) error {
	j := e.jobs[erasure.ID]
	if j == nil {
		keys, err := e.cfg.Store.ErasedKeys(ctx, erasure.ID)
		if err != nil {
			return err
		}
		j = &erasureJob{m: e.m, store: e.cfg.Store, matches: keys.Matcher(), saidAt: time.Now(),
			searches: map[int32]*commitlog.Search{}, objects: map[uuid.UUID]*metadata.Finding{},
			late: map[int32]*metadata.RemoteSegment{}}
		e.jobs[erasure.ID] = j
	}
	j.Erasure = erasure

	// A partition that has to wait does not hold up the others.
	var obstacle error
	for _, part := range j.Partitions {
		if err := j.erasePartition(ctx, part); err != nil && obstacle == nil {
			obstacle = fmt.Errorf("partition %d: %w", part.Partition, err)
		}
	}
	if obstacle == nil && !j.DryRun && j.Reported < j.Round {
		obstacle = e.clearRest(ctx, j)
	}
	if obstacle != nil {
		return j.report(ctx, j.Reported, obstacle.Error())
	}

	// A late upload holds up only the report on its partition's bucket. The disks are done.
	if err := j.report(ctx, j.Round, j.describeLate()); err != nil {
		return err
	}

	deleting, err := j.store.AdvanceErasure(ctx, j.ID)
	if err != nil || !deleting || e.m.cfg.Bucket == nil {
		return err
	}
	if err := e.m.sweep(ctx); err != nil {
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
	if err := j.store.ReportErasure(ctx, j.ID, j.m.cfg.Self, round, strings.ToValidUTF8(doing, "?")); err != nil {
		return err
	}
	j.Reported = round
	j.said = doing
	j.saidAt = time.Now()
	return nil
}

// showProgress says what the broker does, if it has said nothing for a while.
func (j *erasureJob) showProgress(ctx context.Context, format string, args ...any) {
	if time.Since(j.saidAt) >= erasureTold {
		j.saidAt = time.Now()
		_ = j.report(ctx, j.Reported, fmt.Sprintf(format, args...)) // the work goes on without it
	}
}

// erasePartition does what the round still needs here for one partition.
func (j *erasureJob) erasePartition(ctx context.Context, part metadata.ErasurePartition) error {
	p, err := j.m.cfg.Partitions.Partition(metadata.TopicPartition{TopicID: j.Topic, Partition: part.Partition})
	bucketDue := err == nil && p.Leading() && part.BucketRound < j.Round
	diskDue := !j.DryRun && j.Reported < j.Round
	if !bucketDue {
		delete(j.late, part.Partition)
	}
	switch {
	case !bucketDue && !diskDue:
		return nil
	case err != nil:
		return fmt.Errorf("its log is not open: %w", err)
	case part.End < 0:
		return errors.New("its leader has yet to say where the log ends")
	case endInLog(part, p.Log().Epochs()) < part.End:
		return errors.New("its log has lost records in an election, and its leader has yet to lower the end")
	}

	erasure := commitlog.Erasure{End: part.End, LeaderEpoch: part.EndEpoch, Matches: j.matches}
	if err := j.awaitTransfers(ctx, p); err != nil {
		return err
	}

	// The bucket comes first. A damaged object is healed from a replica with the same bytes, and a
	// replica has other bytes once it has erased.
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
		_, err = j.eraseBucket(ctx, p, erasure)
	}
	return err
}

// finishBucket does the leader's part of a round, and tells Postgres unless an upload may still
// bring the keys. In a dry run that part includes the leader's log.
func (j *erasureJob) finishBucket(ctx context.Context, p *replica.Partition, erasure commitlog.Erasure) error {
	late, err := j.eraseArrived(ctx, p, erasure)
	j.late[p.Key().Partition] = late
	if err == nil && j.DryRun {
		_, err = j.eraseLog(ctx, p, erasure)
	}
	if err != nil || late != nil {
		return err
	}
	return j.store.ReportBucketErased(ctx, j.ID, p.Key().Partition, j.Round)
}

// awaitTransfers waits until every upload, repair, merge and healing of p has ended that is under
// way now. They may have read records that are gone from their source by now.
func (j *erasureJob) awaitTransfers(ctx context.Context, p *replica.Partition) error {
	for _, transfers := range []*attempts{&j.m.uploads, &j.m.heals, &j.m.patches, &j.m.merges.attempts} {
		if !soon(ctx, func() bool { return transfers.idle(p.Key()) }) {
			return errors.New("an upload, a repair or a merge has to end first")
		}
	}
	return nil
}

// idle reports whether nothing is under way for tp.
func (a *attempts) idle(tp metadata.TopicPartition) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	at := a.mu.byPartition[tp]
	return at == nil || !at.running
}

// soon waits until done returns true. It returns false if that takes longer than erasurePatience.
func soon(ctx context.Context, done func() bool) bool {
	for began := time.Now(); !done(); {
		if time.Since(began) > erasurePatience || !wait.Sleep(ctx, time.Millisecond) {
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
	partition := p.Key().Partition
	search := cmp.Or(j.searches[partition], &commitlog.Search{})
	search.Erasure = erasure
	j.searches[partition] = search

	j.showProgress(ctx, "partition %d: it reads %d MB on its disk", partition, p.Log().Size()/1e6)
	holders, err := search.Find(ctx, p.Log())
	if err != nil {
		return false, err
	}

	// The oldest segment comes first, so that no value outlives its tombstone.
	for i, h := range holders {
		err := j.store.NoteFinding(ctx, j.ID, metadata.Finding{Partition: partition, Broker: j.m.cfg.Self, Name: h.Path,
			Records: h.Records, FirstOffset: h.FirstOffset, LastOffset: h.LastOffset})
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
	}

	// Chunks in memory belong to the id of their segment. Nobody finds them without its row. The
	// disk cache may also have chunks of segments that were deleted long ago.
	for _, part := range j.Partitions {
		e.m.catalog.forget(metadata.TopicPartition{TopicID: j.Topic, Partition: part.Partition})
	}
	if err := e.cfg.ClearCache(); err != nil {
		return fmt.Errorf("emptying the disk cache: %w", err)
	}
	return nil
}

// hasOtherLogs reports whether a log of the topic is open here that the job has not been through.
// Partitions that were added after the request do not count.
func (j *erasureJob) hasOtherLogs() (has bool) {
	j.m.cfg.Partitions.All(func(p *replica.Partition) {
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
