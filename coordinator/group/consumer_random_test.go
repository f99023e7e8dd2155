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
	"varve/internal/config"
	"varve/internal/test/testenv"
	"varve/metadata"
)

// TestNoPartitionHasTwoOwners plays random histories of a consumer group: members join, leave, die,
// change their minds, lose answers, are slow to revoke; topics come, grow and go; writes fail, and
// coordinators move to what was written last. At no time may two clients own a partition. When the
// trouble ends, the group settles with every partition owned.
func TestNoPartitionHasTwoOwners(t *testing.T) {
	seed := testenv.Seed(t)
	for i := range testenv.Size[uint64](60, 400) {
		ok := t.Run(fmt.Sprintf("seed=%d", seed+i), func(t *testing.T) { newChaos(t, seed+i).run() })
		if !ok {
			return
		}
	}
}

// A chaos is a group with its clients, and what stands between them.
type chaos struct {
	t        *testing.T
	r        *rand.Rand
	now      time.Time
	settings settings
	group    *consumerGroup
	image    *metadata.Image
	clients  []*chaosClient
	saves    []saveEffect        // under way: one at most
	saved    metadata.GroupState // what Postgres has
	ids      int
	calm     bool // no more trouble
}

// A chaosClient is a consumer. It may be wrong about the group, never about what it owns.
type chaosClient struct {
	id, instance string
	epoch        int32
	told         map[metadata.TopicPartition]int32 // the assignment it was last told of
	owned        map[metadata.TopicPartition]bool
	topics       []string
	regex        string
	assignor     string
	full         bool                       // its next heartbeat says everything
	said         bool                       // what it owns it has said since that last changed
	waits        *coordinator.Reply[beaten] // nil: no heartbeat is under way
	gone         bool
	away         bool // a static member between two lives
}

func newChaos(t *testing.T, seed uint64) *chaos {
	c := &chaos{t: t, r: rand.New(rand.NewPCG(seed, 848)), now: time.Unix(1000, 0),
		settings: settings{consumer: consumerSettings{session: config.GroupTimes{Default: 45 * time.Second},
			maxSize: 100, assignors: []string{"uniform", "range"}}}}
	c.image = &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{}, ByName: map[string]*metadata.Topic{}}
	c.changeTopic("a", 3)
	c.changeTopic("b", 4)
	c.group = newConsumerGroup("g", &c.settings, c.image, c.now)
	return c
}

// changeTopic sets the number of partitions of a topic; 0 deletes it.
func (c *chaos) changeTopic(name string, partitions int) {
	next := &metadata.Image{Topics: maps.Clone(c.image.Topics), ByName: maps.Clone(c.image.ByName)}
	old := next.ByName[name]
	if old != nil {
		delete(next.Topics, old.ID)
		delete(next.ByName, name)
	}
	if partitions > 0 {
		id := uuid.UUID{byte(c.r.Uint32()), byte(c.r.Uint32()), byte(c.r.Uint32())}
		if old != nil {
			id = old.ID
		}
		topic := &metadata.Topic{ID: id, Name: name, Partitions: make([]*metadata.Partition, partitions)}
		next.Topics[id] = topic
		next.ByName[name] = topic
	}
	c.image = next
}

func (c *chaos) run() {
	for range 300 {
		c.makeTrouble()
		c.check()
	}

	c.calm = true
	const longerThanASession = 70
	for range longerThanASession {
		c.now = c.now.Add(time.Second)
		c.step(tickEvent{})
		for _, x := range c.clients {
			c.revoke(x, true)
			c.beat(x)
		}
		for len(c.saves) > 0 {
			c.endSave(nil)
		}
		c.check()
	}
	c.checkSettled()
}

func (c *chaos) makeTrouble() {
	c.now = c.now.Add(time.Duration(c.r.IntN(3000)) * time.Millisecond)
	c.step(tickEvent{})

	switch n := c.r.IntN(100); {
	case n < 6 && len(c.clients) < 8:
		c.join()
	case n < 60:
		c.any(c.beat)
	case n < 75:
		c.any(func(x *chaosClient) { c.revoke(x, c.r.IntN(2) == 0) })
	case n < 92:
		var err *kerr.Error
		if c.r.IntN(8) == 0 {
			err = kerr.CoordinatorNotAvailable
		}
		c.endSave(err)
	case n < 94:
		c.any((*chaosClient).kill)
	case n < 96:
		c.any(c.leave)
	case n < 97:
		c.any(c.subscribe)
	case n < 98:
		c.changeTopic([]string{"a", "b", "c"}[c.r.IntN(3)], c.topicSize())
		c.step(topicsEvent{})
	case n < 99:
		c.any((*chaosClient).loseAnswer)
	default:
		c.move()
	}
}

// topicSize keeps topics from shrinking other than to nothing.
func (c *chaos) topicSize() int {
	if c.r.IntN(3) == 0 {
		return 0
	}
	return 5 + c.r.IntN(2)
}

// move has another coordinator go on from what was written. A write under way may or may not have
// been done.
func (c *chaos) move() {
	if len(c.saves) > 0 && c.r.IntN(2) == 0 {
		c.saved = c.saves[0].state
	}
	c.saves = nil
	if c.saved.Consumer == nil {
		c.group = newConsumerGroup("g", &c.settings, c.image, c.now)
	} else {
		c.group = restoreConsumer(c.saved, &c.settings, c.image, c.now)
	}
	for _, x := range c.clients {
		x.loseAnswer()
	}
}

// any has something happen to one of the clients.
func (c *chaos) any(do func(*chaosClient)) {
	if len(c.clients) > 0 {
		do(c.clients[c.r.IntN(len(c.clients))])
	}
	c.clients = slices.DeleteFunc(c.clients, func(x *chaosClient) bool { return x.gone })
}

func (x *chaosClient) kill() {
	x.gone = true
	x.owned = nil
}

func (x *chaosClient) loseAnswer() {
	x.waits = nil
	x.full = true
}

func (c *chaos) newID() string {
	c.ids++
	return fmt.Sprint("m", c.ids)
}

func (c *chaos) join() {
	x := &chaosClient{id: c.newID(), assignor: []string{"", "uniform", "range"}[c.r.IntN(3)]}
	if c.r.IntN(4) == 0 {
		x.instance = fmt.Sprint("i", c.ids)
	}
	c.subscribe(x)
	c.clients = append(c.clients, x)
}

// subscribe has a client read other topics.
func (c *chaos) subscribe(x *chaosClient) {
	x.full = true
	x.regex = ""
	x.topics = [][]string{{"a"}, {"a", "b"}, {"a", "b", "c"}, {}}[c.r.IntN(4)]
	if len(x.topics) == 0 {
		x.regex = []string{"[a-c]", "a|b", ""}[c.r.IntN(3)]
	}
}

func (c *chaos) beat(x *chaosClient) {
	if x.waits != nil || x.gone {
		return
	}
	if x.away { // it returns as another process
		x.away = false
		x.id = c.newID()
		x.epoch = 0
		x.full = true
	}
	if x.full || x.epoch == 0 || !x.said {
		x.forgetUnadopted()
	}

	x.waits = coordinator.NewReply[beaten]()
	e := beatEvent{reply: x.waits, memberID: x.id, epoch: x.epoch, rebalance: -1}
	if x.instance != "" {
		e.instanceID = &x.instance
	}
	if x.full || x.epoch == 0 {
		e.rebalance = 20 * time.Second
		e.topics = x.topics
		e.regex = &x.regex
		e.owned = inOrder(x.owned)
		if x.assignor != "" {
			e.assignor = &x.assignor
		}
	}
	if !x.said {
		e.owned = inOrder(x.owned)
	}
	x.said = true
	c.step(e)
}

// forgetUnadopted makes the report of what the client owns binding: what it does not own now it
// takes over only when it is told of it anew. (The coordinator may give away at once what a member
// says it does not own.)
func (x *chaosClient) forgetUnadopted() {
	for tp := range x.told {
		if !x.owned[tp] {
			x.full = true
			x.told = maps.Clone(x.told)
			delete(x.told, tp)
		}
	}
}

func (c *chaos) leave(x *chaosClient) {
	if x.epoch <= 0 || x.waits != nil {
		return
	}
	e := beatEvent{memberID: x.id, epoch: leaving, rebalance: -1}
	x.owned = map[metadata.TopicPartition]bool{}
	if x.instance != "" {
		e.instanceID = &x.instance
		e.epoch = leavingAsStatic
		x.away = true
		x.told = nil
	} else {
		x.gone = true
	}
	c.step(e)
}

// revoke gives up what the client was told to, all or some of it. Then it takes over the rest of
// its assignment.
func (c *chaos) revoke(x *chaosClient, all bool) {
	if x.told == nil || x.gone || x.away {
		return
	}
	left := 0 // of what it is to give up
	for _, tp := range inOrder(x.owned) {
		_, keeps := x.told[tp]
		switch {
		case keeps:
		case all || c.r.IntN(2) == 0:
			delete(x.owned, tp)
			x.said = false
		default:
			left++
		}
	}
	if left > 0 {
		return
	}

	for tp := range x.told {
		if !x.owned[tp] {
			x.owned[tp] = true
			x.said = false
		}
	}
}

func (c *chaos) step(e event) {
	busy := !c.calm && c.r.IntN(2) == 0
	for _, e := range c.group.Step(e, coordinator.Moment{Now: c.now, Busy: busy, Image: c.image}) {
		switch e := e.(type) {
		case saveEffect:
			c.saves = append(c.saves, e)
		case answered[beaten]:
			c.hear(e)
		case putOffEffect:
			if c.r.IntN(2) == 0 { // else some other event will do
				defer c.step(calmEvent{})
			}
		}
	}
	if len(c.saves) > 1 {
		c.t.Fatal("two writes at a time")
	}
}

// endSave ends the write under way.
func (c *chaos) endSave(err *kerr.Error) {
	if len(c.saves) == 0 {
		return
	}
	save := c.saves[0]
	c.saves = nil
	if err == nil {
		c.saved = save.state
	}
	c.step(savedEvent{id: save.id, err: err})
}

// hear gives an answer to the client that waits for it, if it still does.
func (c *chaos) hear(a answered[beaten]) {
	i := slices.IndexFunc(c.clients, func(x *chaosClient) bool { return x.waits == a.to })
	if i < 0 {
		return
	}
	x := c.clients[i]
	x.waits = nil
	err := a.err
	if err == nil {
		err = a.value.err
	}

	switch err {
	case nil:
		x.epoch = a.value.epoch
		x.full = false
		if a.value.assignment != nil {
			x.told = a.value.assignment
			if x.owned == nil {
				x.owned = map[metadata.TopicPartition]bool{}
			}
		}
	case kerr.FencedMemberEpoch, kerr.UnknownMemberID, kerr.GroupIDNotFound, kerr.FencedInstanceID:
		x.epoch = 0
		x.owned = map[metadata.TopicPartition]bool{}
		x.told = nil
		x.full = true
	case kerr.CoordinatorNotAvailable, kerr.UnreleasedInstanceID:
		x.full = true
	default:
		c.t.Fatalf("%s at epoch %d: %v", x.id, x.epoch, err)
	}
}

// check holds the invariants: no partition has two owners, and no client owns what the coordinator
// does not know of. A client that the coordinator has removed, for being silent or slow, does not
// count: it will hear of it.
func (c *chaos) check() {
	owner := map[metadata.TopicPartition]string{}
	for _, m := range c.group.members {
		for _, set := range []map[metadata.TopicPartition]int32{m.Assigned, m.Revoking} {
			for tp := range set {
				other, twice := owner[tp]
				if twice {
					c.t.Fatalf("%v belongs to %s and %s", tp, other, m.MemberID)
				}
				owner[tp] = m.MemberID
			}
		}
	}
	if !maps.Equal(owner, c.group.owner) {
		c.t.Fatalf("owners %v, members say %v", c.group.owner, owner)
	}
	for _, x := range c.clients {
		if c.group.members[x.id] == nil {
			continue
		}
		for tp := range x.owned {
			if owner[tp] != x.id {
				c.t.Fatalf("%s owns %v, which the coordinator gave to %q", x.id, tp, owner[tp])
			}
		}
	}

	known := c.group.State()
	is := c.group.findState()
	if known != is {
		c.t.Fatalf("the group is %s, and believes to be %s", is, known)
	}
	wakes := c.group.Deadline()
	first := c.group.firstDeadline()
	if !first.IsZero() && (wakes.IsZero() || wakes.After(first)) {
		c.t.Fatalf("the group has something to do at %v, and wants to be woken at %v", first, wakes)
	}
}

func (c *chaos) checkSettled() {
	if len(c.clients) == 0 {
		return
	}
	free := map[metadata.TopicPartition]bool{}
	for id, partitions := range c.group.subscribedTopics() {
		for p := range partitions {
			free[metadata.TopicPartition{TopicID: id, Partition: p}] = true
		}
	}
	for _, x := range c.clients {
		for tp := range x.owned {
			if !free[tp] {
				c.t.Errorf("%s owns %v", x.id, tp)
			}
			delete(free, tp)
		}
	}
	if len(free) > 0 || c.group.State() != "Stable" {
		c.t.Fatalf("%s, nobody owns %v", c.group.State(), free)
	}
}
