package tiering

import (
	"context"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/config"
	"varve/internal/jobs"
	"varve/metadata"
	"varve/replica"
)

// Jobs returns what Run repeats.
func (m *Manager) Jobs() []jobs.Job { return m.jobs() }

// Jobs returns what Run repeats.
func (e *Eraser) Jobs() []jobs.Job { return e.jobs() }

// EndBackoff has the next runs leave out no partition for its failures.
func (m *Manager) EndBackoff() {
	for _, a := range []*attempts{m.uploads, m.heals, m.patches, m.merges.attempts} {
		a.RetainOnly(func(metadata.TopicPartition) bool { return false })
	}
}

// ProveForUpload asks for the owner of the bucket as an upload does that has stored its objects.
func (m *Manager) ProveForUpload(ctx context.Context) error { return m.proveForUpload(ctx) }

// RepairWasTried reports whether the repair of the segment at base has been tried.
func (m *Manager) RepairWasTried(tp metadata.TopicPartition, base int64) bool {
	return m.unrepaired.has(tp, base)
}

// MarkMayLackOpen has b say that its producer snapshot may lack an open transaction.
func (b *Bundle) MarkMayLackOpen() { b.mayLackOpen = true }

// IsOpenBelow reports whether a producer snapshot has an open transaction that began below offset.
func IsOpenBelow(snapshot []byte, offset int64) bool { return isOpenBelow(snapshot, offset) }

// Limit has m read no more than so many chunks.
func (m *Moment) Limit(chunks int) { m.most = chunks }

// A Leader is as much of a partition as an erasure in the bucket needs. Its Disk may be empty.
type Leader struct {
	partition
	Of    metadata.TopicPartition
	Name  string
	Epoch int32
	Disk  *commitlog.Log
}

func (l Leader) Key() metadata.TopicPartition { return l.Of }
func (l Leader) Topic() string                { return l.Name }
func (l Leader) LeaderEpoch() int32           { return l.Epoch }
func (l Leader) Log() *commitlog.Log          { return l.Disk }
func (l Leader) Config() *config.Topic        { return &config.Topic{IndexIntervalBytes: indexInterval} }

// EraseBucket does what a leader does in the bucket in one round of an erasure.
func (m *Manager) EraseBucket(ctx context.Context, store Erasures, l Leader, erasure commitlog.Erasure) error {
	j := &erasureJob{m: m, store: store, objects: map[uuid.UUID]*metadata.Finding{}, saidAt: time.Now()}
	j.ID = uuid.New()
	_, err := j.eraseBucket(ctx, l, erasure)
	return err
}

// GiveUpRepair has the repair of the segments at bases count as tried.
func (m *Manager) GiveUpRepair(tp metadata.TopicPartition, bases ...int64) {
	m.unrepaired.set(tp, bases)
}

// ErrDoubtful is the error of an upload whose transaction index may be wrong.
var ErrDoubtful = errDoubtful

// ForgetRows has the live segments of tp read anew, which a test has changed in Postgres.
func (m *Manager) ForgetRows(tp metadata.TopicPartition) { m.catalog.forget(tp) }

// MayLackOpen reports whether b says that its producer snapshot may lack an open transaction.
func (b *Bundle) MayLackOpen() bool { return b.mayLackOpen }

// LimitWithheld does for the withheld segments of p what a pass of trimming does.
func (m *Manager) LimitWithheld(p *replica.Partition) { m.limitWithheld(p) }
