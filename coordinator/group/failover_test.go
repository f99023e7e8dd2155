package group

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestFailover moves the shards between two coordinators while members join, commit, leave, crash
// and take over static places. Each coordinator learns of a move late, and the members ask the
// wrong one now and then. Checked: a partition has one owner per generation; committed offsets
// never decrease; every acknowledged commit is there. When nobody comes or goes, moves cost nobody
// its place: the generations stay.
func TestFailover(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(t)
	f := newFailover(t, newHouse(t, testpg.URL(t)), seed, nil)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	var work sync.WaitGroup
	for i, group := range failoverGroups {
		for j := range 3 {
			p := &player{f: f, group: group, random: rand.New(rand.NewPCG(seed, uint64(10*i+j+2)))}
			if j == 0 {
				p.instance = new(group + "-static")
			}
			f.players = append(f.players, p)
			work.Go(func() { p.run(ctx) })
		}
	}
	work.Go(func() { f.watch(ctx) })
	for range testenv.Size(6, 15) {
		f.move(ctx)
	}

	f.quiet.Store(true)
	eventually(t, "all members to be in one generation", f.settled)
	before := f.generations()
	acks := f.acks.Load()
	for range testenv.Size(2, 5) {
		f.move(ctx)
	}
	eventually(t, "commits after the last move", func() bool { return f.acks.Load() > acks+20 })
	after := f.generations()
	if fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("moves changed the generations from %v to %v", before, after)
	}

	stop()
	work.Wait()
	f.check(t.Context())
	t.Logf("%d generations, %d acknowledged commits, %d joins", len(f.owners)/3, f.acks.Load(), f.joins.Load())
}

var failoverGroups = []string{"alpha", "beta", "gamma"}

// A failover is two brokers that take turns in owning all shards.
type failover struct {
	t            *testing.T
	house        *house
	random       *rand.Rand // of the mover
	epochs       [2]metadata.BrokerEpoch
	coordinators [2]*Coordinator
	players      []*player
	victim       int         // the broker that is fenced next
	quiet        atomic.Bool // nobody comes or goes any more
	acks, joins  atomic.Int64

	mu     sync.Mutex
	owners map[string]string // members, or static places, by group, generation and partition
	acked  map[string]int64  // the highest acknowledged offset by group and partition
	seen   map[string]int64  // the highest offset read from Postgres, by the same
}

func newFailover(t *testing.T, h *house, seed uint64, change func(*Config)) *failover {
	f := &failover{t: t, house: h, random: rand.New(rand.NewPCG(seed, 1)), owners: map[string]string{},
		acked: map[string]int64{}, seen: map[string]int64{}}
	f.epochs[1] = h.register(t, 2)
	h.lapse(t, 1)
	f.epochs[0] = h.register(t, 1)
	image := h.assign(t)
	for i := range f.coordinators {
		f.coordinators[i] = h.start(t, metadata.BrokerID(i+1), change)
		f.coordinators[i].Apply(image)
	}
	return f
}

// move fences one of the brokers, so that the other gets all shards, and tells both of it, each in
// its time.
func (f *failover) move(ctx context.Context) {
	heir := 1 - f.victim
	f.house.prolong(f.t, metadata.BrokerID(heir+1), f.epochs[heir], time.Hour)
	f.house.assign(f.t)
	f.house.prolong(f.t, metadata.BrokerID(f.victim+1), f.epochs[f.victim], time.Microsecond)
	image := f.house.assign(f.t)
	f.victim = heir
	for _, i := range f.random.Perm(2) {
		rest(ctx, time.Duration(f.random.IntN(300))*time.Millisecond)
		f.coordinators[i].Apply(image)
	}
	rest(ctx, time.Duration(100+f.random.IntN(400))*time.Millisecond)
}

// owner returns the coordinator of a group, by the image.
func (f *failover) owner(group string) *Coordinator {
	owner := f.house.image.Load().GroupShards[coordinator.ShardOf(group)].Owner
	return f.coordinators[max(owner-1, 0)]
}

// watch reads what is committed, over and over.
func (f *failover) watch(ctx context.Context) {
	for ctx.Err() == nil {
		f.check(ctx)
		rest(ctx, 5*time.Millisecond)
	}
}

// check reads what is committed. It may not be less than what was acknowledged or read before.
func (f *failover) check(ctx context.Context) {
	for _, group := range failoverGroups {
		floor := map[string]int64{}
		f.mu.Lock()
		for i := range int32(3) {
			k := key(group, i)
			floor[k] = max(f.acked[k], f.seen[k])
		}
		f.mu.Unlock()

		offsets, err := f.house.store.FetchOffsets(ctx, group, nil)
		if err != nil {
			if ctx.Err() == nil {
				f.t.Error(err)
			}
			return
		}
		now := map[string]int64{}
		for _, o := range offsets {
			now[key(group, o.Partition)] = o.Offset
		}

		f.mu.Lock()
		for k, before := range floor {
			if now[k] < before {
				f.t.Errorf("%s is at %d after %d", k, now[k], before)
			}
			f.seen[k] = max(f.seen[k], now[k])
		}
		f.mu.Unlock()
	}
}

// own notes who owns partitions in a generation: nobody else may.
func (f *failover) own(group string, generation int32, member string, partitions []int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range partitions {
		k := fmt.Sprintf("%s in generation %d", key(group, p), generation)
		other, owned := f.owners[k]
		if owned && other != member {
			f.t.Errorf("%s belongs to %s and %s", k, other, member)
		}
		f.owners[k] = member
	}
}

func (f *failover) acknowledged(group string, partition int32, offset int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.acks.Add(1)
	k := key(group, partition)
	f.acked[k] = max(f.acked[k], offset)
}

// generations returns that of each player.
func (f *failover) generations() map[string]int32 {
	generations := map[string]int32{}
	for i, p := range f.players {
		generations[p.group+strconv.Itoa(i)] = p.generation.Load()
	}
	return generations
}

// settled returns true if the members of each group are in one generation.
func (f *failover) settled() bool {
	byGroup := map[string]int32{}
	for _, p := range f.players {
		generation := p.generation.Load()
		known, ok := byGroup[p.group]
		if generation <= 0 || ok && known != generation {
			return false
		}
		byGroup[p.group] = generation
	}
	return true
}

func key(group string, partition int32) string { return group + "-" + strconv.Itoa(int(partition)) }

// rest waits, unless ctx ends.
func rest(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// isAboutCoordinator returns true if an error says that another broker, or a later time, may help.
func isAboutCoordinator(code int16) bool {
	return slices.Contains([]int16{kerr.NotCoordinator.Code, kerr.CoordinatorLoadInProgress.Code,
		kerr.CoordinatorNotAvailable.Code}, code)
}

// A player is a client of one group, as consumers are: it joins, commits more and more for what it
// owns, and starts anew when it is told to.
type player struct {
	f          *failover
	group      string
	instance   *string
	random     *rand.Rand
	id         string
	generation atomic.Int32 // while it works; else 0
}

func (p *player) run(ctx context.Context) {
	for ctx.Err() == nil {
		p.generation.Store(0)
		generation, partitions, ok := p.enter(ctx)
		if !ok {
			rest(ctx, time.Duration(p.random.IntN(20))*time.Millisecond)
			continue
		}
		p.work(ctx, generation, partitions)
	}
}

// coordinator is mostly the one that the image names.
func (p *player) coordinator() *Coordinator {
	if p.random.IntN(3) > 0 {
		return p.f.owner(p.group)
	}
	return p.f.coordinators[p.random.IntN(2)]
}

// enter joins and syncs.
func (p *player) enter(ctx context.Context) (generation int32, partitions []int32, ok bool) {
	p.f.joins.Add(1)
	r := joinRequest(p.group, p.id)
	r.InstanceID = p.instance
	r.SessionTimeoutMillis = 4000
	r.RebalanceTimeoutMillis = 300
	joined := p.coordinator().JoinGroup(ctx, r, "player", "/h")
	if joined.ErrorCode == 0 || joined.ErrorCode == kerr.MemberIDRequired.Code {
		p.id = joined.MemberID
	}
	if joined.ErrorCode != 0 {
		p.hear(joined.ErrorCode)
		return 0, nil, false
	}

	sync := syncRequest(p.group, p.id, joined.Generation)
	sync.InstanceID = p.instance
	if joined.LeaderID == p.id && !joined.SkipAssignment {
		sync.GroupAssignment = shareAsText(joined.Members)
	}
	synced := p.coordinator().SyncGroup(ctx, sync)
	for ctx.Err() == nil && isAboutCoordinator(synced.ErrorCode) {
		rest(ctx, 5*time.Millisecond)
		synced = p.coordinator().SyncGroup(ctx, sync)
	}
	if synced.ErrorCode != 0 {
		p.hear(synced.ErrorCode)
		return 0, nil, false
	}
	for n := range strings.SplitSeq(string(synced.MemberAssignment), ",") {
		partition, err := strconv.Atoi(n)
		if err == nil {
			partitions = append(partitions, int32(partition))
		}
	}

	// The next process of a static member takes over its place within the generation.
	place := p.id
	if p.instance != nil {
		place = *p.instance
	}
	p.f.own(p.group, joined.Generation, place, partitions)
	return joined.Generation, partitions, true
}

// hear gives up an id that the group does not know.
func (p *player) hear(code int16) {
	if code == kerr.UnknownMemberID.Code || code == kerr.FencedInstanceID.Code {
		p.id = ""
	}
}

// shareAsText is what the leader of a group does: each member gets some of three partitions.
func shareAsText(members []kmsg.JoinGroupResponseMember) []kmsg.SyncGroupRequestGroupAssignment {
	shares := make([][]string, len(members))
	for i := range 3 {
		shares[i%len(shares)] = append(shares[i%len(shares)], strconv.Itoa(i))
	}
	var assignments []kmsg.SyncGroupRequestGroupAssignment
	for i, m := range members {
		assignments = append(assignments, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID,
			MemberAssignment: []byte(strings.Join(shares[i], ","))})
	}
	return assignments
}

// committed reads where to go on.
func (p *player) committed(ctx context.Context) (next [3]int64, ok bool) {
	a := p.coordinator().OffsetFetch(ctx, fetchRequest(p.group)).Groups[0]
	for _, t := range a.Topics {
		for _, partition := range t.Partitions {
			next[partition.Partition] = partition.Offset
		}
	}
	return next, a.ErrorCode == 0
}

// work commits and heartbeats until the generation is over, or the player goes: with or without
// saying so.
func (p *player) work(ctx context.Context, generation int32, partitions []int32) {
	next, ok := p.committed(ctx)
	for !ok && ctx.Err() == nil {
		rest(ctx, 5*time.Millisecond)
		next, ok = p.committed(ctx)
	}

	p.generation.Store(generation)
	for ctx.Err() == nil {
		rest(ctx, time.Duration(p.random.IntN(10))*time.Millisecond)
		if !p.f.quiet.Load() && p.random.IntN(60) == 0 {
			p.depart(ctx)
			return
		}
		var code int16
		if len(partitions) == 0 || p.random.IntN(4) == 0 {
			code = p.heartbeat(ctx, generation)
		} else {
			partition := partitions[p.random.IntN(len(partitions))]
			next[partition]++
			code = p.commit(ctx, generation, partition, next[partition])
		}
		if code != 0 && !isAboutCoordinator(code) {
			p.hear(code)
			return
		}
	}
}

func (p *player) heartbeat(ctx context.Context, generation int32) int16 {
	r := kmsg.NewPtrHeartbeatRequest()
	r.Version = 4
	r.Group = p.group
	r.MemberID = p.id
	r.InstanceID = p.instance
	r.Generation = generation
	return p.coordinator().Heartbeat(ctx, r).ErrorCode
}

func (p *player) commit(ctx context.Context, generation, partition int32, offset int64) int16 {
	r := commitRequest(p.group, p.id, generation, partition, offset)
	r.InstanceID = p.instance
	code := commitCode(p.coordinator().OffsetCommit(ctx, r))
	if code == 0 {
		p.f.acknowledged(p.group, partition, offset)
	}
	return code
}

// depart leaves the group. A static member does not, and others crash now and then.
func (p *player) depart(ctx context.Context) {
	if p.instance == nil && p.random.IntN(3) > 0 {
		leaveGroup(ctx, p.coordinator(), p.group, p.id)
	}
	p.id = ""
}
