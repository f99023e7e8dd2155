package group

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/base/wait"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// A member goes on with another coordinator without joining again. The former one refuses, and
// cannot write.
func TestGroupMoves(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	one := h.own(t, nil)
	member, generation := joinAlone(t, one, "g")
	commit := func(offset int64) int16 {
		return commitCode(one.OffsetCommit(t.Context(), commitRequest("g", member, generation, 1, offset)))
	}
	expectCode(t, "a commit", commit(42), nil)

	h.register(t, 2)
	moved := h.assign(t)
	owner := moved.GroupShards[coordinator.ShardOf("g")].Owner
	if owner != 2 {
		t.Fatalf("the controller left the shard with broker %d", owner)
	}
	expectCode(t, "a commit at the former owner, which does not know yet", commit(41), kerr.NotCoordinator)

	one.Apply(moved)
	two := h.start(t, 2, nil)
	two.Apply(moved)
	expectCode(t, "a heartbeat at the former owner", heartbeat(t.Context(), one, "g", member, generation),
		kerr.NotCoordinator)
	load(t, two, "g")
	expectCode(t, "a heartbeat at the new owner", heartbeat(t.Context(), two, "g", member, generation), nil)
	a := two.SyncGroup(t.Context(), syncRequest("g", member, generation))
	if string(a.MemberAssignment) != "all" {
		t.Errorf("assignment %q, %v", a.MemberAssignment, kerr.ErrorForCode(a.ErrorCode))
	}
	got := fetched(t, two, "g")
	if got[1] != 42 || len(got) != 1 {
		t.Errorf("offsets %v", got)
	}
}

// A join that waits for others is answered when its shard goes to another broker.
func TestWaitingJoinIsAnsweredWhenTheShardIsLost(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, func(cfg *Config) { cfg.InitialRebalanceDelay = time.Hour })
	answer := make(chan int16)
	go func() {
		r := joinRequest("g", "")
		r.Version = 3
		answer <- c.JoinGroup(t.Context(), r, "client", "").ErrorCode
	}()
	eventually(t, "the join to wait", func() bool { return countGroups(t, c, "g") == 1 })

	moved := *h.image.Load()
	moved.GroupShards = slices.Clone(moved.GroupShards)
	shard := coordinator.ShardOf("g")
	moved.GroupShards[shard] = metadata.Shard{Owner: 9, Epoch: moved.GroupShards[shard].Epoch + 1}
	c.Apply(&moved)
	expectCode(t, "the join", <-answer, kerr.NotCoordinator)
}

// While Postgres is away members keep their sessions, commits and joins are refused after their
// time, and afterwards everything goes on without a rebalance.
func TestPostgresAway(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	server := testpg.Server(t)
	h := newHouse(t, server.URL())
	c := h.own(t, func(cfg *Config) { cfg.CommitTimeout = 500 * time.Millisecond })
	ctx := t.Context()
	member, generation := joinAlone(t, c, "g")
	short := joinRequest("short", "")
	short.Version = 3
	short.SessionTimeoutMillis = 1500
	expectCode(t, "a join with a short session", c.JoinGroup(ctx, short, "client", "").ErrorCode, nil)

	server.Stop()
	commit := commitRequest("g", member, generation, 0, 7)
	expectCode(t, "a commit", commitCode(c.OffsetCommit(ctx, commit)), kerr.CoordinatorLoadInProgress)
	expectCode(t, "a join", c.JoinGroup(ctx, joinRequest("g", ""), "other", "").ErrorCode, kerr.CoordinatorNotAvailable)
	expectCode(t, "a leave", leaveGroup(ctx, c, "g", member), kerr.CoordinatorNotAvailable)
	expectCode(t, "a fetch", c.OffsetFetch(ctx, fetchRequest("g")).Groups[0].ErrorCode, kerr.CoordinatorLoadInProgress)

	// The member of group "short" never speaks again. For longer than its session it is not
	// removed.
	until := time.Now().Add(2500 * time.Millisecond)
	for ; time.Now().Before(until); wait.Sleep(c.ctx, 50*time.Millisecond) {
		code := heartbeat(ctx, c, "g", member, generation)
		if code != 0 {
			t.Fatalf("heartbeat: %v", kerr.ErrorForCode(code))
		}
		if countMembers(t, c, "short") != 1 {
			t.Fatal("a session ended while Postgres was away")
		}
	}

	server.Start()
	eventually(t, "a commit to succeed", func() bool {
		return commitCode(c.OffsetCommit(ctx, commitRequest("g", member, generation, 0, 8))) == 0
	})
	got := fetched(t, c, "g")
	if got[0] != 8 {
		t.Errorf("offsets %v", got)
	}
	expectCode(t, "a heartbeat afterwards", heartbeat(ctx, c, "g", member, generation), nil)
	eventually(t, "the session to end at last", func() bool { return countMembers(t, c, "short") == 0 })
}

// A member that leaves and closes its connection at once has left.
func TestLeaveOfAClientThatHasGone(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	var members []string
	for range 20 {
		members = append(members, c.JoinGroup(t.Context(), joinRequest("g", ""), "client", "").MemberID)
	}

	gone, cancel := context.WithCancel(t.Context())
	cancel()
	for _, member := range members {
		leaveGroup(gone, c, "g", member)
	}
	eventually(t, "the group to be forgotten", func() bool { return countGroups(t, c, "g") == 0 })
}

// Since v5 a sync must tell the protocol, and that is looked at first.
func TestSyncTellsTheProtocol(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	member, generation := joinAlone(t, c, "g")
	r := syncRequest("g", member, generation)
	r.Version = 5
	r.ProtocolType = new("consumer")
	expectCode(t, "without protocol", c.SyncGroup(t.Context(), r).ErrorCode, kerr.InconsistentGroupProtocol)
	r.Protocol = new("range")
	expectCode(t, "with it", c.SyncGroup(t.Context(), r).ErrorCode, nil)
}

// A deleted group is gone with its offsets. A group with members is not deleted.
func TestDeleteGroups(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	joinAlone(t, c, "busy")
	expectCode(t, "a simple commit", commitSimple(t, c, "simple", 0, 5), nil)

	deleted := c.DeleteGroups(t.Context(), &kmsg.DeleteGroupsRequest{Version: 2,
		Groups: []string{"busy", "absent", "simple"}}).Groups
	for i, want := range []*kerr.Error{kerr.NonEmptyGroup, kerr.GroupIDNotFound, nil} {
		expectCode(t, deleted[i].Group, deleted[i].ErrorCode, want)
	}
	got := fetched(t, c, "simple")
	if len(got) != 0 {
		t.Errorf("offsets of a deleted group: %v", got)
	}
	groups := c.ListGroups(t.Context(), kmsg.NewPtrListGroupsRequest()).Groups
	if len(groups) != 1 || groups[0].Group != "busy" || groups[0].GroupState != "Stable" {
		t.Errorf("left: %+v", groups)
	}
}
