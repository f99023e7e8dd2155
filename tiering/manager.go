package tiering

import (
	"context"
	"sync"
	"sync/atomic"

	"varve/commitlog"
	"varve/internal/base/jobs"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/compact"
	"varve/tiering/internal/logcopy"
	"varve/tiering/internal/merge"
	"varve/tiering/internal/pin"
	"varve/tiering/internal/rebuild"
	"varve/tiering/internal/repair"
	"varve/tiering/internal/retention"
	"varve/tiering/internal/ship"
	"varve/tiering/internal/tier"
	"varve/tiering/internal/upload"
)

// IntentGrace is how old an unfinished upload must be before its objects are taken for orphans.
const IntentGrace = tier.IntentGrace

// Config of a Manager.
type Config = tier.Config

// MinFree is how many bytes of a volume of total bytes a broker keeps free.
func MinFree(configured, total int64) int64 { return tier.MinFree(configured, total) }

// Activity counts what this broker has done with the bucket since it started.
type Activity = tier.Activity

// Manager uploads, trims, retains and sweeps for the partitions that this broker leads. Run does
// the work; everything else is safe for concurrent use.
type Manager struct {
	state  *tier.State
	runner *jobs.Runner

	uploader  *upload.Uploader
	copier    *logcopy.Copier
	trimmer   *retention.Trimmer
	expediter *retention.Expediter
	enforcer  *retention.Enforcer
	sweeper   *retention.Sweeper
	merger    *merge.Merger
	compactor *compact.Compactor
	repairer  *repair.Repairer
	digester  *repair.Digester
	restorer  *rebuild.Restorer
	gaps      *rebuild.GapCloser
	pinner    atomic.Pointer[pin.Pinner] // nil without a disk cache

	shipper     *ship.Shipper // nil without tail objects
	tailSweeper *ship.Sweeper
	fenceLogged sync.Once
}

// New returns a Manager. Its reads (TieredEnd, Restored) work before Run. Partitions may be set
// until Run: the partitions' manager needs this one to restore.
func New(cfg Config) *Manager {
	s := tier.NewState(cfg)
	m := &Manager{state: s, runner: jobs.NewRunner(jobs.Config{Logger: cfg.Logger, Registerer: cfg.Registerer}),
		trimmer: retention.NewTrimmer(s), sweeper: &retention.Sweeper{State: s}, merger: newMerger(s),
		gaps: newGapCloser(s)}
	s.Disk.AddReclaimer(m.trimmer)
	m.repairer = &repair.Repairer{State: s, KeepLastCopies: m.trimmer.KeepLastCopies}
	m.digester = newDigester(s)
	m.enforcer = retention.NewEnforcer(m.trimmer)
	m.uploader = upload.NewUploader(s, m.repairer.RepairFromBucket, m.trimmer.UpdateFollower)
	m.expediter = retention.NewExpediter(m.trimmer, m.uploader.Request)
	m.compactor = newCompactor(s, m.uploader.Request)
	m.copier = &logcopy.Copier{Uploader: m.uploader}
	m.uploader.Copier = m.copier
	s.Copies = m.copier.AsCopies()
	m.restorer = rebuild.NewRestorer(s, m.uploader.SavePassed)
	m.wireTail()
	return m
}

// Led is to be called when a partition takes up a new leader epoch here. What is known of its live
// segments is forgotten, for another leader may have changed them. From that epoch on only this
// broker does.
func (m *Manager) Led(tp metadata.TopicPartition) {
	m.state.Catalog.Forget(tp)
	if m.shipper != nil {
		m.shipper.Led()
	}
}

// SetPartitions gives the manager its partitions, before Run.
func (m *Manager) SetPartitions(p *replica.Manager) {
	m.state.Config.Partitions = p
	if m.shipper != nil {
		m.shipper.RegisterLag()
	}
}

// TieredEnd is one past the highest offset of tp that is live in the bucket, as far as it is known
// here; 0: none.
func (m *Manager) TieredEnd(tp metadata.TopicPartition) int64 {
	if packed, _ := m.state.Catalog.Packed(tp); packed != nil {
		return packed.To
	}
	return 0
}

// RemoteBytes is what the objects of tp's live segments hold, as far as it is known here. What a
// fork shares counts for the topic that has uploaded it.
func (m *Manager) RemoteBytes(tp metadata.TopicPartition) int64 {
	if packed, _ := m.state.Catalog.Packed(tp); packed != nil {
		return packed.OwnBytes
	}
	return 0
}

// ConfirmOwnership reads the owner of the bucket, and returns true if this cluster may write and
// delete there. A store that does not answer has not changed hands as far as is known.
func (m *Manager) ConfirmOwnership(ctx context.Context) bool { return m.state.Ownership.Confirm(ctx) }

// ProveOwnership returns an error unless the store answers now that no other cluster has the bucket.
func (m *Manager) ProveOwnership(ctx context.Context) error { return m.state.Ownership.Prove(ctx) }

// CanFence reports whether the store can keep a replaced leader from acknowledging. It caches the answer.
func (m *Manager) CanFence(ctx context.Context) (bool, error) { return m.state.Fences.CanFence(ctx) }

// Evicted reports whether the store has last said that the bucket belongs to another cluster.
func (m *Manager) Evicted() bool { return m.state.Ownership.Evicted() }

// Sweep deletes from the bucket what may be deleted now, and forgets deletions of long ago. Run
// calls it at each RetentionInterval. Any number of brokers may sweep at a time.
func (m *Manager) Sweep(ctx context.Context) error { return m.sweeper.Sweep(ctx) }

// Restored implements replica.Restorer.
func (m *Manager) Restored(ctx context.Context, tp metadata.TopicPartition) (int64, []commitlog.EpochEntry, []byte,
	error) {
	return m.restorer.Restored(ctx, tp)
}

// Rebuild is Restored for a replica whose log can take the records that only tail objects have. It may call fill once,
// before it returns. If that succeeds, no segments are made of them.
func (m *Manager) Rebuild(ctx context.Context, tp metadata.TopicPartition, fill rebuilt.FillFunc) (rebuilt.End, error) {
	return m.restorer.Rebuild(ctx, tp, fill)
}

// StateAt implements replica.Restorer.
func (m *Manager) StateAt(ctx context.Context, tp metadata.TopicPartition, offset int64) (int64, []commitlog.EpochEntry,
	[]byte, error) {
	return m.restorer.StateAt(ctx, tp, offset)
}

// RestoredTxnEnds implements replica.TxnRestorer.
func (m *Manager) RestoredTxnEnds(ctx context.Context, tp metadata.TopicPartition) ([]commitlog.TxnEnd, error) {
	return m.restorer.RestoredTxnEnds(ctx, tp)
}
