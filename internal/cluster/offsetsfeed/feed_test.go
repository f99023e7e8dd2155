package offsetsfeed

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
)

type replicaStore struct{ replica.Store }

func (replicaStore) AssignDirs(_ context.Context, _ metadata.BrokerID, _ metadata.BrokerEpoch,
	a []metadata.DirAssignment) ([]error, error) {
	return make([]error, len(a)), nil
}

// A fixture is a broker that leads partition 0, and the Store of its feed.
type fixture struct {
	*Feed
	t         *testing.T
	now       time.Time
	image     *metadata.Image
	partition *replica.Partition
	snap      metadata.ShardSnapshot
	err       error
	queries   int
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFixture(t *testing.T, cacheBytes int64) *fixture {
	dir, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{ClusterID: "c", NodeID: 1})
	check(t, err)
	broker, err := config.NewBroker(map[string]string{"node.id": "1"})
	check(t, err)
	m := replica.NewManager(replica.Config{Self: 1, Dirs: []*commitlog.Dir{dir}, Store: replicaStore{},
		Broker: func() *config.Broker { return broker }})
	t.Cleanup(func() { m.Close(); _ = dir.Close() })

	f := &fixture{t: t, now: time.Now()}
	f.Feed = New(Config{Store: f, Partitions: m, CacheBytes: cacheBytes,
		Image: func() *metadata.Image { return f.image }, Now: func() time.Time { return f.now }})
	f.lead(1)
	return f
}

func (f *fixture) lead(epoch int32) {
	topic := &metadata.Topic{ID: uuid.UUID{1}, Name: metadata.OffsetsTopic, Configs: Configs()}
	for i := range int32(metadata.GroupShards) {
		on := []metadata.BrokerID{metadata.BrokerID(1 + min(i, 1))}
		topic.Partitions = append(topic.Partitions, &metadata.Partition{Leader: on[0], Replicas: on, ISR: on,
			TopicPartition: metadata.TopicPartition{TopicID: topic.ID, Partition: i},
			LeaderEpoch:    epoch, PartitionEpoch: epoch, Dirs: []metadata.DirID{uuid.Nil}})
	}
	f.image = &metadata.Image{Version: int64(epoch), Topics: map[metadata.TopicID]*metadata.Topic{topic.ID: topic},
		ByName: map[string]*metadata.Topic{topic.Name: topic}}
	m, key := f.cfg.Partitions, topic.Partitions[0].TopicPartition
	m.Apply(f.image)
	if !m.Waiters().Await(f.t.Context(), time.Minute, []metadata.TopicPartition{key}, func() bool {
		f.partition, _ = m.Partition(key)
		return f.partition != nil && f.partition.CheckLeader(epoch) == nil
	}) {
		f.t.Fatal("no leader")
	}
}

func (f *fixture) ShardChecksums(context.Context, []int32) (map[int32]int64, error) {
	f.queries++
	return map[int32]int64{0: f.snap.Checksum}, f.err
}

func (f *fixture) SnapshotShard(context.Context, int32) (metadata.ShardSnapshot, error) {
	f.queries++
	return f.snap, nil
}

func (f *fixture) fetched(wait time.Duration) bool {
	return f.Fetched(f.image.Partition(f.partition.Key()), wait)
}

// store replaces the shard: group i has offsets[i].
func (f *fixture) store(offsets ...int64) {
	f.snap = metadata.ShardSnapshot{Checksum: f.snap.Checksum + 1}
	for i, o := range offsets {
		f.snap.Offsets = append(f.snap.Offsets,
			metadata.OffsetCommit{GroupID: fmt.Sprint(i), Offset: metadata.Offset{Offset: o}})
	}
}

// run runs the job, which must take that many queries and append that many records.
func (f *fixture) run(queries int, records int64) {
	f.t.Helper()
	f.queries = 0
	before := f.partition.Log().End()
	check(f.t, f.Job().RunOnce(f.t.Context()))
	if n := f.partition.Log().End() - before; n != records || f.queries != queries {
		f.t.Fatalf("%d queries and %d records, want %d and %d", f.queries, n, queries, records)
	}
}

func TestWorksOnlyWhileFetched(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1<<20)
	f.store(1, 2)
	f.run(0, 0)
	f.fetched(time.Minute)
	f.run(2, 2)
	f.now = f.now.Add(time.Minute) // the long poll still counts
	f.run(1, 0)
	if !f.fetched(0) {
		t.Error("every fetch waits")
	}

	f.now = f.now.Add(2 * idleTimeout)
	f.store(1, 3)
	f.run(0, 0)
	if f.cachedBytes() > 0 || f.fetched(0) {
		t.Error("an idle partition keeps its index, or counts as caught up")
	}
	f.run(2, 1)
}

func TestAppendsOnlyTheDifference(t *testing.T) {
	t.Parallel()
	for _, cacheBytes := range []int64{0, 1 << 30} {
		f := newFixture(t, cacheBytes)
		f.fetched(0)
		offsets := make([]int64, 30_000) // several batches and reads
		f.store(offsets...)
		f.run(2, 30_000)
		offsets[7]++
		f.store(offsets[:29_998]...)
		f.run(2, 3)
		f.store(offsets[:29_999]...)
		f.run(2, 1)
		if f.cachedBytes() > cacheBytes {
			t.Errorf("%d bytes are cached", f.cachedBytes())
		}
	}
}

func TestRepairsWhatAnotherLeaderWrote(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1<<20)
	f.fetched(0)
	f.store(1)
	f.run(2, 1)
	_, err := f.partition.Append(record.NewBuilder().Add(1, []byte("stale"), []byte("v")).Build(), 1, f.now)
	check(t, err)
	f.lead(3)
	if f.fetched(0) {
		t.Error("a new leader counts as caught up")
	}
	f.run(2, 1)
}

func TestReadersDoNotWaitForAnOutage(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1<<20)
	f.store(1)
	f.err = errors.New("no connection")
	f.CatchUp(t.Context(), []int32{0, -1, 50})
	f.CatchUp(t.Context(), []int32{0})
	if f.queries != 1 {
		t.Errorf("%d queries", f.queries)
	}
	f.err = nil
	f.fetched(0)
	f.run(2, 1)
}

func TestSlowRunsAreSpacedOut(t *testing.T) {
	t.Parallel()
	var next time.Time
	now := time.Now()
	for i, want := range []time.Duration{0, 0, 0, 6 * time.Second, 9 * time.Second, 9 * time.Second} {
		end := now.Add(time.Second)
		next = nextRun(next, now, end, 1)
		if now = latest(next, end); now.Sub(end) != want {
			t.Errorf("pause %d is %v, want %v", i, now.Sub(end), want)
		}
	}
}

func TestLeadersShareTheDutyCycle(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 0) // with two leaders
	const work = 100 * time.Millisecond
	if got := nextRun(f.now, f.now, f.now.Add(work), countLeaders(f.image)).Sub(f.now); got != 2*dutyCycle*work {
		t.Errorf("the next run is after %v", got)
	}
}

func TestGroupsOfEachType(t *testing.T) {
	t.Parallel()
	long, id := strings.Repeat("x", maxString+1), uuid.New()
	member := metadata.ConsumerMember{MemberID: long,
		Assigned: map[metadata.TopicPartition]int32{{TopicID: id, Partition: 2}: 1, {TopicID: id}: 1, {}: 1}}
	snap := metadata.ShardSnapshot{Groups: []metadata.GroupState{{GroupID: long}, {ProtocolType: "share"},
		{Consumer: &metadata.ConsumerGroup{Members: []metadata.ConsumerMember{member}}}}}

	var got string
	for _, value := range records(snap, &metadata.Image{Topics: map[uuid.UUID]*metadata.Topic{id: {Name: "t"}}}) {
		var group kmsg.GroupMetadataValue
		var assignment kmsg.ConsumerMemberAssignment
		check(t, group.ReadFrom(value))
		check(t, assignment.ReadFrom(group.Members[0].Assignment))
		got += fmt.Sprint(group.ProtocolType, assignment.Topics)
	}
	if got != "consumer[{t [0 2]}]" {
		t.Error(got)
	}
}
