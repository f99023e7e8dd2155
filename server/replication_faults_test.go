package server

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/fetch"
	"varve/internal/test/testwait"
	"varve/metadata"
)

// TestALaggardLeavesWhileOthersAreShort: a partition that lacks a replica for long keeps who alters
// in-sync sets busy with every fetch. The others have to be looked at all the same.
func TestALaggardLeavesWhileOthersAreShort(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 3, map[string]string{"replica.lag.time.max.ms": "2000"})
	short := m.create("short", 1, nil, 1, 2)
	id := m.create("t", 1, nil, 1, 3)
	m.change("short", func(p *metadata.Partition) { // broker 4 was never there
		p.Replicas = []metadata.BrokerID{1, 2, 4}
		p.Dirs = make([]metadata.DirID, 3)
		p.PartitionEpoch++
	})
	busy := m.leader(short, 0)
	p := m.leader(id, 0)
	acked(t, p, produce(t, p, "before"))

	m.nodes[3].disk.Lock()
	defer m.nodes[3].disk.Unlock()
	end := produce(t, p, "while its disk hangs")
	eventually(t, "an acknowledgement without it", func() bool {
		acked(t, busy, produce(t, busy, "x")) // its follower fetches again
		ok, err := p.Acked(end, -1, p.LeaderEpoch())
		return ok && err == nil
	})
}

// TestWhoGaveUpItsStuckDiskStaysOutOfSync: a replica that has all there is on its disk would be in
// sync again as soon as it asks for more, and could lead.
func TestWhoGaveUpItsStuckDiskStaysOutOfSync(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	busy := m.create("busy", 1, nil, 2, 1)
	idle := m.create("idle", 1, nil, 2, 1)
	m.leader(idle, 0)
	m.nodes[2].disk.Lock()
	answer := sync.OnceFunc(m.nodes[2].disk.Unlock)
	t.Cleanup(answer)
	produce(t, m.leader(busy, 0), "x")
	eventually(t, "a disk that does not answer", func() bool { return m.nodes[2].dir.Look(2) })

	m.change("idle", func(p *metadata.Partition) {
		p.Leader = 1
		p.ISR = []metadata.BrokerID{1}
		p.LeaderEpoch++
		p.PartitionEpoch++
	})
	m.leader(idle, 0)

	inSync := func() int { return len(m.image().Partition(metadata.TopicPartition{TopicID: idle}).ISR) }
	testwait.Throughout(t, 2*time.Second, "it stays out of sync", func() bool { return inSync() == 1 })

	answer()
	eventually(t, "a disk that answers", func() bool { return !m.nodes[2].dir.Look(1) })
	eventually(t, "it is in sync again", func() bool { return inSync() == 2 })
}

// deafTo relays connections to addr, but swallows the requests of one API while deaf: their sender
// waits for an answer.
func deafTo(t *testing.T, addr string, api uint16, deaf *atomic.Bool, swallowed func()) net.Addr {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup

	relay := func(from net.Conn) {
		defer from.Close()
		to, err := net.Dial("tcp", addr)
		if err != nil {
			return
		}

		running.Go(func() { _, _ = io.Copy(from, to); _ = from.Close() })
		defer to.Close()
		for {
			head := make([]byte, 6)
			if _, err := io.ReadFull(from, head); err != nil {
				return
			}
			var into io.Writer = to
			if binary.BigEndian.Uint16(head[4:]) == api && deaf.Load() {
				into = io.Discard
				swallowed()
			}
			_, _ = into.Write(head)
			if _, err := io.CopyN(into, from, int64(binary.BigEndian.Uint32(head))-2); err != nil {
				return
			}
		}
	}
	running.Go(func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { relay(from) })
		}
	})

	t.Cleanup(func() { _ = l.Close(); running.Wait() })
	return l.Addr()
}

// behindASilentLeader has empty replicas on broker 2 that have to ask their leader where to begin,
// and are not answered while the leader is deaf. As many as can have asked.
func behindASilentLeader(t *testing.T, timeout time.Duration, partitions int) (m *miniature, id metadata.TopicID,
	deaf *atomic.Bool) {
	m = newMiniature(t, 3, map[string]string{"replica.socket.timeout.ms": strconv.Itoa(int(timeout.Milliseconds()))})
	const listOffsets = 2
	deaf = &atomic.Bool{}
	deaf.Store(true)
	asked := make(chan struct{}, 1000)

	// Brokers find the leader behind a relay, which swallows what they ask.
	m.mu.Lock()
	b := *m.mu.im.Brokers[1]
	relay := deafTo(t, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), listOffsets, deaf,
		func() { asked <- struct{}{} }).(*net.TCPAddr)
	b.Host = relay.IP.String()
	b.Port = int32(relay.Port)
	m.mu.im.Brokers[1] = &b
	m.mu.Unlock()

	id = beginAnew(m, "t", partitions, 1)
	for range min(partitions, 16) {
		select {
		case <-asked:
		case <-time.After(30 * time.Second):
			t.Fatal("the leader was never asked where its log begins")
		}
	}
	return m, id, deaf
}

// beginAnew makes a topic whose records its leader has deleted, and gives it empty replicas on
// broker 2.
func beginAnew(m *miniature, topic string, partitions int, leader metadata.BrokerID) metadata.TopicID {
	m.t.Helper()
	id := m.create(topic, partitions, nil, leader)
	for i := range partitions {
		p := m.leader(id, int32(i))
		end := produce(m.t, p, "a", "b", "c")
		acked(m.t, p, end)
		if err := p.SetLogStart(end); err != nil {
			m.t.Fatal(err)
		}
	}
	m.change(topic, func(q *metadata.Partition) {
		q.Replicas = []metadata.BrokerID{leader, 2}
		q.Dirs = make([]metadata.DirID, 2)
		q.PartitionEpoch++
	})
	return id
}

// TestASilentLeaderHoldsUpNobodyElse: more replicas than can ask at a time wait for it, and those
// of another leader begin anew all the same.
func TestASilentLeaderHoldsUpNobodyElse(t *testing.T) {
	t.Parallel()
	m, _, _ := behindASilentLeader(t, 20*time.Minute, 20)
	id := beginAnew(m, "healthy", 1, 3)
	eventually(t, "a replica of the healthy leader", func() bool {
		return slices.Equal(m.image().Partition(metadata.TopicPartition{TopicID: id}).ISR, []metadata.BrokerID{2, 3})
	})
}

// TestASilentLeaderDoesNotHoldUpTheEnd: nobody can wait for the answer of a process that is
// stopped.
func TestASilentLeaderDoesNotHoldUpTheEnd(t *testing.T) {
	m, _, _ := behindASilentLeader(t, 20*time.Minute, 1)
	ended := make(chan struct{})
	go func() { m.close(m.nodes[2]); close(ended) }()
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		t.Fatal("the broker waits for its leader and does not end")
	}
}

// TestAReplicaAsksASilentLeaderAgain: what was asked while it was silent is never answered.
func TestAReplicaAsksASilentLeaderAgain(t *testing.T) {
	t.Parallel()
	m, id, deaf := behindASilentLeader(t, 200*time.Millisecond, 1)
	deaf.Store(false)
	p := m.leader(id, 0)
	acked(t, p, produce(t, p, "d"))
	sameLogs(t, p, m.partition(2, id, 0))
	eventually(t, "both in sync", func() bool {
		return slices.Equal(m.image().Partition(metadata.TopicPartition{TopicID: id}).ISR, []metadata.BrokerID{1, 2})
	})
}

// TestANewPartitionDoesNotWaitForAnIdleSession: the follower has just connected for a partition
// that nobody writes to, and cannot add to the session before it has been answered.
func TestANewPartitionDoesNotWaitForAnIdleSession(t *testing.T) {
	t.Parallel()
	// an hour
	m := newMiniature(t, 2, map[string]string{"replica.fetch.wait.max.ms": "3600000",
		"replica.lag.time.max.ms": "3600000"})
	m.mu.Lock()
	m.mu.im.Brokers[1].Rack = "a"
	m.mu.im.Brokers[2].Rack = "b"
	m.mu.Unlock()
	idle := m.leader(m.create("idle", 1, nil, 1, 2), 0)
	eventually(t, "the follower's first fetch", func() bool { return idle.NearReplica("b", 0) == 2 })
	p := m.leader(m.create("second", 1, nil, 1, 2), 0)
	acked(t, p, produce(t, p, "x"))
	m.close(m.nodes[2]) // or the leader's server waits for the answer to its fetch
}

// TestASuccessorDoesNotWaitForItsDisk: what a follower copies of other partitions is on its way to
// the disk when it is to lead one. The old leader hears at once that it is followed no more, and
// sends its clients on.
func TestASuccessorDoesNotWaitForItsDisk(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	moves := m.create("moves", 1, nil, 1, 2)
	busy := m.create("busy", 1, nil, 1, 2)
	lead := func(id metadata.BrokerID) {
		m.change("moves", func(p *metadata.Partition) {
			p.Leader = id
			p.LeaderEpoch++
		})
	}

	// A successor that waits for its disk takes a second in every round, on any machine.
	eventually(t, "a resignation in half a second", func() bool {
		p := m.leader(moves, 0)
		acked(t, p, produce(t, p, "x")) // it is followed
		m.nodes[2].disk.Lock()
		end := produce(t, m.leader(busy, 0), "y")
		eventually(t, "the follower to have the bytes", func() bool {
			return m.partition(2, busy,
				0).Log().End() == end
		})

		began := time.Now()
		lead(2)
		eventually(t, "the resignation", func() bool { return !p.Leading() })
		took := time.Since(began)
		m.nodes[2].disk.Unlock()
		lead(1)
		return took < 500*time.Millisecond
	})
}

// TestATruncationHoldsUpNoOtherLog: it takes as long as a large segment takes to be synced and
// read, and all logs that follow the same leader share a fetcher.
func TestATruncationHoldsUpNoOtherLog(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, map[string]string{"replica.lag.time.max.ms": "600000"})
	id := m.create("t", 1, nil, 1, 2)
	other := m.create("other", 1, nil, 2, 1)
	old := m.leader(id, 0)
	busy := m.leader(other, 0)
	acked(t, old, produce(t, old, "a"))
	acked(t, busy, produce(t, busy, "x"))

	// Broker 1 goes on leading, and takes a record that nobody else has.
	m.mu.Lock()
	m.mu.blind[1] = true
	m.mu.Unlock()
	m.change("t", func(p *metadata.Partition) {
		p.Leader = 2
		p.LeaderEpoch++
		p.PartitionEpoch++
	})
	leader := m.leader(id, 0)
	produce(t, old, "only here")

	n := m.nodes[1]
	n.cut.Lock()
	release := sync.OnceFunc(n.cut.Unlock)
	defer release()

	before := n.cuts.Load()
	m.mu.Lock()
	m.mu.blind[1] = false
	m.mu.Unlock()
	m.change("t", func(*metadata.Partition) {})
	eventually(t, "the truncation", func() bool { return n.cuts.Load() > before })

	acked(t, busy, produce(t, busy, "y"))
	release()
	acked(t, leader, produce(t, leader, "b"))
	sameLogs(t, leader, old)
}

// TestAFollowerIsToldTheHighWatermarkAgain: one whose disk was slow did not take the high watermark
// that came with the records. When it asks from behind them it is told again, though nothing has
// moved.
func TestAFollowerIsToldTheHighWatermarkAgain(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 1, nil)
	id := m.create("t", 1, nil, 1)
	p := m.leader(id, 0)
	end := produce(t, p, "x")
	acked(t, p, end)
	m.change("t", func(q *metadata.Partition) {
		q.Replicas = []metadata.BrokerID{1, 2}
		q.Dirs = make([]metadata.DirID, 2)
		q.PartitionEpoch++
	})
	eventually(t, "the second replica to be known", func() bool { _, n := p.ISR(); return n == 2 })

	f := fetch.NewFollowers(m.nodes[1].parts, nil)
	next := fetch.FollowerRequest{Broker: 2, Client: "c", MaxBytes: 1000, MaxWait: 100 * time.Millisecond}
	ask := func(parts ...fetch.PartitionRequest) []fetch.FollowerResult {
		req := next
		req.Partitions = parts
		x, err := f.Begin(t.Context(), &req, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		next.SessionID = x.Session()
		next.SessionEpoch++
		return x.Wait(t.Context())
	}

	from := fetch.PartitionRequest{TopicPartition: metadata.TopicPartition{TopicID: id}, CurrentLeaderEpoch: -1,
		LastFetchedEpoch: -1, MaxBytes: 1000}
	if got := ask(from); len(got) != 1 || got[0].Records.Bytes == 0 || got[0].HighWatermark != end {
		t.Fatalf("%+v", got)
	} else {
		got[0].Records.Release()
	}

	from.Offset = end
	got := ask(from)
	eventually(t, "the high watermark", func() bool {
		if len(got) == 0 {
			got = ask()
		}
		return len(got) == 1 && got[0].Err == nil && got[0].Records.Bytes == 0 && got[0].HighWatermark == end
	})
}

// TestANewLeaderThatLagsFindsNoCommittedRecord: it does not know yet that the record was
// acknowledged, and must not say that there is none.
func TestANewLeaderThatLagsFindsNoCommittedRecord(t *testing.T) {
	// nobody tells it the high watermark meanwhile
	m := newMiniature(t, 2, map[string]string{"replica.fetch.wait.max.ms": "3600000"})
	id := m.create("t", 1, map[string]string{"min.insync.replicas": "2"}, 1, 2)
	old := m.leader(id, 0)
	acked(t, old, produce(t, old, "x"))

	m.mu.Lock()
	m.mu.blind[1] = true
	m.mu.Unlock()
	m.change("t", func(p *metadata.Partition) {
		p.Leader = 2
		p.LeaderEpoch++
		p.PartitionEpoch++
		p.ISR = []metadata.BrokerID{2}
	})
	if m.leader(id, 0).Caught() {
		t.Fatal("the new leader knows the high watermark")
	}

	f := fetch.New(m.nodes[2].parts, nil)
	look := func(timestamp int64) (int64, error) {
		found, err := f.ListOffset(t.Context(), metadata.TopicPartition{TopicID: id}, -1, timestamp,
			fetch.ReadUncommitted)
		return found.Offset, err
	}
	if at, err := look(1); !errors.Is(err, kerr.OffsetNotAvailable) {
		t.Errorf("the record: offset %d, %v", at, err)
	}
	if at, err := look(2); at != -1 || err != nil {
		t.Errorf("a timestamp that no record has: offset %d, %v", at, err)
	}

	m.mu.Lock()
	m.mu.blind[1] = false
	m.mu.Unlock()
	m.change("t", func(*metadata.Partition) {})
	eventually(t, "the record", func() bool { at, err := look(1); return at == 0 && err == nil })
	for _, n := range m.nodes {
		m.close(n) // or the servers wait for the answers to their fetches
	}
}
