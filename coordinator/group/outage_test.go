package group

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/wait"
	"varve/metadata"
)

// commitTimeout is the default of offsets.commit.timeout.ms.
const commitTimeout = 5 * time.Second

// A storeFault is how calls to an outageStore go.
type storeFault struct {
	delay      time.Duration
	fails      bool // after the delay
	writesOnly bool
}

var outages = map[string]storeFault{
	"stopped":         {fails: true},
	"frozen":          {fails: true, delay: 6 * time.Second},
	"read-only":       {fails: true, writesOnly: true},
	"standby missing": {fails: true, writesOnly: true, delay: 6 * time.Second},
}

// outageStore is a Store for synctest. It keeps only the last offset.
type outageStore struct {
	completeStore
	fault  atomic.Pointer[storeFault]
	offset atomic.Int64
}

func (s *outageStore) call(ctx context.Context, write bool) error {
	f := s.fault.Load()
	if f != nil && (write || !f.writesOnly) && (!wait.Sleep(ctx, f.delay) || f.fails) {
		return errAway
	}
	return nil
}

func (*outageStore) LoadShard(context.Context, int32, int32) ([]metadata.GroupState, error) {
	return nil, nil
}

func (s *outageStore) SaveGroup(ctx context.Context, _ int32, _ metadata.GroupState) error {
	return s.call(ctx, true)
}

func (s *outageStore) DeleteOffsets(ctx context.Context, _, _ int32, _ string, _ []metadata.Offset) error {
	return s.call(ctx, true)
}

func (s *outageStore) CommitTransactionOffsets(ctx context.Context, _, _ int32, _ metadata.Producer,
	_ []metadata.OffsetCommit) error {
	return s.call(ctx, true)
}

func (s *outageStore) FetchOffsets(ctx context.Context, _ string, _ []metadata.TopicPartition) ([]metadata.Offset,
	error) {
	return nil, s.call(ctx, false)
}

func (s *outageStore) CommitOffsets(ctx context.Context, shards []metadata.ShardCommits) ([]error,
	map[metadata.TopicID]bool, error) {
	if err := s.call(ctx, true); err != nil {
		return nil, nil, err
	}
	for _, c := range shards[0].Commits {
		s.offset.Store(c.Offset.Offset)
	}
	return make([]error, len(shards)), nil, nil
}

// outageRig is a coordinator with default settings on simulated time, and the member of group "g".
type outageRig struct {
	outageStore
	t          *testing.T
	c          *Coordinator
	member     string
	generation int32
}

func runOutage(t *testing.T, name string, session time.Duration, test func(*testing.T, *outageRig)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			topic := &metadata.Topic{ID: metadata.TopicID{1}, Name: "t", Partitions: make([]*metadata.Partition, 2)}
			image := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{topic.ID: topic},
				ByName: map[string]*metadata.Topic{"t": topic}}
			for range metadata.GroupShards {
				image.GroupShards = append(image.GroupShards, metadata.Shard{Owner: 1})
			}
			r := &outageRig{t: t}
			r.c = New(Config{Self: 1, Store: &r.outageStore, Image: func() *metadata.Image { return image }})
			defer r.c.Close()
			r.c.Apply(image)
			synctest.Wait()

			join := joinRequest("g", "")
			join.Version, join.SessionTimeoutMillis = 3, int32(session.Milliseconds())
			joined := r.c.JoinGroup(t.Context(), join, "", "")
			r.member, r.generation = joined.MemberID, joined.Generation
			expectCode(t, "sync", r.c.SyncGroup(t.Context(), syncRequest("g", r.member, r.generation)).ErrorCode, nil)
			test(t, r)
		})
	})
}

func (r *outageRig) commit(offset int64) func() *kmsg.OffsetCommitResponse {
	return r.c.OffsetCommit(r.t.Context(), commitRequest("g", r.member, r.generation, 0, offset))
}

// JoinOffsets implements Transactions.
func (*outageRig) JoinOffsets(context.Context, string, metadata.Producer, string, bool) error {
	return nil
}

func (r *outageRig) commitInTransaction() int16 {
	req := &kmsg.TxnOffsetCommitRequest{Group: "g", Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: "t", Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}}}
	return r.c.TxnOffsetCommit(r.t.Context(), req, r).Topics[0].Partitions[0].ErrorCode
}

func (r *outageRig) fetch() int16 {
	return r.c.OffsetFetch(r.t.Context(), fetchRequest("g")).Groups[0].ErrorCode
}

// pass lets seconds go by, with a heartbeat after each.
func (r *outageRig) pass(seconds int) {
	r.t.Helper()
	for range seconds {
		wait.Sleep(r.t.Context(), time.Second)
		expectCode(r.t, "a heartbeat", heartbeat(r.t.Context(), r.c, "g", r.member, r.generation), nil)
	}
}

// refused expects the error that keeps the connection, no later than deadline.
func (r *outageRig) refused(what string, deadline time.Time, code int16) {
	r.t.Helper()
	expectCode(r.t, what, code, kerr.CoordinatorLoadInProgress)
	if late := time.Since(deadline); late > 0 {
		r.t.Fatalf("%s was refused %v late", what, late)
	}
}

// Requests wait only at the start of an outage. Afterwards the member commits in its old generation.
func TestOutageIsWaitedForOnce(t *testing.T) {
	for name, fault := range outages {
		runOutage(t, name, 10*time.Second, func(t *testing.T, r *outageRig) {
			r.fault.Store(&fault)
			deadline := time.Now().Add(commitTimeout)
			var pipelined []func() *kmsg.OffsetCommitResponse
			for range 4 {
				pipelined = append(pipelined, r.commit(1))
				r.pass(1)
			}
			pipelined = append(pipelined, r.c.OffsetCommit(t.Context(), commitRequest("other", "", -1, 0, 1)))
			for _, response := range pipelined {
				r.refused("a pipelined commit", deadline, commitCode(response))
			}

			for range 60 {
				r.pass(1)
				expectCode(t, "a join", r.c.JoinGroup(t.Context(), joinRequest("g", ""), "", "").ErrorCode,
					kerr.CoordinatorNotAvailable)
				r.refused("a commit", time.Now(), commitCode(r.commit(2)))
				r.refused("a transactional commit", time.Now(), r.commitInTransaction())
				r.refused("a fetch", time.Now(), r.fetch())
			}

			r.fault.Store(nil)
			r.pass(7) // the probe under way fails first
			expectCode(t, "a commit afterwards", commitCode(r.commit(3)), nil)
			r.pass(30)
			if got := r.offset.Load(); got != 3 {
				t.Errorf("offset %d has replaced 3", got)
			}
		})
	}
}

func TestOutageBeginsWithAFetch(t *testing.T) {
	runOutage(t, "frozen", 10*time.Second, func(_ *testing.T, r *outageRig) {
		r.fault.Store(new(outages["frozen"]))
		r.refused("a fetch", time.Now().Add(commitTimeout), r.fetch())
	})
}

// The commits of a member with the shortest session give way to its heartbeats sooner.
func TestOutageWithAShortSession(t *testing.T) {
	for name, fault := range outages {
		runOutage(t, name, 6*time.Second, func(t *testing.T, r *outageRig) {
			r.fault.Store(&fault)
			deadline := time.Now().Add(minCommitWait)
			for range 3 {
				r.refused("a commit", deadline, commitCode(r.commit(1)))
			}
		})
	}
}

func TestNoOutageNoErrors(t *testing.T) {
	runOutage(t, "restarts", 10*time.Second, func(t *testing.T, r *outageRig) {
		for range 3 {
			r.fault.Store(new(outages["stopped"]))
			response := r.commit(1)
			r.pass(4)
			r.fault.Store(nil)
			expectCode(t, "a commit", commitCode(response), nil)
		}
	})
	runOutage(t, "slow", 10*time.Second, func(t *testing.T, r *outageRig) {
		r.fault.Store(&storeFault{delay: 3 * time.Second})
		previous := r.commit(1)
		for i := range 10 { // two shards take turns, so that some write is always under way
			r.pass(2)
			next := r.c.OffsetCommit(t.Context(), commitRequest([]string{"a", "b"}[i%2], "", -1, 0, 1))
			expectCode(t, "a commit", commitCode(previous), nil)
			previous = next
		}
	})
}

// After any error a client repeats all fields in its heartbeats. That alone needs no write.
func TestOutageAcceptsFullHeartbeats(t *testing.T) {
	runOutage(t, "consumer", 10*time.Second, func(t *testing.T, r *outageRig) {
		expectBeat(t, "a join", beat(t, r.c, "new", "a", joining), "[0 1]", 2)
		r.fault.Store(new(outages["stopped"]))
		r.fetch()
		full := func(topic string, owned ...int32) int16 {
			req := beatRequest("new", "a", joining)
			req.MemberEpoch, req.SubscribedTopicNames = 2, []string{topic}
			req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: metadata.TopicID{1}, Partitions: owned}}
			return r.c.ConsumerGroupHeartbeat(req, "", "", nil)(t.Context()).ErrorCode
		}
		expectCode(t, "nothing new", full("t", 0, 1), nil)
		expectCode(t, "a missed assignment", full("t", 0), kerr.CoordinatorNotAvailable)
		expectCode(t, "another topic", full("u", 0, 1), kerr.CoordinatorNotAvailable)
	})
	t.Run("share", func(t *testing.T) {
		r := newShareRig(t)
		r.expect(r.send("a", joining, "t"), "epoch 2 with 2")
		r.at.Outage = true
		r.expect(r.send("a", 2, "t"), "epoch 2 with 2")
		r.expect(r.send("a", 2, "u"), "COORDINATOR_NOT_AVAILABLE")
	})
}
