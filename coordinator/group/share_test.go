package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/test/testenv"
	"varve/metadata"
)

// A shareRig steps a share group, and plays Postgres.
type shareRig struct {
	t      *testing.T
	g      *shareGroup
	at     coordinator.Moment
	writes []saveEffect
	stored metadata.GroupState
	rows   map[metadata.TopicPartition]bool
}

func newShareRig(t *testing.T) *shareRig {
	r := &shareRig{t: t, rows: map[metadata.TopicPartition]bool{}, at: coordinator.Moment{Now: time.Unix(1e9, 0),
		Image: &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{}, ByName: map[string]*metadata.Topic{}}}}
	r.g = newShareGroup("g", &settings{broker: Config{}.withDefaults().Broker}, r.at.Now)
	r.setTopic("t", 2)
	return r
}

// setTopic creates or grows a topic. 0 partitions delete it.
func (r *shareRig) setTopic(name string, partitions int) {
	im := r.at.Image
	t := im.ByName[name]
	if t == nil {
		t = &metadata.Topic{ID: uuid.New(), Name: name}
		im.ByName[name], im.Topics[t.ID] = t, t
	}
	t.Partitions = make([]*metadata.Partition, max(partitions, len(t.Partitions)))
	if partitions == 0 {
		delete(im.ByName, name)
		delete(im.Topics, t.ID)
	}
	r.step(topicsEvent{})
}

// step fails the test if a member hears of an epoch or a partition that Postgres lacks.
func (r *shareRig) step(e event) {
	for _, todo := range r.g.Step(e, r.at) {
		switch todo := todo.(type) {
		case saveEffect:
			r.writes = append(r.writes, todo)
		case answered[beaten]:
			for tp := range todo.value.assignment {
				if todo.err == nil && !r.rows[tp] && r.at.Image.Topics[tp.TopicID] != nil {
					r.t.Fatalf("%v is assigned without state", tp)
				}
			}
			if todo.err == nil && todo.value.epoch > r.stored.Generation {
				r.t.Fatalf("epoch %d is not stored", todo.value.epoch)
			}
			todo.giveUnless(todo.err)
		}
	}
}

// write ends the oldest write. One that fails has stored the group, but no rows.
func (r *shareRig) write(err *kerr.Error) {
	if len(r.writes) == 0 {
		return
	}
	w := r.writes[0]
	r.writes, r.stored = r.writes[1:], w.state
	for _, tp := range w.initialize {
		r.rows[tp] = r.rows[tp] || err == nil
	}
	r.step(savedEvent{id: w.id, err: err})
}

func (r *shareRig) send(member string, epoch int32, topics ...string) *coordinator.Reply[beaten] {
	reply := coordinator.NewReply[beaten]()
	r.step(shareBeatEvent{reply: reply, memberID: member, epoch: epoch, topics: topics})
	return reply
}

// expect ends all writes, and compares a response: an error, or the epoch and number of partitions.
func (r *shareRig) expect(reply *coordinator.Reply[beaten], want string) {
	r.t.Helper()
	for len(r.writes) > 0 {
		r.write(nil)
	}
	a, err, _ := reply.Poll()
	got := fmt.Sprint("epoch ", a.epoch)
	switch {
	case err != nil:
		got = err.Message
	case a.err != nil:
		got = a.err.Message
	case a.assignment != nil:
		got += fmt.Sprint(" with ", len(a.assignment))
	}
	if got != want {
		r.t.Fatalf("%s, want %s", got, want)
	}
}

func (r *shareRig) pass(d time.Duration) {
	r.at.Now = r.at.Now.Add(d)
	if due := r.g.Deadline(); !due.IsZero() && !due.After(r.at.Now) {
		r.step(tickEvent{})
	}
}

// TestShareHeartbeats follows two members through epochs, changes of topics, an outage and a timeout.
func TestShareHeartbeats(t *testing.T) {
	t.Parallel()
	r := newShareRig(t)
	r.expect(r.send("a", joining, "t"), "epoch 2 with 2")
	r.expect(r.send("b", joining, "t"), "epoch 2 with 0") // within the assignment interval
	r.pass(time.Second)
	r.expect(r.send("b", 2), "epoch 3 with 1")
	r.expect(r.send("a", 2), "epoch 3 with 1")
	r.expect(r.send("a", 2), "epoch 3 with 1") // the response was lost
	r.expect(r.send("a", 3), "epoch 3")
	r.expect(r.send("a", 1), "FENCED_MEMBER_EPOCH")
	r.expect(r.send("a", 4), "FENCED_MEMBER_EPOCH")
	r.expect(r.send("c", 3), "UNKNOWN_MEMBER_ID")

	for i, partitions := range []int{6, 0, 4} { // grown, deleted, created again
		r.pass(time.Second)
		r.setTopic("t", partitions)
		r.expect(r.send("a", int32(3+i)), fmt.Sprintf("epoch %d with %d", 4+i, partitions/2))
	}

	r.at.Outage = true
	r.expect(r.send("a", 6), "epoch 6")
	r.expect(r.send("c", joining, "t"), "COORDINATOR_NOT_AVAILABLE")
	r.at.Outage = false

	r.pass(43 * time.Second) // b's session ends
	r.expect(r.send("a", 6), "epoch 7 with 4")
	r.expect(r.send("a", 7, "other"), "epoch 7 with 0")
	r.expect(r.send("a", leaving), "epoch -1")
	if r.g.State() != "Empty" || r.g.Disposable() || r.g.mayForget() {
		t.Errorf("the group is %s, or may be dropped", r.g.State())
	}

	for i := range 200 {
		r.send(fmt.Sprint(i), joining, "t")
	}
	r.expect(r.send("a", joining, "t"), "GROUP_MAX_SIZE_REACHED")
}

// TestShareStateBeforeAssignment: the rig's checks hold under failed writes and failovers, and
// every heartbeat gets a response.
func TestShareStateBeforeAssignment(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	r := newShareRig(t)
	r.expect(r.send("0", joining, "t"), "epoch 2 with 2")
	var open []*coordinator.Reply[beaten]
	for range 20_000 {
		id, topic := fmt.Sprint(random.IntN(3)), []string{"t", "u"}[random.IntN(2)]
		switch m, n := r.g.members[id], random.IntN(12); {
		case n == 0:
			r.setTopic(topic, random.IntN(5))
		case n == 1:
			r.pass(time.Duration(random.IntN(20)) * time.Second)
		case n == 2:
			r.write(kerr.CoordinatorNotAvailable)
		case n == 3:
			r.g, r.writes, open = restoreShare(r.stored, r.g.settings, r.at), nil, nil
		case n == 4:
			open = append(open, r.send(id, leaving))
		case n < 8:
			r.write(nil)
		case n == 8 || m == nil:
			open = append(open, r.send(id, joining, topic))
		default:
			open = append(open, r.send(id, m.Epoch))
		}
		open = slices.DeleteFunc(open, func(p *coordinator.Reply[beaten]) bool { _, _, ok := p.Poll(); return ok })
		if len(open) > 0 && len(r.writes) == 0 {
			t.Fatal("a heartbeat waits for no write")
		}
	}
}

// TestSimpleAssignor: as members come and go, all partitions are shared alike, members are balanced,
// and nothing moves without a reason.
func TestSimpleAssignor(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	for partitions := 3; partitions < 20; partitions++ {
		r := newShareRig(t)
		r.setTopic("u", partitions-2)
		var members []*shareMember
		for range 50 {
			members = slices.DeleteFunc(members, func(*shareMember) bool { return random.IntN(4) == 0 })
			for range 1 + random.IntN(7) {
				m := &shareMember{}
				m.Topics = []string{"missing", "t", "u"}
				members = append(members, m)
			}
			assignSimple(members, r.at.Image)
			before := checkShared(t, members, partitions)
			slices.Reverse(members)
			assignSimple(members, r.at.Image)
			if !maps.EqualFunc(before, checkShared(t, members, partitions), maps.Equal) {
				t.Fatal("partitions have moved among the same members")
			}
		}
	}

	r := newShareRig(t)
	r.setTopic("u", 3)
	a, b := &shareMember{}, &shareMember{}
	a.Topics, b.Topics = []string{"t", "u"}, []string{"t"}
	assignSimple([]*shareMember{a, b}, r.at.Image)
	if len(a.Target) != 4 || len(b.Target) != 1 || b.Target[0].TopicID != r.at.Image.ByName["t"].ID {
		t.Errorf("with different subscriptions: %v and %v", a.Target, b.Target)
	}
}

// checkShared checks the balance of targets, and returns the members of each partition.
func checkShared(t *testing.T, all []*shareMember, partitions int) map[metadata.TopicPartition]map[*shareMember]bool {
	t.Helper()
	holders := map[metadata.TopicPartition]map[*shareMember]bool{}
	var sizes []int
	for _, m := range all {
		sizes = append(sizes, len(m.Target))
		for _, tp := range m.Target {
			if holders[tp] == nil {
				holders[tp] = map[*shareMember]bool{}
			}
			holders[tp][m] = true
		}
	}
	if len(holders) != partitions || slices.Min(sizes) == 0 || slices.Max(sizes) > slices.Min(sizes)+1 {
		t.Fatalf("%d of %d partitions are assigned, as %v", len(holders), partitions, sizes)
	}
	for _, members := range holders {
		if len(members) != (len(all)+partitions-1)/partitions {
			t.Fatalf("one of %d partitions has %d of %d members", partitions, len(members), len(all))
		}
	}
	return holders
}
