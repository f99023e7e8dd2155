package tiering

import (
	"context"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/jobs"
	"varve/internal/base/reserve"
	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/clone"
	"varve/tiering/internal/erase"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
	"varve/tiering/internal/upload"
)

// Jobs returns what Run repeats.
func (m *Manager) Jobs() []jobs.Job { return m.jobs() }

// EndBackoff has the next runs leave out no partition for its failures.
func (m *Manager) EndBackoff() {
	for _, a := range []*tier.Attempts{m.state.Uploads, m.state.RemoteRepairs, m.state.LocalRepairs, m.state.Merges,
		m.state.Compactions, m.state.Digests, m.state.GapSearches, m.state.Seals} {
		a.RetainOnly(func(metadata.TopicPartition) bool { return false })
	}
}

// ProveForUpload asks for the owner of the bucket as an upload does that has stored its objects.
func (m *Manager) ProveForUpload(ctx context.Context) error {
	return m.state.Ownership.ProveForUpload(ctx)
}

// RepairWasTried reports whether the repair of the segment at base has been tried.
func (m *Manager) RepairWasTried(tp metadata.TopicPartition, base int64) bool {
	return m.state.Unrepaired.Has(tp, base)
}

// IsOpenBelow reports whether a producer snapshot has an open transaction that began below offset.
func IsOpenBelow(snapshot []byte, offset int64) bool { return segment.IsOpenBelow(snapshot, offset) }

// A Leader is as much of a partition as an erasure in the bucket needs. Its Disk may be empty.
type Leader struct {
	tier.Partition
	Of    metadata.TopicPartition
	Name  string
	Epoch int32
	Disk  *commitlog.Log
}

func (l Leader) Key() metadata.TopicPartition { return l.Of }

func (l Leader) Topic() string { return l.Name }

func (l Leader) LeaderEpoch() int32 { return l.Epoch }

func (l Leader) Offsets() replica.Offsets { return replica.Offsets{} }

func (l Leader) Log() *commitlog.Log { return l.Disk }

func (l Leader) Config() *config.Topic { return &config.Topic{IndexIntervalBytes: clone.IndexInterval} }

// EraseBucket does what a leader does in the bucket in one round of an erasure.
func (m *Manager) EraseBucket(ctx context.Context, store erase.Store, l Leader, erasure commitlog.Erasure) error {
	j := erase.NewErasureJob(m.state, store, nil)
	j.ID = uuid.New()
	_, err := j.EraseBucket(ctx, l, erasure)
	return err
}

// GiveUpRepair has the repair of the segments at bases count as tried.
func (m *Manager) GiveUpRepair(tp metadata.TopicPartition, bases ...int64) {
	m.state.Unrepaired.Set(tp, bases)
}

// ErrDoubtful is the error of an upload whose transaction index may be wrong.
var ErrDoubtful = upload.ErrDoubtful

// ForgetRows has the live segments of tp read anew, which a test has changed in Postgres.
func (m *Manager) ForgetRows(tp metadata.TopicPartition) { m.state.Catalog.Forget(tp) }

// LimitWithheld does for the withheld segments of p what a pass of trimming does.
func (m *Manager) LimitWithheld(p *replica.Partition) { m.trimmer.LimitWithheld(p) }

// Crowded reports whether an upload waits for others to end.
func (m *Manager) Crowded() bool { return m.state.LeaderSlots.Saturated() }

// SweepOnce deletes what can be deleted now.
func (m *Manager) SweepOnce(ctx context.Context) error { return m.sweeper.DeleteDue(ctx) }

// MergeOnce merges what can be merged now, while Run does not.
func (m *Manager) MergeOnce(ctx context.Context) { _ = m.merger.MergePass(ctx) }

// Deferral returns what decides whether uploads compress.
func (m *Manager) Deferral() *tier.Deferral { return &m.state.Deferral }

// SampleCPU takes a sample of Config.CPUUsage as if it were that time.
func (m *Manager) SampleCPU(now time.Time) { m.state.SampleCPU(now) }

// CompactOnce runs a pass over p if one is due, while Run does not.
func (m *Manager) CompactOnce(ctx context.Context, p tier.Partition) error {
	_, err := m.compactor.Compact(ctx, p)
	return err
}

// UploadOnce uploads what p has sealed, while Run does not.
func (m *Manager) UploadOnce(ctx context.Context, p tier.Partition) error {
	return m.uploader.UploadSealed(ctx, p)
}

// HurryOnce answers those who want uploads, while Run does not.
func (m *Manager) HurryOnce(ctx context.Context) { m.uploader.Flush(ctx) }

// RequestUpload has the offsets of p below end uploaded, whatever transactions are open.
func (m *Manager) RequestUpload(p tier.Partition, end int64) error {
	return m.uploader.Request(p, tier.UploadRequest{End: end, PassOpen: true})
}

// BlockedJobs returns those that wait for disk space.
func (m *Manager) BlockedJobs() []reserve.BlockedJob { return m.state.Disk.Blocked() }

// RetainOnce applies retention to every partition that is led here, while Run does not.
func (m *Manager) RetainOnce(ctx context.Context) { _ = m.enforcer.RetainPass(ctx) }

// RepairOnce repairs the damaged segments of p from the bucket, as far as that is allowed.
func (m *Manager) RepairOnce(ctx context.Context, p *replica.Partition) error {
	return m.repairer.RepairFromBucket(ctx, p)
}

// Jobs returns what Run repeats.
func (e *Eraser) Jobs() []jobs.Job { return e.eraser.Jobs() }

// EraseOnce runs both jobs once. It returns the error of the one that polls.
func (e *Eraser) EraseOnce(ctx context.Context) error {
	if err := e.Jobs()[0].RunOnce(ctx); err != nil {
		return err
	}
	_ = e.Jobs()[1].RunOnce(ctx) // tests look at what it has done
	return nil
}

// KeepWanted is that of the internal reader.
func (r *Reader) KeepWanted(d time.Duration) { r.reader.KeepWanted(d) }

// UsePlainGets is that of the internal reader.
func (r *Reader) UsePlainGets() { r.reader.UsePlainGets() }

// AbortTail gives up the tail objects that are on their way, for tests that call the jobs in place of Run.
func (m *Manager) AbortTail() {
	if m.shipper != nil {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = m.shipper.Close(ctx) // fails, since it may not wait
	}
}
