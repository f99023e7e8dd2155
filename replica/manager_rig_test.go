package replica

import (
	"context"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/config"
	"varve/internal/replication/rebuilt"
	"varve/internal/test/testwait"
	"varve/metadata"
)

const self = metadata.BrokerID(1)

// ledger is a Store that remembers, and fails while down.
type ledger struct {
	down      atomic.Bool
	assigned  atomic.Int32
	recovered atomic.Int32
	lost      atomic.Int32
	fenced    atomic.Int32 // leader epoch that is over; 0: none
	refused   atomic.Int32 // writes in that epoch
	known     atomic.Int32 // leader epoch above which another one was asked for
	lacking   atomic.Int32 // replicas that said they lack records, or tried

	final       atomic.Int64 // the final offset of every partition; 0: none
	recoveredAt atomic.Int64 // where the last rebuilt log has ended
}

func (s *ledger) ReachesFinalOffset(_ context.Context, _ metadata.TopicPartition, _ metadata.BrokerID, _ int32,
	end int64) (bool, error) {
	final := s.final.Load()
	return final > 0 && end >= final, s.outage()
}

func (s *ledger) TakeoverEpochs(context.Context) (map[metadata.TopicPartition]int32, error) {
	return nil, s.outage()
}

func (s *ledger) IsFirstEpoch(context.Context, metadata.TopicPartition, int32) (bool, error) {
	return false, s.outage()
}

func (s *ledger) RecordRebuildLoss(context.Context, metadata.TopicPartition, metadata.BrokerID, int32, int64,
	[]metadata.CutTransaction) error {
	return s.outage()
}

func (s *ledger) BeginRebuild(context.Context, metadata.TopicPartition, metadata.BrokerID, int32) error {
	return s.outage()
}

func (s *ledger) RecordShortLog(context.Context, metadata.TopicPartition, metadata.BrokerID, int32, int64, int64,
	[]metadata.CutTransaction) error {
	return s.outage()
}

func (s *ledger) RenewLeaderEpoch(context.Context, metadata.TopicPartition, metadata.BrokerID, int32) error {
	return s.outage()
}

func (s *ledger) YieldPartition(context.Context, metadata.TopicPartition, metadata.BrokerID, int32) error {
	return s.outage()
}

func (s *ledger) outage() error {
	if s.down.Load() {
		return kerr.RequestTimedOut
	}
	return nil
}

func (s *ledger) LogLacks(context.Context, metadata.TopicPartition, metadata.BrokerID, metadata.BrokerEpoch) error {
	s.lacking.Add(1)
	if s.down.Load() {
		return kerr.RequestTimedOut
	}
	return nil
}

func (s *ledger) RaiseLeaderEpoch(_ context.Context, _ metadata.TopicPartition, _ metadata.BrokerID, _,
	known int32) error {
	s.known.Store(known)
	return nil
}

func (s *ledger) AssignDirs(_ context.Context, _ metadata.BrokerID, _ metadata.BrokerEpoch,
	a []metadata.DirAssignment) ([]error, error) {
	if s.down.Load() {
		return nil, kerr.RequestTimedOut
	}
	s.assigned.Add(int32(len(a)))
	return make([]error, len(a)), nil
}

func (s *ledger) LogLost(context.Context, metadata.TopicPartition, metadata.BrokerID, metadata.BrokerEpoch) error {
	s.lost.Add(1)
	return nil
}

func (*ledger) SetRecovered(context.Context, metadata.TopicPartition, metadata.BrokerID, int32) error {
	panic("groups would skip the records that are written in place of the lost ones")
}

func (s *ledger) SetRecoveredAt(_ context.Context, _ metadata.TopicPartition, _ metadata.BrokerID, epoch int32,
	end int64) error {
	if s.down.Load() {
		return kerr.RequestTimedOut
	}
	if epoch == s.fenced.Load() {
		s.refused.Add(1)
		return kerr.FencedLeaderEpoch
	}
	s.recoveredAt.Store(end)
	s.recovered.Add(1)
	return nil
}

func (s *ledger) SetAllRecovered(ctx context.Context, self metadata.BrokerID, logs []rebuilt.Log) ([]error, error) {
	return oneByOne{s}.SetAllRecovered(ctx, self, logs)
}

func openDir(t *testing.T, path string) *commitlog.Dir {
	t.Helper()
	d, err := commitlog.OpenDir(path, commitlog.DirOptions{ClusterID: "c", NodeID: int32(self)})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func newManager(t *testing.T, store completeStore, dirs ...*commitlog.Dir) *Manager {
	t.Helper()
	return configured(t, nil, Config{Store: store, Dirs: dirs})
}

// configured returns the manager of a broker with some settings. cfg has what the test needs beside
// them; without a Store it gets a ledger, and without an ISR a Postgres that never answers.
func configured(t *testing.T, settings map[string]string, cfg Config) *Manager {
	t.Helper()
	cfg.Self = self
	cfg.Broker = brokerWith(t, settings)
	if cfg.Store == nil {
		cfg.Store = &ledger{}
	}
	if cfg.ISR == nil {
		cfg.ISR = make(silent, 1)
		cfg.Epoch = func() metadata.BrokerEpoch { return 1 }
	}
	return NewManager(cfg)
}

func brokerWith(t *testing.T, settings map[string]string) func() *config.Broker {
	t.Helper()
	all := map[string]string{"node.id": "1"}
	maps.Copy(all, settings)
	broker, err := config.NewBroker(all)
	if err != nil {
		t.Fatal(err)
	}
	return func() *config.Broker { return broker }
}

// start runs a manager with an empty directory until the test ends. id is that of a topic to come.
func start(t *testing.T, store completeStore) (m *Manager, d *commitlog.Dir, id metadata.TopicID) {
	t.Helper()
	d = openDir(t, t.TempDir())
	m = newManager(t, store, d)
	t.Cleanup(func() {
		m.Close()
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return m, d, uuid.New()
}

// image has topic "t" with one partition, led by this broker alone.
func image(id metadata.TopicID, epoch int32, dir metadata.DirID, change func(*metadata.Partition)) *metadata.Image {
	p := &metadata.Partition{TopicPartition: metadata.TopicPartition{TopicID: id}, Leader: self, LeaderEpoch: epoch,
		PartitionEpoch: epoch,
		Replicas:       []metadata.BrokerID{self}, ISR: []metadata.BrokerID{self}, Dirs: []metadata.DirID{dir}}
	if change != nil {
		change(p)
	}
	topic := &metadata.Topic{ID: id, Name: "t", Partitions: []*metadata.Partition{p}}
	return &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{id: topic},
		ByName: map[string]*metadata.Topic{"t": topic}}
}

func eventually(t *testing.T, what string, f func() bool) {
	t.Helper()
	testwait.Until(t, 10*time.Second, what, f)
}

// leading waits until this broker leads partition 0 of a topic in an epoch.
func leading(t *testing.T, m *Manager, id metadata.TopicID, epoch int32) *Partition {
	t.Helper()
	return leadingOne(t, m, metadata.TopicPartition{TopicID: id}, epoch)
}

func leadingOne(t *testing.T, m *Manager, key metadata.TopicPartition, epoch int32) *Partition {
	t.Helper()
	var p *Partition
	eventually(t, "leadership", func() (ok bool) {
		found, err := m.Partition(key)
		p = found
		return err == nil && p.Leading() && p.LeaderEpoch() == epoch
	})
	return p
}

func batch() record.Batch {
	return record.NewBuilder().Add(1, []byte("k"), []byte("v")).Add(2, []byte("k"), []byte("v")).Build()
}

func mustAppend(t *testing.T, p *Partition) {
	t.Helper()
	if _, err := p.Append(batch(), -1, time.Now()); err != nil {
		t.Fatal(err)
	}
}
