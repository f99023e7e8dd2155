package group

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// faultyStore is the real store behind faults.
type faultyStore struct {
	completeStore
	beforeSave func() error       // an error is the answer instead of the store's; may be nil
	afterFetch func(group string) // may be nil
	refused    string             // a group whose commits fail
	panics     string             // a group whose commits are a fault of the store
}

var errAway = &postgres.UnavailableError{Kafka: kerr.CoordinatorNotAvailable, Cause: context.DeadlineExceeded}

func (s *faultyStore) CommitOffsets(ctx context.Context, shards []metadata.ShardCommits) ([]error,
	map[metadata.TopicID]bool, error) {
	for _, shard := range shards {
		for _, o := range shard.Commits {
			switch o.GroupID {
			case s.refused:
				return nil, nil, errors.New("refused")
			case s.panics:
				panic("a fault")
			}
		}
	}
	return s.completeStore.CommitOffsets(ctx, shards)
}

func (s *faultyStore) SaveGroup(ctx context.Context, epoch int32, g metadata.GroupState) error {
	if s.beforeSave != nil {
		err := s.beforeSave()
		if err != nil {
			return err
		}
	}
	return s.completeStore.SaveGroup(ctx, epoch, g)
}

func (s *faultyStore) FetchOffsets(ctx context.Context, group string, tps []metadata.TopicPartition) ([]metadata.Offset,
	error) {
	offsets, err := s.completeStore.FetchOffsets(ctx, group, tps)
	if s.afterFetch != nil {
		s.afterFetch(group)
	}
	return offsets, err
}

// A fault in the store ends neither the broker nor the commits of other shards. The shard that it
// concerns is loaded again.
func TestPanicOfACommit(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, func(cfg *Config) { cfg.Store = &faultyStore{completeStore: h.store, panics: "bad"} })
	bad := c.OffsetCommit(t.Context(), commitRequest("bad", "", -1, 0, 1))
	other := c.OffsetCommit(t.Context(), commitRequest("g", "", -1, 0, 1))
	expectCode(t, "the commit with the fault", commitCode(bad), kerr.CoordinatorNotAvailable)
	expectCode(t, "the other commit", commitCode(other), nil)
	load(t, c, "bad")
	expectCode(t, "a later commit", commitSimple(t, c, "g", 0, 2), nil)
}

// After a write that failed, a consumer group goes on with the next thing that happens to it,
// whatever that is.
func TestGroupGoesOnAfterAFailedWrite(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	for name, happen := range map[string]func(c *Coordinator){
		"commit": func(c *Coordinator) {
			r := commitRequest("g", "a", 2, 0, 1)
			r.Version = 9
			c.OffsetCommit(t.Context(), r)()
		},
		"topics": func(c *Coordinator) {
			image := *h.image.Load()
			image.Topics = map[metadata.TopicID]*metadata.Topic{}
			c.Apply(&image)
			countGroups(t, c, "g")
		},
	} {
		t.Run(name, func(t *testing.T) {
			var fail atomic.Bool
			c := h.own(t, func(cfg *Config) {
				cfg.Store = &faultyStore{completeStore: h.store, beforeSave: func() error {
					if fail.Load() {
						return errAway
					}
					return nil
				}}
			})
			send := func(member string, epoch int32) int16 {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				return c.ConsumerGroupHeartbeat(beatRequest("g", member, epoch), "", "", nil)(ctx).ErrorCode
			}
			expectCode(t, "a join", send("a", joining), nil)
			fail.Store(true)
			expectCode(t, "a join that cannot be written", send("b", joining), kerr.CoordinatorNotAvailable)

			fail.Store(false)
			eventually(t, "the store to be known to be back", func() bool { return !c.shell.Clock().Outage() })
			happen(c)
			expectCode(t, "the next join", send("b", joining), nil)
			send("a", leaving)
			send("b", leaving)
		})
	}
}

// The last member leaves, and Postgres does not hear of it. It is told again: the next coordinator
// finds nobody.
func TestMembersThatHaveLeftDoNotComeBack(t *testing.T) {
	t.Parallel()
	h := newHouse(t, testpg.URL(t))
	var fail atomic.Bool
	c := h.own(t, func(cfg *Config) {
		cfg.Store = &faultyStore{completeStore: h.store, beforeSave: func() error {
			if fail.CompareAndSwap(true, false) {
				return errAway
			}
			return nil
		}}
	})
	// saved returns how many members the next coordinator would find.
	saved := func(group string) int {
		shard := coordinator.ShardOf(group)
		states, err := h.store.LoadShard(t.Context(), shard, h.image.Load().GroupShards[shard].Epoch)
		i := slices.IndexFunc(states, func(g metadata.GroupState) bool { return g.GroupID == group })
		if err != nil || i < 0 {
			t.Fatal(group, i, err)
		}
		if states[i].Consumer != nil {
			return len(states[i].Consumer.Members)
		}
		return len(states[i].Members)
	}

	member, _ := joinAlone(t, c, "classic")
	beat := func(epoch int32) int16 {
		return c.ConsumerGroupHeartbeat(beatRequest("consumer", "a", epoch), "", "", nil)(t.Context()).ErrorCode
	}
	expectCode(t, "a join", beat(joining), nil)
	for group, leave := range map[string]func(){
		"classic":  func() { leaveGroup(t.Context(), c, "classic", member) },
		"consumer": func() { beat(leaving) },
	} {
		eventually(t, "the store to be known to be there", func() bool { return !c.shell.Clock().Outage() })
		fail.Store(true)
		leave()
		eventually(t, "the write to fail", func() bool { return !fail.Load() })
		eventually(t, group+" to be saved without members", func() bool { return saved(group) == 0 })
	}
}

// An empty group is looked at to be forgotten. Meanwhile its shard goes and comes back, and
// somebody commits: that stays.
func TestExpiryWhileTheShardMoves(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	h.save(t, metadata.GroupState{GroupID: "g", StateSince: time.Now().Add(-2 * time.Hour)})
	var c *Coordinator
	var once sync.Once
	store := &faultyStore{completeStore: h.store, afterFetch: func(group string) {
		if group != "g" {
			return
		}
		once.Do(func() {
			expectCode(t, "a commit", commitSimple(t, c, "g", 0, 7), nil)
			h.lapse(t, 1)
			h.register(t, 1)
			c.Apply(h.assign(t))
			load(t, c, "g")
		})
	}}
	c = h.own(t, func(cfg *Config) {
		cfg.Store = store
		cfg.OffsetsRetention = time.Hour
	})

	c.expireShard(coordinator.ShardOf("g"))
	got := fetched(t, c, "g")
	if got[0] != 7 {
		t.Errorf("an acknowledged commit is gone: %v", got)
	}
}

// Each group of a DeleteGroups request gets its answer, once, whatever happens to the others.
func TestDeleteManyGroups(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	image := *h.image.Load()
	image.GroupShards = slices.Clone(image.GroupShards)
	elsewhere := coordinator.ShardOf("elsewhere")
	image.GroupShards[elsewhere].Owner = 9
	image.GroupShards[elsewhere].Epoch++
	c.Apply(&image)

	joinAlone(t, c, "busy")
	groups := []string{"busy", "elsewhere", "absent"}
	want := map[string]*kerr.Error{"busy": kerr.NonEmptyGroup, "elsewhere": kerr.NotCoordinator,
		"absent": kerr.GroupIDNotFound}
	for i := range 40 {
		id := "simple" + strings.Repeat("x", i)
		if coordinator.ShardOf(id) != elsewhere {
			expectCode(t, "a commit", commitSimple(t, c, id, 0, 5), nil)
			groups = append(groups, id)
		}
	}

	deleted := c.DeleteGroups(t.Context(), &kmsg.DeleteGroupsRequest{Version: 2, Groups: append(groups, "busy")}).Groups
	if len(deleted) != len(groups) {
		t.Fatalf("%d answers for %d groups", len(deleted), len(groups))
	}
	for i, a := range deleted {
		if a.Group != groups[i] {
			t.Errorf("answer %d is about %s instead of %s", i, a.Group, groups[i])
		}
		expectCode(t, a.Group, a.ErrorCode, want[a.Group])
	}
}
