package group

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// listed returns the ids of all groups.
func listed(t testing.TB, c *Coordinator) []string {
	t.Helper()
	a := c.ListGroups(t.Context(), kmsg.NewPtrListGroupsRequest())
	expectCode(t, "ListGroups", a.ErrorCode, nil)
	var ids []string
	for _, g := range a.Groups {
		ids = append(ids, g.Group)
	}
	return ids
}

// Offsets of a simple consumer expire one by one, and the group goes with the last. What a consumer
// reads stays.
func TestExpiry(t *testing.T) {
	t.Parallel()
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, func(cfg *Config) {
		cfg.OffsetsRetention = 1500 * time.Millisecond
		cfg.RetentionCheckInterval = 20 * time.Millisecond
		cfg.CommitTimeout = time.Second
	})
	joinAlone(t, c, "busy")
	expectCode(t, "a commit", commitSimple(t, c, "idle", 0, 5), nil)
	expectCode(t, "a commit", commitSimple(t, c, "used", 0, 5), nil)

	eventually(t, "the idle group to expire, and the unused offset of the other", func() bool {
		expectCode(t, "a commit to a group that is used", commitSimple(t, c, "used", 1, 5), nil)
		return fmt.Sprint(listed(t, c)) == "[busy used]" && len(fetched(t, c, "used")) == 1
	})
	got := fetched(t, c, "used")
	if got[1] != 5 {
		t.Errorf("offsets of a group that is used: %v", got)
	}
	if n := countMembers(t, c, "busy"); n != 1 {
		t.Errorf("%d members", n)
	}
}

// An old client's retention of its own goes before the group's.
func TestExplicitRetention(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, func(cfg *Config) {
		cfg.OffsetsRetention = time.Hour
		cfg.RetentionCheckInterval = 20 * time.Millisecond
	})
	for partition, retention := range []int64{-1, 0, 3600_000} {
		r := commitRequest("old", "", -1, int32(partition), 5)
		r.Version = 3
		r.RetentionTimeMillis = retention
		expectCode(t, "a commit", commitCode(c.OffsetCommit(t.Context(), r)), nil)
	}
	eventually(t, "the offset of no retention to go", func() bool {
		return fmt.Sprint(fetched(t, c, "old")) == fmt.Sprint(map[int32]int64{0: 5, 2: 5})
	})
}

// A coordinator that did not see the commits of a group learns of them from Postgres before it
// deletes anything.
func TestExpiryAsksPostgres(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	for _, id := range []string{"old", "used"} {
		h.save(t, metadata.GroupState{GroupID: id, StateSince: time.Now().Add(-2 * time.Hour)})
	}
	h.commit(t, "used", metadata.Offset{Offset: 5})
	c := h.own(t, func(cfg *Config) { cfg.OffsetsRetention = time.Hour })
	if n := len(listed(t, c)); n != 2 {
		t.Fatalf("%d groups", n)
	}

	for shard := range int32(metadata.GroupShards) {
		c.expireShard(shard)
	}
	if left := listed(t, c); fmt.Sprint(left) != "[used]" {
		t.Errorf("left: %v", left)
	}
}

// A transaction may run for longer than a group counts as used. Its offsets are there when it is
// committed.
func TestOffsetsInTransactionsDoNotExpire(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	h.save(t, metadata.GroupState{GroupID: "g", StateSince: time.Now().Add(-2 * time.Hour)})
	h.commit(t, "g", metadata.Offset{Offset: 4, CommittedAt: time.Now().Add(-2 * time.Hour)})
	c := h.own(t, func(cfg *Config) { cfg.OffsetsRetention = time.Hour })
	shard := coordinator.ShardOf("g")
	epoch := h.image.Load().GroupShards[shard].Epoch

	producer := metadata.Producer{ID: 7}
	row := metadata.Transaction{ID: "copier", Shard: shard, Version: 1, Producer: producer,
		Previous: metadata.Producer{ID: -1, Epoch: -1}, Timeout: time.Minute}
	write := func(verdict *metadata.OffsetVerdict) {
		t.Helper()
		refused, err := h.store.SaveTransactions(t.Context(), []metadata.ShardTransactions{{Shard: shard, Epoch: epoch,
			Writes: []metadata.TransactionWrite{{Transaction: row, Offsets: verdict}}}})
		if err != nil || refused[0] != nil {
			t.Fatal(refused, err)
		}
		row.Version++
	}
	write(nil)
	for partition := range int32(2) {
		err := h.store.CommitTransactionOffsets(t.Context(), shard, epoch, producer,
			[]metadata.OffsetCommit{{GroupID: "g", Offset: metadata.Offset{
				TopicPartition: metadata.TopicPartition{TopicID: h.topic, Partition: partition}, Offset: 5}}})
		if err != nil {
			t.Fatal(err)
		}
	}

	c.expireShard(shard)
	got := fetched(t, c, "g")
	if fmt.Sprint(got) != "map[0:4]" {
		t.Errorf("offsets while the transaction runs: %v", got)
	}
	write(&metadata.OffsetVerdict{Producer: producer, Commit: true})
	got = fetched(t, c, "g")
	if fmt.Sprint(got) != "map[0:5 1:5]" {
		t.Errorf("offsets after it: %v", got)
	}
}

// A simple consumer goes on with the id of a group that lost its members long ago. What it commits
// stays.
func TestCommitsToALongEmptyGroupStay(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	h.save(t, metadata.GroupState{GroupID: "g", Generation: 2, ProtocolType: "consumer",
		StateSince: time.Now().Add(-2 * time.Hour)})
	c := h.own(t, func(cfg *Config) { cfg.OffsetsRetention = time.Hour })
	for offset := range int64(3) {
		expectCode(t, "a commit", commitSimple(t, c, "g", 0, offset), nil)
		c.expireShard(coordinator.ShardOf("g"))
		got := fetched(t, c, "g")
		if len(got) != 1 || got[0] != offset {
			t.Errorf("offsets after the commit of %d: %v", offset, got)
		}
	}
}

// While the time is in doubt nothing expires, nor by the coordinator's own clock if Postgres' says
// something else.
func TestNothingExpiresByAWrongClock(t *testing.T) {
	for name, wrong := range map[string]struct {
		ahead time.Duration
		sure  bool
	}{"in doubt": {0, false}, "Postgres is behind": {-time.Hour, true}} {
		t.Run(name, func(t *testing.T) {
			h := newHouse(t, testpg.URL(t))
			var right atomic.Bool
			c := h.own(t, func(cfg *Config) {
				cfg.OffsetsRetention = time.Nanosecond
				cfg.Now = func() (time.Time, bool) {
					if right.Load() {
						return time.Now(), true
					}
					return time.Now().Add(wrong.ahead), wrong.sure
				}
			})
			expectCode(t, "a commit", commitSimple(t, c, "g", 0, 5), nil)

			c.expireShard(coordinator.ShardOf("g"))
			got := fetched(t, c, "g")
			if got[0] != 5 {
				t.Errorf("offsets: %v", got)
			}
			right.Store(true)
			c.expireShard(coordinator.ShardOf("g"))
			got = fetched(t, c, "g")
			if len(got) > 0 {
				t.Errorf("offsets by the right clock: %v", got)
			}
		})
	}
}

// A group that has just lost its members keeps what they committed long ago, also when its
// coordinator's clock is an hour behind.
func TestEmptySinceByPostgresClock(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	postgresNow := func() time.Time { return time.Now().Add(time.Hour) }
	h.save(t, metadata.GroupState{GroupID: "g", Generation: 2, ProtocolType: "consumer", StateSince: postgresNow()})
	h.commit(t, "g", metadata.Offset{Offset: 5, CommittedAt: postgresNow().Add(-24 * time.Hour)})
	c := h.own(t, func(cfg *Config) {
		cfg.OffsetsRetention = 30 * time.Minute
		cfg.Now = func() (time.Time, bool) { return postgresNow(), true }
	})
	c.expireShard(coordinator.ShardOf("g"))
	got := fetched(t, c, "g")
	if got[0] != 5 {
		t.Errorf("offsets: %v", got)
	}
}

// expiryCase has six offsets, an hour being the retention. A wanted result names those that go, by
// their place.
type expiryCase struct {
	now          time.Time
	read, unread metadata.TopicID
	image        *metadata.Image
	offsets      []metadata.Offset
}

func newExpiryCase() *expiryCase {
	c := &expiryCase{now: time.Unix(1_000_000, 0), read: uuid.New(), unread: uuid.New()}
	c.image = &metadata.Image{
		Topics: map[metadata.TopicID]*metadata.Topic{
			c.read:   {ID: c.read, Name: "read"},
			c.unread: {ID: c.unread, Name: "unread"},
		},
		ByName: map[string]*metadata.Topic{"read": {ID: c.read}},
	}
	var never time.Time
	old := c.now.Add(-2 * time.Hour)
	fresh := c.now.Add(-time.Minute)
	for _, o := range []struct {
		topic           metadata.TopicID
		committed, ends time.Time
	}{
		0: {c.read, old, never},
		1: {c.unread, old, never},
		2: {c.unread, fresh, never},
		3: {c.unread, old, c.now.Add(1)},
		4: {c.unread, fresh, c.now},
		5: {uuid.New(), old, never}, // of a topic that is being created or deleted
	} {
		c.offsets = append(c.offsets, metadata.Offset{TopicPartition: metadata.TopicPartition{TopicID: o.topic},
			CommittedAt: o.committed, ExpireAt: o.ends})
	}
	return c
}

func (c *expiryCase) expect(t *testing.T, name string, g offsetKeeper, want string) {
	t.Helper()
	gone := []int{}
	for _, o := range expired(g, g.emptySince(), c.offsets, c.image, time.Hour, c.now) {
		for i := range c.offsets {
			if c.offsets[i] == o {
				gone = append(gone, i)
			}
		}
	}
	if got := fmt.Sprint(gone); got != want {
		t.Errorf("%s: %s, want %s", name, got, want)
	}
}

// TestExpiredOfClassicGroups says which offsets of a classic group go.
func TestExpiredOfClassicGroups(t *testing.T) {
	cases := newExpiryCase()
	for _, c := range []struct {
		name         string
		state        classicState
		since        time.Duration // ago
		protocolType string
		protocols    []protocol // of its member
		want         string
	}{
		{"simple consumer", empty, time.Minute, "", nil, "[0 1 4]"},
		{"long empty", empty, 2 * time.Hour, "consumer", nil, "[0 1 4]"},
		{"empty for exactly so long", empty, time.Hour, "consumer", nil, "[0 1 4]"},
		{"empty lately", empty, time.Minute, "consumer", nil, "[4]"},
		{"stable", stable, 2 * time.Hour, "consumer", reading("read"), "[1 4]"},
		{"stable, not understood", stable, 2 * time.Hour, "consumer", []protocol{{"range", []byte("?")}}, "[]"},
		{"stable, no consumers", stable, 2 * time.Hour, "connect", []protocol{{"range", nil}}, "[]"},
		{"in a rebalance", preparing, 2 * time.Hour, "consumer", reading("read"), "[]"},
		{"waiting for assignments", completing, 2 * time.Hour, "consumer", reading("read"), "[]"},
	} {
		g := newClassicGroup("g", &settings{}, cases.now.Add(-c.since))
		g.state = c.state
		g.protocolType = c.protocolType
		if c.state != empty {
			g.protocol = "range"
			g.members = []*classicMember{{id: "a", protocols: c.protocols}}
		}
		cases.expect(t, c.name, g, c.want)
	}
}

// TestExpiredOfConsumerGroups says which offsets of a consumer group go.
func TestExpiredOfConsumerGroups(t *testing.T) {
	cases := newExpiryCase()
	for _, c := range []struct {
		name   string
		since  time.Duration // ago
		member bool          // that reads one topic
		want   string
	}{
		{"with a member", 2 * time.Hour, true, "[1 4]"},
		{"empty lately", time.Minute, false, "[4]"},
		{"long empty", 2 * time.Hour, false, "[0 1 4]"},
	} {
		g := newConsumerGroup("g", &settings{}, cases.image, cases.now.Add(-c.since))
		if c.member {
			g.members["a"] = &consumerMember{}
			g.subscriptions["read"] = &subscription{topics: []string{"read"}}
		}
		cases.expect(t, c.name, g, c.want)
	}
}
