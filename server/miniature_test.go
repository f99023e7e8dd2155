package server

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/fetch"
	"varve/ingest"
	"varve/internal/base/vfs"
	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
	"varve/replica/transport"
)

// A miniature is a cluster in one process: logs, replication, sockets and the fetch protocol are
// real; the metadata is one image, which the test changes and hands to the brokers that are to know
// of it.
type miniature struct {
	t     testing.TB
	nodes map[metadata.BrokerID]*miniBroker

	mu struct {
		sync.Mutex
		im    *metadata.Image
		blind map[metadata.BrokerID]bool // brokers that hear of no change
	}
}

type miniBroker struct {
	id       metadata.BrokerID
	parts    *replica.Manager
	dir      *commitlog.Dir
	disk     sync.RWMutex // locked: no sync ends
	cut      sync.RWMutex // locked: no truncation does
	cuts     atomic.Int32 // how many were begun
	replaced atomic.Bool  // see replica.Config.Replaced
	server   *Server
	settings atomic.Pointer[config.Broker]

	syncFailure atomic.Pointer[error] // nil: syncs succeed
}

func newMiniature(t testing.TB, n int, settings map[string]string) *miniature {
	m := &miniature{t: t, nodes: map[metadata.BrokerID]*miniBroker{}}
	m.mu.blind = map[metadata.BrokerID]bool{}
	m.mu.im = &metadata.Image{ClusterID: uuid.New(), Controller: 1, Brokers: map[metadata.BrokerID]*metadata.Broker{},
		Topics: map[metadata.TopicID]*metadata.Topic{},
		ByName: map[string]*metadata.Topic{}}

	for id := metadata.BrokerID(1); id <= metadata.BrokerID(n); id++ {
		m.start(id, t.TempDir(), settings)
	}
	return m
}

// start runs a broker over the log directory at path.
func (m *miniature) start(id metadata.BrokerID, path string, settings map[string]string) *miniBroker {
	m.t.Helper()
	n := m.open(id, path, settings)
	server, addr := startServer(m.t, Config{Self: id, Image: m.image, Partitions: n.parts,
		Dirs:     []*commitlog.Dir{n.dir},
		Producer: ingest.New(n.parts, nil, nil), Fetcher: fetch.New(n.parts, nil),
		Followers: fetch.NewFollowers(n.parts, nil)})
	n.server = server

	host, port, _ := net.SplitHostPort(addr)
	number, _ := strconv.Atoi(port)
	m.mu.Lock()
	defer m.mu.Unlock()
	b := *m.mu.im.Brokers[id]
	b.Host, b.Port = host, int32(number)
	m.setBrokerLocked(b)
	return n
}

// setBrokerLocked replaces the image, because servers read it without a lock.
func (m *miniature) setBrokerLocked(b metadata.Broker) {
	im := *m.mu.im
	im.Brokers = maps.Clone(im.Brokers)
	im.Brokers[b.ID] = &b
	m.mu.im = &im
}

// open is start without a socket, so that a test can have a time of its own (package synctest).
func (m *miniature) open(id metadata.BrokerID, path string, settings map[string]string) *miniBroker {
	m.t.Helper()
	n := &miniBroker{id: id}
	d, err := commitlog.OpenDir(path, commitlog.DirOptions{ClusterID: "c", NodeID: int32(id),
		Failed: func(err error) { n.parts.Fail(n.dir.ID(), err) },
		FS: vfs.Hooked(func(op vfs.Op) error {
			switch op.Kind {
			case vfs.Sync:
				n.disk.RLock() // waits while the test holds the disk
				defer n.disk.RUnlock()
				if err := n.syncFailure.Load(); err != nil {
					return *err
				}
			case vfs.Truncate:
				n.cuts.Add(1)
				n.cut.RLock()
				defer n.cut.RUnlock()
			}
			return nil
		})})
	if err != nil {
		m.t.Fatal(err)
	}
	n.dir = d

	n.settings.Store(newBroker(m.t, settings))
	n.parts = replica.NewManager(replica.Config{Self: id, Dirs: []*commitlog.Dir{d},
		Broker: n.settings.Load, Store: m, ISR: m,
		Dialer: transport.Dialer{}, Epoch: func() metadata.BrokerEpoch { return 1 }, Replaced: n.replaced.Load,
		Logger: slog.New(slog.NewTextHandler(m.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))})
	m.t.Cleanup(func() {
		m.close(n)
		if err := d.Close(); err != nil && n.syncFailure.Load() == nil {
			m.t.Error(err)
		}
	})

	m.mu.Lock()
	defer m.mu.Unlock()
	m.setBrokerLocked(metadata.Broker{ID: id, Epoch: 1, Dirs: []metadata.DirID{d.ID()}})
	m.nodes[id] = n
	return n
}

// close ends a broker's replicas. It hears of no change from then on.
func (m *miniature) close(n *miniBroker) {
	m.mu.Lock()
	m.mu.blind[n.id] = true
	m.mu.Unlock()
	n.parts.Close()
}

// addr is where a broker listens.
func (m *miniature) addr(id metadata.BrokerID) string {
	b := m.image().Brokers[id]
	return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}

func (m *miniature) image() *metadata.Image {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.im
}

// change makes the next image from the partitions of topic, and hands it out.
func (m *miniature) change(topic string, f func(p *metadata.Partition)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changeLocked(topic, f)
}

func (m *miniature) changeLocked(topic string, f func(p *metadata.Partition)) {
	m.nextLocked(func(topics map[metadata.TopicID]*metadata.Topic) {
		for id, t := range topics {
			if t.Name != topic {
				continue
			}
			changed := *t
			changed.Partitions = nil
			for _, p := range t.Partitions {
				q := *p
				f(&q)
				changed.Partitions = append(changed.Partitions, &q)
			}
			topics[id] = &changed
		}
	})
}

// nextLocked makes the next image, with the topics that f leaves, and hands it out. Brokers read
// images without a lock: one that is out does not change.
func (m *miniature) nextLocked(f func(topics map[metadata.TopicID]*metadata.Topic)) {
	next := *m.mu.im
	next.Version++
	next.Topics = maps.Clone(m.mu.im.Topics)
	next.ByName = map[string]*metadata.Topic{}
	f(next.Topics)
	for _, t := range next.Topics {
		next.ByName[t.Name] = t
	}
	m.mu.im = &next
	for id, n := range m.nodes {
		if !m.mu.blind[id] {
			n.parts.Apply(&next)
		}
	}
}

// create makes a topic of partitions led by replicas[0], all in sync, and waits until it is led.
func (m *miniature) create(topic string, partitions int, configs map[string]string,
	replicas ...metadata.BrokerID) metadata.TopicID {
	m.t.Helper()
	t := &metadata.Topic{ID: uuid.New(), Name: topic, Configs: configs}
	for p := range partitions {
		t.Partitions = append(t.Partitions, &metadata.Partition{TopicPartition: metadata.TopicPartition{TopicID: t.ID,
			Partition: int32(p)}, Leader: replicas[0],
			Replicas: replicas, ISR: slices.Clone(replicas), Dirs: make([]metadata.DirID, len(replicas))})
	}

	m.mu.Lock()
	m.nextLocked(func(topics map[metadata.TopicID]*metadata.Topic) { topics[t.ID] = t })
	m.mu.Unlock()
	for p := range partitions {
		m.leader(t.ID, int32(p))
	}
	return t.ID
}

// partition returns a broker's replica.
func (m *miniature) partition(id metadata.BrokerID, topic metadata.TopicID, p int32) *replica.Partition {
	m.t.Helper()
	var part *replica.Partition
	eventually(m.t, fmt.Sprintf("partition %d on broker %d", p, id), func() (ok bool) {
		found, err := m.nodes[id].parts.Partition(metadata.TopicPartition{TopicID: topic, Partition: p})
		part = found
		return err == nil
	})
	return part
}

// leader waits until the partition is led by whom the image says, in its epoch.
func (m *miniature) leader(topic metadata.TopicID, p int32) *replica.Partition {
	m.t.Helper()
	s := m.image().Partition(metadata.TopicPartition{TopicID: topic, Partition: p})
	part := m.partition(s.Leader, topic, p)
	eventually(m.t, "leadership", func() bool { return part.Leading() && part.LeaderEpoch() == s.LeaderEpoch })
	return part
}

// AlterISR implements replica.ISRStore by the rules of the controller.
func (m *miniature) AlterISR(_ context.Context, self metadata.BrokerID, _ metadata.BrokerEpoch,
	changes []metadata.ISRChange) ([]metadata.ISROutcome, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []metadata.ISROutcome
	for _, c := range changes {
		next, err := metadata.AlterISR(m.mu.im.Partition(c.TopicPartition), c, self, m.mu.im.Brokers, 1)
		out = append(out, metadata.ISROutcome{Partition: next, Err: err})
		if err == nil {
			m.changeLocked(m.mu.im.Topics[c.TopicID].Name, func(p *metadata.Partition) {
				if p.TopicPartition == c.TopicPartition {
					*p = *next
				}
			})
		}
	}
	return out, nil
}

// AssignDirs, SetRecovered, RaiseLeaderEpoch and LogLost make the miniature a replica.Store; no
// story needs what they record.
func (m *miniature) AssignDirs(_ context.Context, _ metadata.BrokerID, _ metadata.BrokerEpoch,
	a []metadata.DirAssignment) ([]error, error) {
	return make([]error, len(a)), nil
}
func (m *miniature) SetRecovered(context.Context, metadata.TopicPartition, metadata.BrokerID, int32) error {
	return nil
}
func (m *miniature) RaiseLeaderEpoch(context.Context, metadata.TopicPartition, metadata.BrokerID, int32, int32) error {
	return nil
}
func (m *miniature) LogLost(context.Context, metadata.TopicPartition, metadata.BrokerID, metadata.BrokerEpoch) error {
	return nil
}

// LogLacks implements replica.LackStore by the rule of the controller.
func (m *miniature) LogLacks(_ context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	_ metadata.BrokerEpoch) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := metadata.WithoutLacking(m.mu.im.Partition(tp), self, m.mu.im.Brokers, 1)
	m.changeLocked(m.mu.im.Topics[tp.TopicID].Name, func(p *metadata.Partition) {
		if p.TopicPartition == tp {
			*p = *next
		}
	})
	return nil
}

// produce appends one batch per value and returns the end; it does not wait.
func produce(t testing.TB, p *replica.Partition, values ...string) int64 {
	t.Helper()
	end := int64(0)
	for _, v := range values {
		done, err := p.Append(record.NewBuilder().Add(1, nil, []byte(v)).Build(), -1, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		end = done.LastOffset + 1
	}
	return end
}

func acked(t testing.TB, p *replica.Partition, end int64) {
	t.Helper()
	eventually(t, "acknowledgement", func() bool {
		ok, err := p.Acked(end, -1, p.LeaderEpoch())
		return ok && err == nil
	})
}

// stored reads all bytes of a log.
func stored(t testing.TB, p *replica.Partition) []byte {
	t.Helper()
	var out []byte
	l := p.Log()
	for offset := l.LocalStart(); offset < l.End(); {
		s, err := l.Read(offset, l.End(), 1<<20, true)
		if err != nil {
			t.Fatal(err)
		}

		for _, piece := range s.Pieces {
			if piece.File == nil {
				out = append(out, piece.Mem...)
				continue
			}
			b := make([]byte, piece.Len)
			if _, err := piece.File.ReadAt(b, piece.Pos); err != nil {
				t.Fatal(err)
			}
			out = append(out, b...)
		}
		s.Release()

		for rest := record.Whole(out); len(rest) > 0; rest = rest[record.Batch(rest).Size():] {
			offset = record.Batch(rest).LastOffset() + 1
		}
		out = record.Whole(out)
	}
	return out
}

func sameLogs(t testing.TB, a, b *replica.Partition) {
	t.Helper()
	eventually(t, "equal log ends", func() bool { return a.Log().End() == b.Log().End() })
	if !bytes.Equal(stored(t, a), stored(t, b)) {
		t.Fatal("the replicas differ")
	}
}
