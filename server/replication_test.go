package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/fetch"
	"varve/internal/test/testwait"
	"varve/metadata"
)

// TestAcknowledgedIsOnEveryInSyncDisk: what is acknowledged is durable on all three; followers
// learn the high watermark.
func TestAcknowledgedIsOnEveryInSyncDisk(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 3, nil)
	id := m.create("t", 1, nil, 1, 2, 3)
	p := m.leader(id, 0)
	for i := range 50 {
		end := produce(t, p, fmt.Sprint("record ", i))
		acked(t, p, end)
		for b := metadata.BrokerID(1); b <= 3; b++ {
			if d := m.partition(b, id, 0).Log().Durable(); d < end {
				t.Fatalf("broker %d has %d of %d acknowledged offsets on its disk", b, d, end)
			}
		}
	}

	for b := metadata.BrokerID(2); b <= 3; b++ {
		f := m.partition(b, id, 0)
		sameLogs(t, p, f)
		eventually(t, "the follower's high watermark",
			func() bool { return f.Offsets().HighWatermark == p.Offsets().HighWatermark })
	}
}

// TestAnAcknowledgementWaitsForTheFollowersDisk: that a follower has the bytes is not enough.
func TestAnAcknowledgementWaitsForTheFollowersDisk(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	id := m.create("t", 1, nil, 1, 2)
	p := m.leader(id, 0)
	follower := m.partition(2, id, 0)
	acked(t, p, produce(t, p, "before"))

	m.nodes[2].disk.Lock()
	end := produce(t, p, "held")
	eventually(t, "the follower to have the bytes", func() bool { return follower.Log().End() == end })

	// Longer than a fetch waits.
	testwait.Throughout(t, 700*time.Millisecond, "no acknowledgement before it is on the follower's disk",
		func() bool { acked, _ := p.Acked(end, -1, p.LeaderEpoch()); return !acked })

	m.nodes[2].disk.Unlock()
	acked(t, p, end)
}

// TestAFollowerWhoseDiskHangsLeavesTheISR: acknowledgements go on without it, and it returns with
// all records when its disk does.
func TestAFollowerWhoseDiskHangsLeavesTheISR(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 3, map[string]string{"replica.lag.time.max.ms": "500"})
	id := m.create("t", 1, nil, 1, 2, 3)
	p := m.leader(id, 0)
	acked(t, p, produce(t, p, "before"))

	// A follower that is slow to open its log leaves the ISR, and nothing waits for it then.
	for _, follower := range []metadata.BrokerID{2, 3} {
		log := m.partition(follower, id, 0).Log()
		eventually(t, "the record on each follower's disk", func() bool { return log.Durable() == 1 })
	}
	eventually(t, "all three in sync", func() bool { inSync, _ := p.ISR(); return inSync == 3 })

	m.nodes[3].disk.Lock()
	acked(t, p, produce(t, p, "while it hangs"))
	if isr := m.image().Partition(metadata.TopicPartition{TopicID: id}).ISR; !slices.Equal(isr,
		[]metadata.BrokerID{1, 2}) {
		t.Errorf("acknowledged with the ISR %v", isr)
	}

	acked(t, p, produce(t, p, "and still"))
	m.nodes[3].disk.Unlock()
	eventually(t, "its return",
		func() bool { return len(m.image().Partition(metadata.TopicPartition{TopicID: id}).ISR) == 3 })
	sameLogs(t, p, m.partition(3, id, 0))
}

// TestADeposedLeaderIsTruncatedToItsSuccessor: the old leader took records that nobody copied; it
// acknowledges none of them, and as a follower drops them.
func TestADeposedLeaderIsTruncatedToItsSuccessor(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, map[string]string{"replica.lag.time.max.ms": "600000"})
	id := m.create("t", 1, nil, 1, 2)
	old := m.leader(id, 0)
	acked(t, old, produce(t, old, "a", "b", "c"))

	// It hears of its resignation: nobody waits on for it.
	m.mu.Lock()
	m.mu.blind[1] = true // a zombie: it goes on leading
	m.mu.Unlock()
	m.change("t", func(p *metadata.Partition) {
		p.Leader = 2
		p.LeaderEpoch++
		p.PartitionEpoch++
	})
	leader := m.leader(id, 0)
	lost := produce(t, old, "only here", "and here")
	if ok, _ := old.Acked(lost, -1, old.LeaderEpoch()); ok {
		t.Fatal("a deposed leader acknowledged what its in-sync follower does not have")
	}
	m.mu.Lock()

	m.mu.blind[1] = false
	m.mu.Unlock()
	m.change("t", func(*metadata.Partition) {})
	eventually(t, "the old leader's resignation", func() bool { return !old.Leading() })
	if _, err := old.Acked(lost, -1, old.LeaderEpoch()); err == nil {
		t.Fatal("a producer waits on for a leader that is none")
	}

	end := produce(t, leader, "d", "e", "f")
	acked(t, leader, end)
	sameLogs(t, leader, old)
	if bytes.Contains(stored(t, old), []byte("only here")) {
		t.Fatal("a record that the leader does not have is still there")
	}
}

// TestAFollowerBeginsWhereItsLeadersLogBegins: an empty replica of a log whose beginning is gone.
func TestAFollowerBeginsWhereItsLeadersLogBegins(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	id := m.create("t", 1, map[string]string{"segment.bytes": "1048576"}, 1)
	p := m.leader(id, 0)
	big := string(make([]byte, 300<<10))
	acked(t, p, produce(t, p, big, big, big, big, big, big, big, big))

	start := p.Log().Segments()[1].EndOffset
	if err := p.SetLogStart(start); err != nil {
		t.Fatal(err)
	}
	if _, _, err := p.Trim(start); err != nil {
		t.Fatal(err)
	}

	m.change("t", func(q *metadata.Partition) {
		q.Replicas = []metadata.BrokerID{1, 2}
		q.Dirs = make([]metadata.DirID, 2)
		q.PartitionEpoch++
		q.LogStartOffset = start
	})

	f := m.partition(2, id, 0)
	sameLogs(t, p, f)
	if f.Log().LocalStart() != start {
		t.Fatalf("the follower begins at %d, its leader at %d", f.Log().LocalStart(), start)
	}
	eventually(t, "both in sync", func() bool {
		return len(m.image().Partition(metadata.TopicPartition{TopicID: id}).ISR) == 2
	})
}

// TestAFollowerBeginsWithinABatch: DeleteRecords has left a log start in the middle of a batch, as
// Kafka Streams does all the time.
func TestAFollowerBeginsWithinABatch(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	id := m.create("t", 1, nil, 1)
	p := m.leader(id, 0)
	for range 3 {
		batch := record.NewBuilder().Add(1, nil, []byte("a")).Add(1, nil, []byte("b")).Add(1, nil, []byte("c")).Build()
		if _, err := p.Append(batch, -1, time.Now()); err != nil {
			t.Fatal(err)
		}
	}

	acked(t, p, 9)
	if err := p.SetLogStart(4); err != nil {
		t.Fatal(err)
	}

	m.change("t", func(q *metadata.Partition) {
		q.Replicas = []metadata.BrokerID{1, 2}
		q.Dirs = make([]metadata.DirID, 2)
		q.PartitionEpoch++
		q.LogStartOffset = 4
	})

	f := m.partition(2, id, 0)
	sameLogs(t, p, f)
	if start := f.Log().LocalStart(); start != 4 {
		t.Errorf("the follower begins at %d", start)
	}
}

// TestANewPartitionDoesNotWaitForTheLongPoll: the follower's fetch waits at the leader for an hour
// when a second topic comes.
func TestANewPartitionDoesNotWaitForTheLongPoll(t *testing.T) {
	m := newMiniature(t, 2, map[string]string{"replica.fetch.wait.max.ms": "3600000",
		"replica.lag.time.max.ms": "3600000"})
	defer m.close(m.nodes[2]) // or the leader's server waits for the answer to its fetch
	first := m.create("first", 1, nil, 1, 2)
	acked(t, m.leader(first, 0), produce(t, m.leader(first, 0), "x"))

	second := m.create("second", 1, nil, 1, 2)
	p := m.leader(second, 0)
	acked(t, p, produce(t, p, "y"))
	acked(t, m.leader(first, 0), produce(t, m.leader(first, 0), "z"))
}

// TestBusyPartitionsShareAnAnswer: with answers that hold two batches, no partition starves.
func TestBusyPartitionsShareAnAnswer(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, map[string]string{"replica.fetch.response.max.bytes": "2500"})
	const partitions = 20
	id := m.create("t", partitions, nil, 1, 2)
	value := string(make([]byte, 1000))
	ends := make([]int64, partitions)
	for range 10 {
		for p := range partitions {
			ends[p] = produce(t, m.leader(id, int32(p)), value)
		}
	}
	for p := range partitions {
		acked(t, m.leader(id, int32(p)), ends[p])
		sameLogs(t, m.leader(id, int32(p)), m.partition(2, id, int32(p)))
	}
}

// TestNewsAreForTheLatestRequest: an earlier request of the session that is still being answered
// must not take what the next one asked for.
func TestNewsAreForTheLatestRequest(t *testing.T) {
	m := newMiniature(t, 1, nil)
	id := m.create("t", 1, nil, 1)
	p := m.leader(id, 0)
	acked(t, p, produce(t, p, "x"))
	m.change("t", func(q *metadata.Partition) {
		q.Replicas = []metadata.BrokerID{1, 2}
		q.Dirs = make([]metadata.DirID, 2)
		q.PartitionEpoch++
	})
	eventually(t, "the second replica to be known", func() bool { _, n := p.ISR(); return n == 2 })

	f := fetch.NewFollowers(m.nodes[1].parts, nil)
	begin := func(req fetch.FollowerRequest, parts ...fetch.PartitionRequest) *fetch.FollowerFetch {
		req.Broker = 2
		req.Client = "c"
		req.MaxBytes = 1000
		req.MaxWait = time.Minute
		req.Partitions = parts
		x, err := f.Begin(t.Context(), &req, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return x
	}

	first := begin(fetch.FollowerRequest{})
	waited := make(chan int, 1)
	go func() { waited <- len(first.Wait(t.Context())) }()

	second := begin(fetch.FollowerRequest{SessionID: first.Session(), SessionEpoch: 1},
		fetch.PartitionRequest{TopicPartition: metadata.TopicPartition{TopicID: id},
			CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, MaxBytes: 1000})

	if n := <-waited; n != 0 {
		t.Errorf("the first request took %d results", n)
	}
	if results := first.Ready(time.Now()); len(results) != 0 {
		t.Error("the first request took what the second asked for")
	}
	if results := second.Ready(time.Now()); len(results) != 1 || results[0].Err != nil ||
		results[0].Records.Bytes == 0 {
		t.Errorf("the second request got %+v", results)
	}
}

// TestStaleFollowersAreRefused: by leader epoch, and when the image does not know the replica. One
// that is ahead of its leader waits for it.
func TestStaleFollowersAreRefused(t *testing.T) {
	m := newMiniature(t, 2, nil)
	id := m.create("t", 1, nil, 1)

	// The test itself is the follower on broker 2. A real one would take its place.
	m.mu.Lock()
	m.mu.blind[2] = true
	m.mu.Unlock()
	f := fetch.NewFollowers(m.nodes[1].parts, nil)
	ask := func(epoch int32) error {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		x, err := f.Begin(ctx, &fetch.FollowerRequest{Broker: 2, Client: "c", MaxBytes: 1000,
			Partitions: []fetch.PartitionRequest{{
				TopicPartition: metadata.TopicPartition{TopicID: id}, CurrentLeaderEpoch: epoch, LastFetchedEpoch: -1,
				MaxBytes: 1000}}}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		results := x.Ready(time.Now())
		if len(results) != 1 {
			t.Fatalf("%d results", len(results))
		}
		return results[0].Err
	}

	if err := ask(0); !errors.Is(err, kerr.UnknownLeaderEpoch) {
		t.Fatalf("a broker without a replica: %v", err)
	}

	m.change("t", func(p *metadata.Partition) {
		p.LeaderEpoch = 4
		p.PartitionEpoch = 4
	})
	m.leader(id, 0)
	if err := ask(3); !errors.Is(err, kerr.FencedLeaderEpoch) {
		t.Fatalf("an older leader epoch: %v", err)
	}

	// A follower that hears of an election before its leader does waits for it.
	m.change("t", func(p *metadata.Partition) {
		p.Replicas = []metadata.BrokerID{1, 2}
		p.Dirs = make([]metadata.DirID, 2)
		p.PartitionEpoch = 5
	})
	x, err := f.Begin(t.Context(), &fetch.FollowerRequest{Broker: 2, Client: "c", MaxBytes: 1000, MaxWait: time.Minute,
		Partitions: []fetch.PartitionRequest{{
			TopicPartition: metadata.TopicPartition{TopicID: id}, CurrentLeaderEpoch: 5, LastFetchedEpoch: -1,
			MaxBytes: 1000}}}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if results := x.Ready(time.Now()); len(results) != 0 {
		t.Fatalf("a newer leader epoch: %+v", results)
	}

	m.change("t", func(p *metadata.Partition) {
		p.LeaderEpoch = 5
		p.PartitionEpoch = 6
	})
	p := m.leader(id, 0)
	produce(t, p, "x")
	results := x.Wait(t.Context()) // a later high watermark may come along
	if len(results) == 0 || results[0].Err != nil || results[0].Records.Bytes == 0 {
		t.Fatalf("when its leader leads: %+v", results)
	}
}

// TestReadersFindANearReplica: a leader sends a reader on another rack to the in-sync follower
// there, which serves it up to its own high watermark (KIP-392).
func TestReadersFindANearReplica(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	m.mu.Lock()
	m.mu.im.Brokers[1].Rack = "a"
	m.mu.im.Brokers[2].Rack = "b"
	m.mu.Unlock()

	id := m.create("t", 1, nil, 1, 2)
	p := m.leader(id, 0)
	follower := m.partition(2, id, 0)
	end := produce(t, p, "x", "y")
	acked(t, p, end)

	read := func(b metadata.BrokerID, rack string, old bool) fetch.PartitionResult {
		q := &fetch.Request{MaxBytes: 1 << 20, Rack: rack, FromFollower: !old,
			Partitions: []fetch.PartitionRequest{{TopicPartition: metadata.TopicPartition{TopicID: id},
				CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, MaxBytes: 1 << 20}}}
		results := fetch.New(m.nodes[b].parts, nil).Fetch(t.Context(), q)
		t.Cleanup(func() { fetch.Release(results) })
		return results[0]
	}

	for rack, near := range map[string]bool{"a": false, "b": true, "c": false, "": false} {
		if r := read(1, rack, false); (r.Near != nil) != near || near && (*r.Near != 2 || r.Records.Bytes > 0) ||
			!near && r.Records.Bytes == 0 {
			t.Errorf("rack %q: %+v", rack, r)
		}
	}

	eventually(t, "the follower's high watermark", func() bool { return follower.Offsets().HighWatermark == end })
	if r := read(2, "b", false); r.Err != nil || r.Records.Bytes != int(p.Log().Size()) {
		t.Errorf("from the follower: %+v", r)
	}
	if r := read(2, "b", true); !errors.Is(r.Err, kerr.NotLeaderForPartition) {
		t.Errorf("an old reader at a follower: %+v", r)
	}
}

// TestThrottledReplication: a new replica that a reassignment throttles is copied at the rate, on
// either side; one in sync is not throttled.
func TestThrottledReplication(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"leader", "follower"} {
		m := newMiniature(t, 2, map[string]string{side + ".replication.throttled.rate": "200000",
			"replica.fetch.max.bytes": "50000"})
		id := m.create("t", 1, map[string]string{side + ".replication.throttled.replicas": "*"}, 1)
		p := m.leader(id, 0)
		value := string(make([]byte, 10_000))
		for range 40 {
			acked(t, p, produce(t, p, value)) // 400 kB: two seconds
		}

		began := time.Now()
		m.change("t", func(q *metadata.Partition) {
			q.Replicas = []metadata.BrokerID{1, 2}
			q.Dirs = make([]metadata.DirID, 2)
			q.PartitionEpoch++
		})

		sameLogs(t, p, m.partition(2, id, 0))
		if took := time.Since(began); took < 1200*time.Millisecond {
			t.Errorf("throttled by the %s: copied in %v, not in about two seconds", side, took)
		}
		eventually(t, "both in sync",
			func() bool { return len(m.image().Partition(metadata.TopicPartition{TopicID: id}).ISR) == 2 })

		// At the throttled rate this would take twice the time that the test has.
		acked(t, p, produce(t, p, slices.Repeat([]string{value}, 800)...))
	}
}
