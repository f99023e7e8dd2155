package group

import (
	"context"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestUndecidedOffsets: who asks for stable offsets is told nothing of one that a transaction is
// about to change.
func TestUndecidedOffsets(t *testing.T) {
	topic := uuid.New()
	committed := kmsg.OffsetFetchResponseGroupTopicPartition{Offset: 7, LeaderEpoch: 2, Metadata: new("note")}
	topics := []kmsg.OffsetFetchResponseGroupTopic{{TopicID: topic,
		Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{committed}}}
	refuseUndecided(&metadata.Image{}, topics, map[metadata.TopicPartition]bool{{TopicID: topic}: true})

	got := topics[0].Partitions[0]
	if got.ErrorCode != kerr.UnstableOffsetCommit.Code || got.Offset != -1 || got.LeaderEpoch != -1 ||
		*got.Metadata != "" {
		t.Errorf("the answer is %+v with metadata %q", got, *got.Metadata)
	}
}

// A slowStore takes the offsets of transactions when it is told to.
type slowStore struct {
	completeStore
	topic       metadata.TopicID
	asked, goOn chan struct{}
}

func (s *slowStore) CommitTransactionOffsets(context.Context, int32, int32, metadata.Producer,
	[]metadata.OffsetCommit) error {
	close(s.asked)
	<-s.goOn
	return nil
}

func (s *slowStore) DeleteGroups(ctx context.Context, epoch, shard int32, groups []string) error {
	select {
	case <-s.goOn:
		return s.completeStore.DeleteGroups(ctx, epoch, shard, groups)
	default:
		return kerr.UnknownServerError // what is on its way would bring the group back
	}
}

func (s *slowStore) PendingOffsets(context.Context, string) ([]metadata.TopicPartition, error) {
	select {
	case <-s.goOn:
		return []metadata.TopicPartition{{TopicID: s.topic}}, nil
	default:
		return nil, nil
	}
}

// running is a transaction that goes on.
type running struct{}

func (running) JoinOffsets(context.Context, string, metadata.Producer, string, bool) error {
	return nil
}

// commitInTransaction sends an offset of group "g", which is on its way into the store then. The
// result gets the answer.
func commitInTransaction(t *testing.T, c *Coordinator, store *slowStore) <-chan int16 {
	t.Helper()
	committed := sendInTransaction(t, c, 0, 5)
	<-store.asked
	return committed
}

// sendInTransaction has a producer send an offset of group "g". The result gets the answer.
func sendInTransaction(t *testing.T, c *Coordinator, producer, offset int64) <-chan int16 {
	p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Offset = offset
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.Group = "g"
	commit.Generation = -1
	commit.ProducerID = producer
	commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t",
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
	committed := make(chan int16, 1)
	go func() {
		committed <- c.TxnOffsetCommit(t.Context(), commit, running{}).Topics[0].Partitions[0].ErrorCode
	}()
	return committed
}

// A diary is a Store that tells which offset it is about to write. It takes those of transactions
// when it is told to.
type diary struct {
	completeStore
	writes chan int64
	goOn   chan struct{}
}

func (d *diary) CommitOffsets(ctx context.Context, shards []metadata.ShardCommits) ([]error,
	map[metadata.TopicID]bool, error) {
	d.writes <- shards[0].Commits[0].Offset.Offset
	return d.completeStore.CommitOffsets(ctx, shards)
}

func (d *diary) CommitTransactionOffsets(_ context.Context, _, _ int32, _ metadata.Producer,
	commits []metadata.OffsetCommit) error {
	d.writes <- commits[0].Offset.Offset
	<-d.goOn
	return nil
}

// TestTheLaterOffsetIsWrittenLater: of two offsets of one partition the one counts that was sent
// last. Otherwise the group would process again what its transaction has committed.
func TestTheLaterOffsetIsWrittenLater(t *testing.T) {
	start := func(t *testing.T) (*Coordinator, *diary) {
		h := newHouse(t, testpg.URL(t))
		store := &diary{completeStore: h.store, writes: make(chan int64, 10), goOn: make(chan struct{})}
		return h.own(t, func(cfg *Config) { cfg.Store = store }), store
	}

	t.Run("the first is in no transaction", func(t *testing.T) {
		c, store := start(t)
		close(store.goOn)
		freezeCommits(c)
		plain := c.OffsetCommit(t.Context(), commitRequest("g", "", -1, 0, 10))
		expectCode(t, "the commit in a transaction", <-sendInTransaction(t, c, 7, 20), nil)
		if first := <-store.writes; first != 10 {
			t.Fatalf("%d is written first", first)
		}
		expectCode(t, "the other commit", commitCode(plain), nil)
	})

	t.Run("both are of one producer", func(t *testing.T) {
		c, store := start(t)
		first := sendInTransaction(t, c, 7, 10)
		<-store.writes
		second := sendInTransaction(t, c, 7, 20)
		open := &c.commits.open[coordinator.ShardOf("g")]
		eventually(t, "the second commit to wait or to be written",
			func() bool { return open.awaited() || len(store.writes) > 0 })
		if len(store.writes) > 0 {
			t.Error("the second commit overtakes the first one")
		}

		other := sendInTransaction(t, c, 8, 30)
		if next := <-store.writes; next != 30 {
			t.Errorf("%d is written, and the other producer waits", next)
		}
		close(store.goOn)
		for _, committed := range []<-chan int16{first, second, other} {
			expectCode(t, "a commit", <-committed, nil)
		}
	})
}

// TestReadersWaitForOffsetsInTransactions: a member that takes over a partition while the offsets
// of the one before are on their way into Postgres does not begin at the old ones. It would process
// again what the transaction is about to commit.
func TestReadersWaitForOffsetsInTransactions(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	store := &slowStore{completeStore: h.store, topic: h.topic, asked: make(chan struct{}), goOn: make(chan struct{})}
	c := h.own(t, func(cfg *Config) { cfg.Store = store })

	committed := commitInTransaction(t, c, store)

	fetch := fetchRequest("g")
	fetch.RequireStable = true
	fetch.Groups[0].Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}
	fetched := make(chan int16, 1)
	go func() { fetched <- c.OffsetFetch(t.Context(), fetch).Groups[0].Topics[0].Partitions[0].ErrorCode }()
	open := &c.commits.open[coordinator.ShardOf("g")]
	eventually(t, "the reader to wait or to be answered", func() bool { return open.awaited() || len(fetched) > 0 })
	close(store.goOn)
	expectCode(t, "the offset", <-fetched, kerr.UnstableOffsetCommit)
	expectCode(t, "the commit", <-committed, nil)
}

// TestADeletedGroupStaysDeleted: also when offsets in a transaction are on their way to it.
func TestADeletedGroupStaysDeleted(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	store := &slowStore{completeStore: h.store, topic: h.topic, asked: make(chan struct{}), goOn: make(chan struct{})}
	c := h.own(t, func(cfg *Config) { cfg.Store = store })
	committed := commitInTransaction(t, c, store)

	deleted := make(chan int16, 1)
	go func() {
		r := &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"g"}}
		deleted <- c.DeleteGroups(t.Context(), r).Groups[0].ErrorCode
	}()
	open := &c.commits.open[coordinator.ShardOf("g")]
	eventually(t, "the deletion to wait or to be done", func() bool { return open.awaited() || len(deleted) > 0 })
	close(store.goOn)
	expectCode(t, "the commit", <-committed, nil)
	expectCode(t, "the deletion", <-deleted, nil)
}
