package replica

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/metadata"
)

// A broker says that its log lacks records before it can lead, and does not forget it over a
// restart while Postgres is away.
func TestAShortLogIsReportedUntilPostgresKnows(t *testing.T) {
	path := t.TempDir()
	id := uuid.New()
	d := openDir(t, path)
	m := newManager(t, &ledger{}, d)
	m.Apply(image(id, 0, uuid.Nil, nil))
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	eventually(t, "the high watermark", func() bool { return p.Offsets().HighWatermark == 2 })
	m.Close()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}

	// The high watermark that was saved is beyond the end of the log.
	marks := filepath.Join(path, "replication-offset-checkpoint")
	if err := os.WriteFile(marks, []byte("0\n1\nt 0 100\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for epoch := range int32(2) {
		d = openDir(t, path)
		store := &ledger{}
		store.down.Store(true)
		m = newManager(t, store, d)
		m.Apply(image(id, epoch+1, d.ID(), withFollower))
		eventually(t, "the report", func() bool { return store.lacking.Load() > 0 })
		if p, err := m.Partition(metadata.TopicPartition{TopicID: id}); err != nil || p.Leading() {
			t.Fatalf("leads the one that has the records: %v", err)
		}
		m.Close()
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		if saved, err := os.ReadFile(marks); string(saved) != "0\n1\nt 0 100\n" {
			t.Fatalf("%q, %v", saved, err)
		}
	}

	d = openDir(t, path)
	defer d.Close()
	m = newManager(t, &ledger{}, d)
	defer m.Close()
	m.Apply(image(id, 3, d.ID(), nil)) // nobody else counts
	mustAppend(t, leading(t, m, id, 3))
}

// asked is an ISRStore that passes on what it is asked for, and makes it so.
type asked chan metadata.ISRChange

func (a asked) AlterISR(_ context.Context, _ metadata.BrokerID, _ metadata.BrokerEpoch,
	changes []metadata.ISRChange) ([]metadata.ISROutcome, error) {
	out := make([]metadata.ISROutcome, len(changes))
	for i, c := range changes {
		a <- c
		out[i].Partition = &metadata.Partition{TopicPartition: c.TopicPartition, Leader: self,
			LeaderEpoch: c.LeaderEpoch, PartitionEpoch: c.PartitionEpoch + 1,
			Replicas: []metadata.BrokerID{self, 2}, ISR: []metadata.BrokerID{self}, Dirs: make([]metadata.DirID, 2)}
	}
	return out, nil
}

// It had all that is committed, so its disk has lost it. It could be elected before the lag time is
// over.
func TestAFollowerThatLostWhatItAcknowledgedLeavesAtOnce(t *testing.T) {
	d := openDir(t, t.TempDir())
	defer d.Close()
	changes := make(asked, 1)
	m := configured(t, map[string]string{"replica.lag.time.max.ms": "3600000"}, Config{Dirs: []*commitlog.Dir{d},
		ISR: changes, Epoch: func() metadata.BrokerEpoch { return 1 }})
	defer m.Close()

	id := uuid.New()
	m.Apply(image(id, 0, uuid.Nil, withFollower))
	p := leading(t, m, id, 0)
	mustAppend(t, p)

	// The follower has everything, and then nothing.
	for _, offset := range []int64{2, 0} {
		if err := p.ReplicaFetched(2, 7, 0, offset, time.Now()); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the high watermark", func() bool { return p.Offsets().HighWatermark == 2 })
	}

	select {
	case c := <-changes:
		if len(c.ISR) != 1 || c.ISR[0].ID != self {
			t.Errorf("the in-sync replicas are to become %+v", c.ISR)
		}
	case <-time.After(10 * time.Second):
		t.Error("it is still in sync")
	}
}

// Another process is this broker: whoever waits here for an acknowledgement, or would send more,
// has to look for it.
func TestADeposedBrokerAcknowledgesNothing(t *testing.T) {
	m, d, id := start(t, &ledger{})
	m.Apply(image(id, 0, uuid.Nil, withFollower))
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	answer := make(chan error, 1)
	go func() {
		var err error
		m.Waiters().Await(t.Context(), time.Minute, []metadata.TopicPartition{p.Key()},
			func() bool { _, err = p.Acked(2, -1, 0); return err != nil })
		answer <- err
	}()
	m.Deposed()
	if err := <-answer; !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("who waits gets %v", err)
	}
	if _, err := p.Append(batch(), 1, time.Now()); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("who sends more gets %v", err)
	}
	m.Apply(image(id, 0, d.ID(), withFollower)) // it has registered again, and nothing else has changed
	mustAppend(t, leading(t, m, id, 0))
}

// growing is a log to which another fetcher appends while it is looked at.
type growing struct{ end int64 }

func (l *growing) End() int64       { l.end++; return l.end }
func (l *growing) Durable() int64   { return 100 }
func (l *growing) LastEpoch() int32 { return 1 }

// To ask from an end acknowledges what is below, so it has to be the end that was found to be on
// the disk.
func TestAFetchDoesNotAskFromAnEndThatMoves(t *testing.T) {
	if end, _, ok := durableEnd(&growing{}); ok {
		t.Errorf("asks from %d", end)
	}
}

// Every fetch of every follower comes here.
func TestAFetchAllocatesNothing(t *testing.T) {
	m, _, id := start(t, &ledger{})
	m.Apply(image(id, 0, uuid.Nil, withFollower))
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	now := time.Now()
	if n := testing.AllocsPerRun(100, func() {
		if err := p.ReplicaFetched(2, 7, 0, 1, now); err != nil {
			t.Fatal(err)
		}
		p.adoptHighWatermark(0, 1)
		p.notifyAppended(now)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// Its next start has to know what the log had, or a disk that forgot it would pass for a good one.
func TestAHighWatermarkIsRememberedOfALogOutOfService(t *testing.T) {
	path := t.TempDir()
	id := uuid.New()
	d := openDir(t, path)
	defer d.Close()
	m := newManager(t, &ledger{}, d)
	m.Apply(image(id, 5, uuid.Nil, nil))
	p := leading(t, m, id, 5)
	mustAppend(t, p)
	eventually(t, "the high watermark", func() bool { return p.Offsets().HighWatermark == 2 })
	m.Apply(image(id, 3, d.ID(), nil)) // a leader epoch that is over
	eventually(t, "KAFKA_STORAGE_ERROR", func() bool {
		_, err := m.Partition(p.Key())
		return errors.Is(err, kerr.KafkaStorageError)
	})
	m.Close()
	if saved, err := os.ReadFile(filepath.Join(path,
		"replication-offset-checkpoint")); string(saved) != "0\n1\nt 0 2\n" {
		t.Errorf("%q, %v", saved, err)
	}
}
