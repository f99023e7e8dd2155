package replica

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/base/vfs"
	"varve/metadata"
)

// bucket is what a bucket has of every partition: where it ends and in which leader epoch.
type bucket struct {
	end   int64
	epoch int32
}

func (b bucket) Restored(context.Context, metadata.TopicPartition) (int64, []commitlog.EpochEntry, []byte, error) {
	return b.end, []commitlog.EpochEntry{{Epoch: b.epoch}}, nil, nil
}

func (b bucket) StateAt(context.Context, metadata.TopicPartition, int64) (int64, []commitlog.EpochEntry, []byte,
	error) {
	panic("nobody follows")
}

func (bucket) RestoredTxnEnds(context.Context, metadata.TopicPartition) ([]commitlog.TxnEnd, error) {
	return nil, nil
}

func (b bucket) HasSegmentsFrom(_ context.Context, _ metadata.TopicPartition, offset int64) (bool, error) {
	return offset < b.end, nil
}

func (b bucket) ReplicaStart(ctx context.Context, tp metadata.TopicPartition, _ int64) (int64, []commitlog.EpochEntry,
	[]byte, error) {
	return b.Restored(ctx, tp)
}

func (bucket) AwaitsUpload(*Partition, int64) bool { return false }

func newManagerWithBucket(t *testing.T, r TieredRestorer, d *commitlog.Dir) *Manager {
	t.Helper()
	return configured(t, nil, Config{Dirs: []*commitlog.Dir{d}, Restorer: r})
}

// TestAnUncleanLeaderKeepsWhatItHas: a replica that is elected although it lacks records loses none
// of those that it has, as in Kafka; unless the bucket has more, or others.
func TestAnUncleanLeaderKeepsWhatItHas(t *testing.T) {
	for name, c := range map[string]struct {
		restorer TieredRestorer
		want     int64
	}{
		"no bucket":                         {nil, 6},
		"the bucket has its beginning":      {bucket{4, 1}, 6},
		"the bucket has all of it":          {bucket{6, 1}, 6},
		"the bucket has more":               {bucket{8, 1}, 8},
		"the bucket has another leader's":   {bucket{4, 2}, 4},
		"nothing is in the bucket, nor was": {bucket{0, 0}, 6},
	} {
		t.Run(name, func(t *testing.T) {
			d := openDir(t, t.TempDir())
			defer d.Close()
			id := uuid.New()
			m := newManagerWithBucket(t, c.restorer, d)
			defer m.Close()
			m.Apply(image(id, 1, uuid.Nil, nil))
			for range 3 {
				mustAppend(t, leading(t, m, id, 1))
			}
			m.Apply(image(id, 3, d.ID(), func(p *metadata.Partition) { p.Recovery = metadata.Recovering }))
			if end := leading(t, m, id, 3).Log().End(); end != c.want {
				t.Errorf("the log ends at %d, want %d", end, c.want)
			}
		})
	}
}

// TestAnUncleanLeaderKeepsWhatTheDatabaseForgot: after a restore from a backup the newest segments
// that Postgres knows may end below the local log.
func TestAnUncleanLeaderKeepsWhatTheDatabaseForgot(t *testing.T) {
	d := openDir(t, t.TempDir())
	defer d.Close()
	id := uuid.New()
	m := newManagerWithBucket(t, bucket{4, 1}, d)
	defer m.Close()
	m.Apply(image(id, 1, uuid.Nil, nil))
	p := leading(t, m, id, 1)
	if err := p.Log().Reset(10, nil, nil); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, p)
	m.Apply(image(id, 3, d.ID(), func(p *metadata.Partition) { p.Recovery = metadata.Recovering }))
	if l := leading(t, m, id, 3).Log(); l.LocalStart() != 10 || l.End() != 12 {
		t.Errorf("the log is [%d, %d), want [10, 12)", l.LocalStart(), l.End())
	}
}

// TestARebuildThatFailsIsTriedAgain: the disk is full when the old log is gone and the new one is
// to begin. What the old one was still counts then.
func TestARebuildThatFailsIsTriedAgain(t *testing.T) {
	var full atomic.Bool
	d, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{ClusterID: "c", NodeID: int32(self),
		FS: vfs.Hooked(func(op vfs.Op) error {
			if full.Load() && op.Kind == vfs.Create && strings.HasSuffix(op.Path, ".log") {
				return syscall.ENOSPC
			}
			return nil
		})})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()

	id := uuid.New()
	m := newManagerWithBucket(t, bucket{4, 2}, d)
	defer m.Close()
	m.Apply(image(id, 1, uuid.Nil, nil))
	for range 3 {
		mustAppend(t, leading(t, m, id, 1))
	}

	full.Store(true)
	m.Apply(image(id, 3, d.ID(), func(p *metadata.Partition) { p.Recovery = metadata.Recovering }))
	eventually(t, "KAFKA_STORAGE_ERROR", func() bool {
		_, err := m.Partition(metadata.TopicPartition{TopicID: id})
		return errors.Is(err, kerr.KafkaStorageError)
	})

	full.Store(false)
	p := leading(t, m, id, 3)
	if end := p.Log().End(); end != 4 {
		t.Errorf("the log ends at %d", end)
	}
	mustAppend(t, p)
}

// TestALeaderAppendsBehindItsLogStart: records were deleted, and a power cut took those that the
// disk did not have yet. Below the log start nobody reads.
func TestALeaderAppendsBehindItsLogStart(t *testing.T) {
	m, d, id := start(t, &ledger{})
	m.Apply(image(id, 1, uuid.Nil, nil))
	mustAppend(t, leading(t, m, id, 1))
	m.Apply(image(id, 2, d.ID(), func(p *metadata.Partition) { p.LogStartOffset = 7 }))
	p := leading(t, m, id, 2)
	mustAppend(t, p)
	if o := p.Offsets(); o.LogStart != 7 || p.Log().End() != 9 {
		t.Errorf("the log ends at %d: %+v", p.Log().End(), o)
	}
	eventually(t, "the high watermark", func() bool { return p.Offsets().HighWatermark == 9 })
}
