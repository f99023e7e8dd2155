package tier

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"varve/internal/base/diskspace"
	"varve/internal/base/jobs"
	"varve/internal/base/memory"
	"varve/internal/base/reserve"
	"varve/internal/bucket"
	"varve/internal/bucket/fence"
	"varve/internal/bucket/objstore"
	"varve/internal/config/feature"
	"varve/internal/inventory/gc"
	"varve/internal/replication/bucketpath"
	"varve/internal/replication/commits"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
)

// State is what the jobs of one broker's tier share. It is safe for concurrent use.
type State struct {
	Config  Config
	Log     *slog.Logger
	Metrics *metrics

	Store       Store // Config.Ledger, with all methods
	Unsupported Unsupported

	Bucket    *bucket.Handle // of Config.Bucket, even if that is nil
	Ownership *objstore.Ownership
	Fences    *fence.Chain
	GC        gc.Collector
	Catalog   *manifest.Catalog
	Publisher *manifest.Publisher
	Commits   *commits.Queue // may be nil
	Tail      *tail.Writer   // nil in a cluster without tail objects
	Runner    *Runner

	// Unshipped reports whether tails have yet to ship offsets of a led partition below end. It may be nil.
	Unshipped func(tp metadata.TopicPartition, end int64) bool
	// ReportedEnds returns how far the bucket had each partition by the brokers' last reports. It may be nil.
	ReportedEnds func(context.Context) (map[metadata.TopicPartition]ReportedEnd, error)

	// The transfers under way, for which an erasure waits.
	Uploads       *Attempts
	Merges        *Attempts
	Compactions   *Attempts
	RemoteRepairs *Attempts // of damaged segments in the bucket
	LocalRepairs  *Attempts // of damaged local segments, from other replicas

	// The attempts of jobs that copy no records.
	Digests     *Attempts
	GapSearches *Attempts
	Seals       *Attempts // for compaction

	LeaderSlots *jobs.Limit // of uploads; no merge begins while one waits
	LowOnSpace  atomic.Bool // some log directory has too little space, and no local copies left
	Deferral    Deferral

	Disk *reserve.Ledger // every job that writes large files reserves their space here

	Trimming   sync.Mutex // held while local copies are dropped, from the question whether the bucket has them on
	Coverages  coverages
	Unrepaired unrepaired
	Copies     Copies // set before the first use
	Removed    Removals

	headroom    headroom
	degradedLog rate.Sometimes
}

// A ReportedEnd says that the leader of LeaderEpoch has committed the offsets below End, and that the bucket had them.
type ReportedEnd struct {
	// Recent has where the newest objects begin in the streams of that leader. It is empty for earlier releases.
	Recent      []tail.Key
	End         int64
	LeaderEpoch int32
}

// NewState returns the State of a broker that knows nothing yet, with the defaults filled into cfg.
func NewState(cfg Config) *State {
	cfg.TaskInterval = cmp.Or(cfg.TaskInterval, 30*time.Second)
	cfg.RetentionInterval = cmp.Or(cfg.RetentionInterval, 5*time.Minute)
	cfg.Uploads = cmp.Or(cfg.Uploads, 4)
	cfg.RescueTime = cmp.Or(cfg.RescueTime, 15*time.Minute)
	// A standby of Postgres that takes over may not know that a segment is doomed.
	cfg.DeleteGrace = max(cmp.Or(cfg.DeleteGrace, deleteGrace), cfg.StandbyLag)

	cfg.IntentGrace = cmp.Or(cfg.IntentGrace, IntentGrace)
	if cfg.Refused == nil {
		cfg.Refused = func() bool { return false }
	}
	if cfg.Now == nil {
		cfg.Now = func() (time.Time, bool) { return time.Now(), true }
	}
	if cfg.MergeRate == nil {
		cfg.MergeRate = func() int64 { return 16 << 20 }
	}
	if cfg.Undelete == nil {
		cfg.Undelete = func() time.Duration { return 0 }
	}
	if cfg.WithheldPercent == nil {
		cfg.WithheldPercent = func() int64 { return 50 }
	}
	if cfg.Space == nil {
		cfg.Space = diskspace.Space
	}
	cfg.Memory = cmp.Or(cfg.Memory, &memory.Budget{})
	cfg.Hub = cmp.Or(cfg.Hub, &bucketpath.Hub{Changed: jobs.NewSignal()})

	s := &State{Config: cfg, Log: cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)),
		Metrics: newMetrics(cfg.Registerer),
		Catalog: manifest.NewCatalog(cfg.Manifest), LeaderSlots: jobs.NewLimit(cfg.Uploads)}
	s.Store, s.Unsupported = adapt(cfg.Ledger)
	if !s.Unsupported.Pages {
		s.Catalog.Pages = s.Store
	}

	s.Disk = cfg.Disk
	if s.Disk == nil {
		s.Disk = reserve.New(reserve.Config{Space: cfg.Space,
			MinFree: func(total int64) int64 { return MinFree(cfg.MinFree, total) }})
	}
	s.Commits = cfg.Commits
	s.Uploads = s.NewAttempts(cfg.TaskInterval)
	s.RemoteRepairs = s.NewAttempts(cfg.TaskInterval)
	s.LocalRepairs = s.NewAttempts(cfg.TaskInterval)
	s.Merges = s.NewAttempts(cfg.RetentionInterval)
	s.Compactions = s.NewAttempts(cfg.TaskInterval)
	s.Digests = s.NewAttempts(cfg.TaskInterval)
	s.GapSearches = s.NewAttempts(min(cfg.TaskInterval, GapInterval))
	s.Seals = s.NewAttempts(min(cfg.TaskInterval, time.Second))
	s.degradedLog.Interval = time.Minute
	s.Deferral.Interval = max(cfg.TaskInterval, time.Second)
	s.Removed.lag = cfg.StandbyLag

	s.Bucket = bucket.Of(cfg.Bucket).OwnedBy(cfg.Owner, s.Log)
	s.Ownership = s.Bucket.Ownership()
	s.Runner = &Runner{Led: s.led, Refused: cfg.Refused, Ownership: s.Ownership, Errors: s.Metrics.Errors, Log: s.Log}
	s.Fences = fence.NewChain(s.Bucket, cfg.Owner.Restore)
	s.GC = gc.Collector{Bucket: s.Bucket, LostCommits: cfg.Refused, CheckDatabase: cfg.CheckDatabase, Now: cfg.Now,
		Grace: cfg.DeleteGrace}
	if cfg.Image != nil {
		s.GC.LostCommits = func() bool { return cfg.Refused() || cfg.Image().History.Unsettled }
		s.GC.PendingRestore = func() *metadata.PendingRestore { return cfg.Image().PendingRestore }
	}
	if cfg.Bucket != nil && cfg.TailInterval != nil {
		s.Tail = tail.NewWriter(cfg.Bucket, s.Ownership, cfg.TailMemory)
		s.Tail.Fences = s.Fences
	}
	s.Publisher = manifest.NewLeaderPublisher(manifest.LeaderConfig{Bucket: cfg.Bucket, Ownership: s.Ownership,
		Owner:    objstore.Owner{Cluster: cfg.ClusterID, Restore: cfg.Owner.Restore},
		Manifest: cfg.Manifest, Store: s.Store, Catalog: s.Catalog, Now: s.Now, Logger: s.Log,
		Storage: s.storageOf})
	return s
}

// Attempts knows for which partitions a kind of transfer is under way, and for which it backs off.
type Attempts = jobs.Partitions[metadata.TopicPartition]

// CheckLevel returns why the bucket must not have copies or gaps yet. An older broker would take a
// copy for the topic's history, and count its bytes for retention.
func (s *State) CheckLevel() error {
	if s.Config.Image == nil {
		return nil
	}
	return s.Config.Image().CheckLevel(feature.Transactions)
}

// IsRestorePending reports whether the cluster was restored, and no operator has accepted that yet.
func (s *State) IsRestorePending() bool {
	return s.Config.Image != nil && s.Config.Image().PendingRestore != nil
}

// NoteDamage has row repaired if err, with which it could not be read, says that an object is missing or damaged.
func (s *State) NoteDamage(ctx context.Context, row *metadata.RemoteSegment, err error) {
	if segment.Damaged(ctx, s.Config.Bucket, row, err) {
		s.Catalog.Suspects.Add(row.ID, err)
	}
}

// ReportSuspects tells Postgres which segments could not be read here.
func (s *State) ReportSuspects(ctx context.Context) error {
	for id, problem := range s.Catalog.Suspects.Drain() {
		if _, err := s.Store.ReportDamage(ctx, id, problem); err != nil {
			return err // the next read of these segments reports them again
		}
	}
	return nil
}

// NewAttempts returns the Attempts of a job that runs at this interval.
func (s *State) NewAttempts(interval time.Duration) *Attempts {
	return jobs.NewPartitions(interval, func(tp metadata.TopicPartition) string {
		return fmt.Sprintf("%s-%d", s.TopicName(tp), tp.Partition)
	})
}

// Leads reports whether tp is led here.
func (s *State) Leads(tp metadata.TopicPartition) bool {
	p, err := s.Config.Partitions.Partition(tp)
	return err == nil && p.Leading()
}

// led yields the partitions that are led here.
func (s *State) led(yield func(LedPartition) bool) {
	more := true
	s.Config.Partitions.Each(func(p *replica.Partition) {
		more = more && yield(p)
	})
}

// EditOf returns an edit of p's segments that this broker makes as the leader in epoch epoch.
func (s *State) EditOf(p Partition, epoch int32, cause metadata.Cause, remove ...uuid.UUID) metadata.SegmentEdit {
	return metadata.SegmentEdit{Partition: p.Key(), Fence: metadata.Fence{Leader: s.Config.Self, Epoch: epoch},
		Cause: cause, Remove: remove, KnownStart: p.Offsets().LogStart}
}

// TopicName names tp's topic for people, by its id when the name is not known here.
func (s *State) TopicName(tp metadata.TopicPartition) string {
	if s.Config.Partitions != nil {
		if name := s.Config.Partitions.TopicName(tp.TopicID); name != "" {
			return name
		}
	}
	return tp.TopicID.String()
}

// RecentRows returns those of the live segments that p's local log has to be compared with. Of a log that was
// compacted these are all: its open transactions may begin in any.
func (s *State) RecentRows(ctx context.Context, p Partition, live *manifest.Index) ([]metadata.RemoteSegment, error) {
	from := p.Log().FirstSegment()
	if p.Log().Thinned() > from {
		from = 0
	}
	return live.Rows(s.Catalog.Loader(ctx, p.Key()), from)
}

// PackedRows returns the live segments of p. A log of which no segment was ever
// sealed has none: a broker that starts with thousands of quiet partitions does not ask Postgres
// about each.
func (s *State) PackedRows(ctx context.Context, p Partition) (*manifest.Index, error) {
	if l := p.Log(); l.Sealed() == 0 && l.LocalStart() == 0 {
		return manifest.IndexOf(nil), nil
	}
	return s.Catalog.EnsurePacked(ctx, p.Key())
}

// Now is the time from which the age of records and uploads is reckoned. Zero: it is not known, and
// nothing may go because of its age.
func (s *State) Now() time.Time {
	now, sure := s.Config.Now()
	if !sure {
		return time.Time{}
	}
	return now
}

// UploadTime bounds uploads that begin now. The sweeper takes the objects of an intent older than
// IntentGrace for orphans. What came to the bucket after that would stay there.
func (s *State) UploadTime(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.Config.IntentGrace/4*3)
}

// RecordGap has the cluster show lost offsets of a led partition, until an operator accepts that. It may be repeated.
func (s *State) RecordGap(ctx context.Context, tp metadata.TopicPartition, epoch int32, g manifest.Gap) error {
	if err := s.Store.RecordGap(ctx, tp, s.Config.Self, epoch, g.From, g.To); err != nil {
		return fmt.Errorf("recording a loss: %w", err)
	}
	return nil
}

// Ends returns the reader of the state behind this broker's segments.
func (s *State) Ends() manifest.EndReader {
	return manifest.EndReader{Bucket: s.Config.Bucket, Segments: s.Config.Manifest, Restores: s.Store,
		Suspect: s.Catalog.Suspects.Add}
}
