package tiering

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/jobs"
	"varve/internal/vfs"
	"varve/metadata"
	"varve/replica"
)

// Config of a Manager.
type Config struct {
	Self       metadata.BrokerID
	ClusterID  uuid.UUID
	Bucket     Bucket // nil: no tier, only local retention
	Owner      Owner  // whose the bucket is to be; the zero value: nobody takes it over
	Manifest   Manifest
	Ledger     Ledger
	Partitions *replica.Manager
	// TaskInterval (remote.log.manager.task.interval.ms, 30 s) is how often sealed segments are
	// looked for, RetentionInterval (log.retention.check.interval.ms, 5 min) how often retention is
	// applied and the bucket is swept. Local trimming goes with the shorter of the two.
	TaskInterval, RetentionInterval time.Duration
	Uploads                         int           // partitions uploading at a time, default 4
	DeleteGrace                     time.Duration // before a doomed segment's objects go, default 2 min
	// IntentGrace is how old an unfinished upload is when its objects go, default 4 h. An upload
	// may take three quarters of that, and so may a repair.
	IntentGrace time.Duration
	// MergeRate (varve.tier.merge.max.bytes.per.second) is how many bytes per second are read from
	// the bucket, and as many written, to merge small segments. 0: none are merged. nil: 16 MiB.
	MergeRate func() int64
	// StandbyLag (varve.metadata.standby.lag.ms) is how much of the newest commits a standby of
	// Postgres may lack when it takes over. Local copies stay that long after Postgres has recorded
	// that the bucket has them: the standby may not know of these objects. Only a full disk does
	// not wait. 0: a standby lacks nothing.
	StandbyLag time.Duration
	// MinFree (varve.log.dir.free.min.bytes) is what is kept free on the volume of a log directory
	// by trimming uploaded segments before local retention would; negative: a tenth of the volume,
	// at most 10 GiB. Space reports a volume's size and what is free; nil: the volume's own.
	MinFree int64
	// Now is Postgres' time, by which the age of records and uploads is told, as far as it is
	// known. sure is false while that clock or this broker's may be wrong: nothing is deleted for
	// its age then. nil: this broker's clock is right.
	Now func() (now time.Time, sure bool)
	// Refused says that the metadata database is another one, or older, than it was. Nothing is
	// deleted then because of what it says, or said. nil: that never happens.
	Refused func() bool
	Space   func(path string) (total, usable int64)
	// Image returns the metadata as this broker knows it. nil: all brokers are of this version.
	Image func() *metadata.Image
	// DropKept removes the logs of deleted topics in a log directory, although the topics may still
	// be restored, and returns how many there were. nil: there are none.
	DropKept func(dir string) int
	// Undelete (varve.undelete.ms) is for how long removed records can be restored. While it is not
	// 0, those that the bucket lacks are still uploaded (rescue.go). nil: it is 0.
	Undelete func() time.Duration
	// WithheldPercent (varve.undelete.disk.max.percent) is how full a volume may be while it keeps
	// removed records of topics that upload nothing (withheld.go). nil: 50.
	WithheldPercent func() int64
	// RescueTime is for how long uploads of removed records may hold up a segment that clients can
	// read, default 15 min. Then the leader gives up the rest of them.
	RescueTime time.Duration
	// Dirs are the log directories. One may be full of deleted topics, and have no partition.
	Dirs       []string
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Manager uploads, trims, retains and sweeps for the partitions that this broker leads. Run does
// the work; everything else is safe for concurrent use.
type Manager struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics
	catalog *catalog
	runner  *jobs.Runner

	publisher *Publisher

	rebuilds chan struct{} // one for each partition whose end is being read from the bucket

	trimming  sync.Mutex // held while local copies are dropped, from the question whether the bucket has them on
	coverages coverages
	gone      lostRanges
	gaps      map[metadata.TopicPartition]foundGap // by the last search; of the job that searches
	uploads   *attempts
	heals     *attempts // of damaged segments in the bucket
	patches   *attempts // of damaged local segments, from other replicas
	merges    merges

	// Leaders and followers have slots of their own: what followers may trim is found out however
	// long uploads take.
	leaderSlots, followerSlots *jobs.Limit

	suspects   suspects
	awaited    missing // segments with withdrawn bundles, which each pass of healing looks for
	lastCopies lastCopies
	unrepaired unrepaired
	copies     copyStates
	rescues    rescues
	stays      stays

	short   atomic.Bool // some log directory has too little space
	evicted atomic.Bool // the bucket belongs to another cluster now
	proofs  proofs

	pressed map[string]bool // log directories with too little space; of the goroutine that trims
	// dropped says when withheld segments last left a log directory early; of the same goroutine.
	dropped map[string]time.Time
	// future has the first offsets of the segments of which the log has said that they wait for a
	// record from the future; of the goroutine that retains.
	future map[metadata.TopicPartition]int64
}

// New returns a Manager. Its reads (TieredEnd, Restored) work before Run. Partitions may be set
// until Run: the partitions' manager needs this one to restore.
func New(cfg Config) *Manager {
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
		cfg.Space = vfs.Space
	}

	m := &Manager{cfg: cfg, log: cfg.Logger, metrics: newMetrics(cfg.Registerer), catalog: newCatalog(cfg.Manifest),
		pressed: map[string]bool{}, future: map[metadata.TopicPartition]int64{},
		dropped: map[string]time.Time{}, rebuilds: make(chan struct{}, rebuildsAtOnce)}

	m.runner = jobs.NewRunner(jobs.Config{Logger: cfg.Logger, Registerer: cfg.Registerer})
	m.uploads = m.newAttempts(cfg.TaskInterval)
	m.heals = m.newAttempts(cfg.TaskInterval)
	m.patches = m.newAttempts(cfg.TaskInterval)
	m.merges = newMerges(m.newAttempts(cfg.RetentionInterval))
	m.leaderSlots = jobs.NewLimit(cfg.Uploads)
	m.followerSlots = jobs.NewLimit(cfg.Uploads)
	m.rescues.lag = cfg.StandbyLag
	m.proofs.turn = make(chan struct{}, 1)

	if m.log == nil {
		m.log = slog.New(slog.DiscardHandler)
	}
	m.publisher = &Publisher{bucket: cfg.Bucket, owner: &Owner{cfg.ClusterID, cfg.Owner.Restore}, log: m.log,
		guard:    guard{m.proveForUpload, func() bool { return m.proofs.doubted.Load() || m.evicted.Load() }},
		manifest: leaderEditor{manifest: cfg.Manifest, ledger: cfg.Ledger}, catalog: m.catalog, now: m.now}
	return m
}

// editOf returns an edit of p's segments that this broker makes as the leader in epoch epoch.
func (m *Manager) editOf(p partition, epoch int32, cause metadata.Cause, remove ...uuid.UUID) metadata.SegmentEdit {
	return metadata.SegmentEdit{Partition: p.Key(), Fence: metadata.Fence{Leader: m.cfg.Self, Epoch: epoch},
		Cause: cause, Remove: remove}
}

// Led is to be called when a partition takes up a new leader epoch here. What is known of its live
// segments is forgotten, for another leader may have changed them. From that epoch on only this
// broker does.
func (m *Manager) Led(tp metadata.TopicPartition) { m.catalog.forget(tp) }

// SetPartitions gives the manager its partitions, before Run.
func (m *Manager) SetPartitions(p *replica.Manager) { m.cfg.Partitions = p }

// topic names tp's topic for people, by its id when the name is not known here.
func (m *Manager) topic(tp metadata.TopicPartition) string {
	if m.cfg.Partitions != nil {
		if name := m.cfg.Partitions.TopicName(tp.TopicID); name != "" {
			return name
		}
	}
	return tp.TopicID.String()
}

// TieredEnd is one past the highest offset of tp that is live in the bucket, as far as it is known
// here; 0: none.
func (m *Manager) TieredEnd(tp metadata.TopicPartition) int64 {
	if packed, _ := m.catalog.packed(tp); packed != nil {
		return packed.to
	}
	return 0
}

// RemoteBytes is what the objects of tp's live segments hold, as far as it is known here. What a
// fork shares counts for the topic that has uploaded it.
func (m *Manager) RemoteBytes(tp metadata.TopicPartition) int64 {
	if packed, _ := m.catalog.packed(tp); packed != nil {
		return packed.ownBytes
	}
	return 0
}

// rows returns the live segments of p.
func (m *Manager) rows(ctx context.Context, p partition) ([]metadata.RemoteSegment, error) {
	packed, err := m.packed(ctx, p)
	if err != nil {
		return nil, err
	}
	return packed.rows(), nil
}

// packed is rows for a caller that may not need the single rows. A log of which no segment was ever
// sealed has none: a broker that starts with thousands of quiet partitions does not ask Postgres
// about each.
func (m *Manager) packed(ctx context.Context, p partition) (*packedRows, error) {
	if l := p.Log(); l.Sealed() == 0 && l.LocalStart() == 0 {
		return packRows(nil), nil
	}
	return m.catalog.ensurePacked(ctx, p.Key())
}

// overtaken reports whether err is because p has another leader, or another leader epoch, or is
// gone: nothing is wrong then.
func overtaken(p *replica.Partition, epoch int32, err error) bool {
	return !p.Leading() || p.LeaderEpoch() != epoch || errors.Is(err, kerr.FencedLeaderEpoch) ||
		errors.Is(err, kerr.UnknownTopicOrPartition)
}
