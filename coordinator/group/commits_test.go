package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// countingStore counts the transactions of offset commits.
type countingStore struct {
	completeStore
	commits atomic.Int64
}

func (s *countingStore) CommitOffsets(ctx context.Context, shards []metadata.ShardCommits) ([]error,
	map[metadata.TopicID]bool, error) {
	s.commits.Add(1)
	return s.completeStore.CommitOffsets(ctx, shards)
}

// freezeCommits has the coordinator wait for an hour before it writes offset commits, unless
// somebody waits for them.
func freezeCommits(c *Coordinator) {
	c.commits.mu.Lock()
	defer c.commits.mu.Unlock()
	c.commits.mu.last = time.Now().Add(time.Hour)
}

// A client that commits and then asks for the offsets hears of that commit, answered or not.
func TestFetchAfterCommit(t *testing.T) {
	t.Parallel()
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	for offset := range int64(5) {
		freezeCommits(c)
		committed := c.OffsetCommit(t.Context(), commitRequest("g", "", -1, 0, offset))
		got := fetched(t, c, "g")
		if got[0] != offset {
			t.Errorf("offset %v after the commit of %d", got, offset)
		}
		expectCode(t, "the commit", commitCode(committed), nil)
	}
}

// TestFetchAfterACommitWithoutRoom: too much waits for Postgres already, so the client's second
// commit is refused. Who reads the offsets then still waits for the first one, which is on its way.
func TestFetchAfterACommitWithoutRoom(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	freezeCommits(c)
	first := c.OffsetCommit(t.Context(), commitRequest("g", "", -1, 0, 5))

	tooMuch := commitRequest("g", "", -1, 0, 6)
	p := tooMuch.Topics[0].Partitions[0]
	p.Metadata = new(strings.Repeat("x", 4096))
	tooMuch.Topics[0].Partitions = slices.Repeat([]kmsg.OffsetCommitRequestTopicPartition{p}, 64<<20/4096)
	expectCode(t, "the commit without room", commitCode(c.OffsetCommit(t.Context(), tooMuch)),
		kerr.CoordinatorLoadInProgress)

	if got := fetched(t, c, "g")[0]; got != 5 {
		t.Fatalf("the group has offset %d, want 5", got)
	}
	expectCode(t, "the first commit", commitCode(first), nil)
}

// Commits of many clients share transactions. Each client finds its own, and the last of one
// partition wins.
func TestCommitsAreBatched(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	counted := &countingStore{completeStore: h.store}
	c := h.own(t, func(cfg *Config) { cfg.Store = counted })
	member, generation := joinAlone(t, c, "g")

	const clients, each = 8, 20
	var work sync.WaitGroup
	for i := range clients {
		work.Go(func() {
			for n := range each {
				commit := commitRequest("g", member, generation, int32(i%3), int64(n))
				expectCode(t, "a commit", commitCode(c.OffsetCommit(t.Context(), commit)), nil)
			}
		})
	}
	work.Wait()

	got := fetched(t, c, "g")
	want := map[int32]int64{0: each - 1, 1: each - 1, 2: each - 1}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("offsets %v", got)
	}
	transactions := counted.commits.Load()
	if transactions > clients*each/2 {
		t.Errorf("%d commits in %d transactions", clients*each, transactions)
	}
}

// What Postgres refuses of one shard fails no commit of the others, although they share
// transactions. A group id that Postgres could not index does not get there.
func TestRefusedCommitFailsAlone(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, func(cfg *Config) { cfg.Store = &faultyStore{completeStore: h.store, refused: "bad"} })
	for offset := range int64(5) {
		bad := c.OffsetCommit(t.Context(), commitRequest("bad", "", -1, 0, 1))
		other := c.OffsetCommit(t.Context(), commitRequest("g", "", -1, 0, offset))
		expectCode(t, "the refused commit", commitCode(bad), kerr.UnknownServerError)
		expectCode(t, "the other commit", commitCode(other), nil)
	}
	long := strings.Repeat("x", maxGroupID+1)
	expectCode(t, "a commit of a group with a long id", commitSimple(t, c, long, 0, 1), kerr.InvalidGroupID)
}

// What a group has to save does not wait for the pace of the offset commits before it.
func TestSavesDoNotWaitForThePaceOfCommits(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	join := func(member string) int16 {
		return c.ConsumerGroupHeartbeat(beatRequest("g", member, joining), "", "", nil)(ctx).ErrorCode
	}
	expectCode(t, "a join", join("a"), nil)

	freezeCommits(c)
	commit := commitRequest("g", "a", 2, 0, 7)
	commit.Version = 9
	committed := c.OffsetCommit(ctx, commit)
	expectCode(t, "the next join", join("b"), nil)
	expectCode(t, "the commit before it", commitCode(committed), nil)
}

// What waits while Postgres is away is bounded in bytes, and all of it is answered. Then there is
// room again.
func TestWaitingCommitsAreBounded(t *testing.T) {
	runOutage(t, "stopped", time.Minute, testWaitingCommitsAreBounded)
}

func testWaitingCommitsAreBounded(t *testing.T, r *outageRig) {
	large := commitRequest("large", "", -1, 0, 6)
	p := large.Topics[0].Partitions[0]
	p.Metadata = new(strings.Repeat("x", 4096))
	large.Topics[0].Partitions = slices.Repeat([]kmsg.OffsetCommitRequestTopicPartition{p}, 4000)
	const requests = 8
	for _, when := range []string{"at first", "after all were answered"} {
		r.fault.Store(new(outages["stopped"]))
		var refused atomic.Int64
		var work sync.WaitGroup
		start := time.Now()
		for range requests {
			work.Go(func() {
				code := commitCode(r.c.OffsetCommit(t.Context(), large))
				expectCode(t, "a commit without Postgres", code, kerr.CoordinatorLoadInProgress)
				if time.Since(start) < commitTimeout {
					refused.Add(1)
				}
			})
		}
		work.Wait()
		if n := refused.Load(); n < requests/2 || n == requests {
			t.Errorf("%s %d of %d requests of 16 MB were refused at once", when, n, requests)
		}
		r.fault.Store(nil)
		r.pass(1)
	}
}
