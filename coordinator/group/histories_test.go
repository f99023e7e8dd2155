package group

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

var histories = flag.Int("histories", 0, "histories of each kind in TestHistories; 0: by the level of the run")

const (
	historyRecords = 40              // of each of the three partitions
	historyTrouble = 4               // times that a member leaves, is killed or stands still
	historySession = 4 * time.Second // of members
	historyLimit   = 5 * time.Minute // of one history: the machine may be busy
)

// TestHistories plays seeded histories of groups whose members join, leave, are killed and stand
// still for longer than their sessions, while the shards move between two coordinators. Each
// partition is owned by at most one member per generation, no commit goes backwards, and every
// record is consumed at least once. Some groups have members of one protocol, some of both.
//
// -histories=200 is the long form.
func TestHistories(t *testing.T) {
	testenv.CI(t) // it waits for sessions to end
	t.Parallel()
	seed := testenv.Seed(t)
	f := newFailover(t, newHouse(t, testpg.URL(t)), seed,
		func(cfg *Config) { cfg.ConsumerSession.Default = historySession })
	ctx, stop := context.WithCancel(t.Context())
	var mover sync.WaitGroup
	mover.Go(func() {
		for ctx.Err() == nil {
			f.move(ctx)
			rest(ctx, time.Duration(3000+f.random.IntN(5000))*time.Millisecond)
		}
	})

	var work errgroup.Group
	work.SetLimit(60)
	for i := range uint64(cmp.Or(*histories, testenv.Size(3, 20))) {
		for _, kind := range []string{"classic", "consumer", "both"} {
			work.Go(func() error {
				h := &history{f: f, name: fmt.Sprintf("%s-%d", kind, seed+i), kind: kind, owners: map[string]string{}}
				err := h.play(ctx, seed+i)
				if err != nil {
					t.Error(err)
				}
				return nil
			})
		}
	}
	_ = work.Wait() // every failure has been told
	stop()
	mover.Wait()
}

// A history is one group, its members, and what they saw.
type history struct {
	f          *failover
	name, kind string

	mu       sync.Mutex
	err      error
	trouble  int               // how often there was some
	owners   map[string]string // members, or static places, by generation and partition
	consumed [3][historyRecords]bool
	floor    [3]int64 // the highest offset that was acknowledged or read
}

// play has three clients consume everything, each of them in several lives.
func (h *history) play(ctx context.Context, seed uint64) error {
	ctx, stop := context.WithTimeout(ctx, historyLimit)
	defer stop()
	var work sync.WaitGroup
	for i := range 3 {
		work.Go(func() {
			r := rand.New(rand.NewPCG(seed, uint64(i)))
			for ctx.Err() == nil {
				c := &client{h: h, r: r, classic: h.kind == "classic" || h.kind == "both" && r.IntN(2) == 0}
				if i == 0 {
					c.instance = new("static")
				}
				c.live(ctx)
				rest(ctx, time.Duration(r.IntN(300))*time.Millisecond)
			}
		})
	}

	done := false
	for !done && ctx.Err() == nil {
		rest(ctx, 200*time.Millisecond)
		_, done = h.committed(ctx)
	}
	late := ctx.Err() != nil
	if late {
		h.f.t.Log(h.name, h.state())
	}
	stop()
	work.Wait()
	return h.judge(late)
}

// judge returns what was wrong with the history.
func (h *history) judge(late bool) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if late && h.err == nil {
		h.err = fmt.Errorf("not consumed in time: committed %v", h.floor)
	}
	for p := range h.consumed {
		missing := slices.Index(h.consumed[p][:], false)
		if missing >= 0 && h.err == nil {
			h.err = fmt.Errorf("nobody consumed record %d of partition %d", missing, p)
		}
	}
	if h.err != nil {
		return fmt.Errorf("%s: %w", h.name, h.err)
	}
	return nil
}

// state returns what the coordinators know of the group.
func (h *history) state() string {
	text := ""
	for i, c := range h.f.coordinators {
		known, err := readGroup(h.f.t.Context(), c, h.name, func(g *group) string {
			if g == nil {
				return "nothing"
			}
			return fmt.Sprintf("%+v", g.kind)
		})
		text += fmt.Sprintf("coordinator %d: %s, %v; ", i+1, known, err)
	}
	return text
}

// fail notes the first thing that was wrong.
func (h *history) fail(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err == nil {
		h.err = fmt.Errorf(format, args...)
	}
}

// committed reads where to go on, and whether all is consumed. What was acknowledged or read before
// must be there.
func (h *history) committed(ctx context.Context) (next [3]int64, done bool) {
	h.mu.Lock()
	floor := h.floor
	h.mu.Unlock()
	offsets, err := h.f.house.store.FetchOffsets(ctx, h.name, nil)
	if err != nil {
		return next, false
	}
	for _, o := range offsets {
		next[o.Partition] = o.Offset
	}

	done = true
	for p := range next {
		if next[p] < floor[p] {
			h.fail("partition %d is committed to %d after %d", p, next[p], floor[p])
		}
		h.raiseFloor(int32(p), next[p])
		done = done && next[p] == historyRecords
	}
	return next, done
}

// raiseFloor notes that an offset is committed: from now on it is never less.
func (h *history) raiseFloor(partition int32, offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.floor[partition] = max(h.floor[partition], offset)
}

// own notes who owns a partition in a generation: nobody else may.
func (h *history) own(generation, partition int32, member string) {
	k := fmt.Sprintf("partition %d in generation %d", partition, generation)
	h.mu.Lock()
	other, owned := h.owners[k]
	h.owners[k] = member
	h.mu.Unlock()
	if owned && other != member {
		h.fail("%s belongs to %s and %s", k, other, member)
	}
}

// takeTrouble returns true if there is trouble left to make, which there is less of then.
func (h *history) takeTrouble() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.trouble++
	return h.trouble <= historyTrouble
}

// A client is one process of a consumer.
type client struct {
	h          *history
	r          *rand.Rand
	classic    bool
	instance   *string
	id         string
	generation int32
	owned      map[int32]bool
	next       [3]int64 // record to consume, by partition
}

// live consumes until the client leaves or is killed.
func (c *client) live(ctx context.Context) {
	if !c.classic {
		c.id = fmt.Sprintf("%x", c.r.Uint64())
	}
	c.owned = map[int32]bool{}
	for ctx.Err() == nil {
		if c.classic && c.generation == 0 && !c.join(ctx) {
			rest(ctx, time.Duration(10+c.r.IntN(20))*time.Millisecond)
			continue
		}
		rest(ctx, time.Duration(50+c.r.IntN(100))*time.Millisecond)
		c.consume(ctx)
		if c.r.IntN(25) == 0 && c.h.takeTrouble() {
			switch c.r.IntN(3) {
			case 0:
				c.leave(ctx)
				return
			case 1: // killed
				return
			}
			rest(ctx, historySession+time.Duration(c.r.IntN(1000))*time.Millisecond)
		}
		c.beat(ctx)
	}
}

// coordinator is mostly the one that the image names.
func (c *client) coordinator() *Coordinator {
	if c.r.IntN(4) > 0 {
		return c.h.f.owner(c.h.name)
	}
	return c.h.f.coordinators[c.r.IntN(2)]
}

// place names who owns a partition: the next process of a static member takes over its place within
// the generation.
func (c *client) place() string {
	if c.instance != nil {
		return *c.instance
	}
	return c.id
}

func (c *client) consume(ctx context.Context) {
	for p := range c.owned {
		c.h.mu.Lock()
		for range c.r.IntN(6) {
			if c.next[p] < historyRecords {
				c.h.consumed[p][c.next[p]] = true
				c.next[p]++
			}
		}
		c.h.mu.Unlock()
		if c.r.IntN(2) == 0 {
			c.commit(ctx, p)
		}
	}
}

func (c *client) commit(ctx context.Context, p int32) {
	r := commitRequest(c.h.name, c.id, c.generation, p, c.next[p])
	r.Version = 9
	r.InstanceID = c.instance
	if commitCode(c.coordinator().OffsetCommit(ctx, r)) == 0 {
		c.h.raiseFloor(p, c.next[p])
	}
}

// own takes over an assignment: partitions that are new are read from where they are committed.
func (c *client) own(ctx context.Context, partitions []int32) {
	for p := range c.owned {
		if !slices.Contains(partitions, p) {
			c.commit(ctx, p)
			delete(c.owned, p)
		}
	}
	var committed [3]int64
	if len(partitions) > len(c.owned) {
		committed, _ = c.h.committed(ctx)
	}
	for _, p := range partitions {
		c.h.own(c.generation, p, c.place())
		if !c.owned[p] {
			c.owned[p] = true
			c.next[p] = committed[p]
		}
	}
}

func (c *client) leave(ctx context.Context) {
	if c.classic {
		r := kmsg.NewPtrLeaveGroupRequest()
		r.Version = 3
		r.Group = c.h.name
		r.Members = []kmsg.LeaveGroupRequestMember{{MemberID: c.id, InstanceID: c.instance}}
		c.coordinator().LeaveGroup(ctx, r)
		return
	}
	r := beatRequest(c.h.name, c.id, leaving)
	r.InstanceID = c.instance
	if c.instance != nil {
		r.MemberEpoch = leavingAsStatic
	}
	c.coordinator().ConsumerGroupHeartbeat(r, "", "", nil)(ctx)
}

func (c *client) beat(ctx context.Context) {
	if !c.classic {
		c.beatConsumer(ctx)
		return
	}
	r := kmsg.NewPtrHeartbeatRequest()
	r.Version = 4
	r.Group = c.h.name
	r.MemberID = c.id
	r.InstanceID = c.instance
	r.Generation = c.generation
	c.hear(c.coordinator().Heartbeat(ctx, r).ErrorCode)
}

// hear goes on after an error: from the beginning, unless it concerns the coordinator alone.
func (c *client) hear(code int16) {
	if code == 0 || isAboutCoordinator(code) || code == kerr.UnreleasedInstanceID.Code {
		return
	}
	switch code {
	case kerr.UnknownMemberID.Code, kerr.FencedInstanceID.Code:
		if c.classic {
			c.id = ""
		}
	case kerr.RebalanceInProgress.Code, kerr.IllegalGeneration.Code, kerr.FencedMemberEpoch.Code,
		kerr.GroupIDNotFound.Code, kerr.MemberIDRequired.Code, kerr.InconsistentGroupProtocol.Code:
	default:
		c.h.fail("%s heard %v", c.id, kerr.ErrorForCode(code))
	}
	c.generation = 0
	clear(c.owned)
}

func (c *client) beatConsumer(ctx context.Context) {
	r := beatRequest(c.h.name, c.id, c.generation)
	r.InstanceID = c.instance
	r.RebalanceTimeoutMillis = 5000
	r.SubscribedTopicNames = []string{"t"}
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if len(c.owned) > 0 {
		t := kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: c.h.f.house.topic}
		for p := range c.owned {
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	a := c.coordinator().ConsumerGroupHeartbeat(r, "", "", nil)(ctx)
	c.hear(a.ErrorCode)
	if a.ErrorCode != 0 {
		return
	}

	c.generation = a.MemberEpoch
	if a.Assignment != nil {
		var partitions []int32
		for _, t := range a.Assignment.Topics {
			partitions = append(partitions, t.Partitions...)
		}
		c.own(ctx, partitions)
	}
}

// join joins and syncs as consumers of the classic protocol do that give up everything before. It
// returns true if the client is in a generation now.
func (c *client) join(ctx context.Context) bool {
	clear(c.owned)
	said := kmsg.NewConsumerMemberMetadata()
	said.Version = 1
	said.Topics = []string{"t"}
	r := joinRequest(c.h.name, c.id)
	r.InstanceID = c.instance
	r.SessionTimeoutMillis = int32(historySession.Milliseconds())
	r.RebalanceTimeoutMillis = 2000
	r.Protocols[0].Metadata = said.AppendTo(nil)
	joined := c.coordinator().JoinGroup(ctx, r, "client", "/h")
	c.hear(joined.ErrorCode)
	if joined.ErrorCode == 0 || joined.ErrorCode == kerr.MemberIDRequired.Code {
		c.id = joined.MemberID
	}
	if joined.ErrorCode != 0 || ctx.Err() != nil {
		return false
	}

	sync := syncRequest(c.h.name, c.id, joined.Generation)
	sync.InstanceID = c.instance
	if joined.LeaderID == c.id && !joined.SkipAssignment {
		sync.GroupAssignment = share(joined.Members)
	}
	synced := c.coordinator().SyncGroup(ctx, sync)
	for ctx.Err() == nil && isAboutCoordinator(synced.ErrorCode) {
		rest(ctx, 10*time.Millisecond)
		synced = c.coordinator().SyncGroup(ctx, sync)
	}
	if ctx.Err() != nil || synced.ErrorCode != 0 {
		c.hear(synced.ErrorCode)
		return false
	}

	var assignment kmsg.ConsumerMemberAssignment
	err := assignment.ReadFrom(synced.MemberAssignment)
	if err != nil && len(synced.MemberAssignment) > 0 {
		c.h.fail("assignment %x: %v", synced.MemberAssignment, err)
	}
	var partitions []int32
	for _, t := range assignment.Topics {
		partitions = append(partitions, t.Partitions...)
	}
	c.generation = joined.Generation
	c.own(ctx, partitions)
	return true
}

// share is what the leader of a classic group does: each member gets some of three partitions.
func share(members []kmsg.JoinGroupResponseMember) []kmsg.SyncGroupRequestGroupAssignment {
	var assignments []kmsg.SyncGroupRequestGroupAssignment
	for i, m := range members {
		t := kmsg.NewConsumerMemberAssignmentTopic()
		t.Topic = "t"
		for p := i; p < 3; p += len(members) {
			t.Partitions = append(t.Partitions, int32(p))
		}
		assignment := kmsg.NewConsumerMemberAssignment()
		assignment.Topics = append(assignment.Topics, t)
		assignments = append(assignments, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID,
			MemberAssignment: assignment.AppendTo(nil)})
	}
	return assignments
}
