package metadata

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
)

// Place is Placer.Place for brokers whose present replicas do not matter.
func Place(brokers map[BrokerID]*Broker, from, partitions int, replicas int, start int) ([][]BrokerID, error) {
	return NewPlacer(&Image{Brokers: brokers}).Place(from, partitions, replicas, start)
}

// A Placer assigns replicas to new partitions, and remembers what it has placed. It is not safe for
// concurrent use.
type Placer struct {
	brokers []*candidate // the live ones first, in the order of stripe
	live    int
	byID    map[BrokerID]*candidate

	leaderRack string // for the next call of Place; empty: any
}

// A candidate is a broker with what it holds.
type candidate struct {
	*Broker
	rank              int // a broker gets a replica of a partition only if all of lower ranks have one
	leaders, replicas count
}

// distanceTo returns 0 if c is in rack or that is empty, and otherwise 1.
func (c *candidate) distanceTo(rack string) int {
	if rack == "" || c.Rack == rack {
		return 0
	}
	return 1
}

// A count is of the topic being placed, and of the whole cluster.
type count struct{ topic, total int }

func (c *count) add() { c.topic, c.total = c.topic+1, c.total+1 }

func (c *count) compare(other count) int { return cmp.Or(c.topic-other.topic, c.total-other.total) }

// NewPlacer counts the replicas and preferred leaders in im, except those of deleted topics.
func NewPlacer(im *Image) *Placer {
	live := stripe(im.Brokers, false)
	pl := &Placer{live: len(live), byID: map[BrokerID]*candidate{}}
	for i, b := range append(live, stripe(im.Brokers, true)...) {
		c := &candidate{Broker: b}
		if i >= pl.live {
			c.rank = 1
		}
		if !b.AcceptsReplicas() {
			c.rank += 2
		}
		pl.brokers, pl.byID[b.ID] = append(pl.brokers, c), c
	}

	for _, t := range im.Topics {
		if t.IsVisible() {
			pl.tally(t, func(c *count) { c.total++ })
		}
	}
	return pl
}

// tally calls add with the count of each replica and each preferred leader of t.
func (pl *Placer) tally(t *Topic, add func(*count)) {
	for _, p := range t.Partitions {
		for i, id := range p.Replicas {
			if c := pl.byID[id]; c != nil && !slices.Contains(p.Removing, id) {
				add(&c.replicas)
				if i == 0 {
					add(&c.leaders)
				}
			}
		}
	}
}

// Extend says that the next call of Place adds partitions to t, and returns pl. t may have none yet.
func (pl *Placer) Extend(t *Topic) *Placer {
	pl.leaderRack = t.Configs[config.LeaderRack]
	pl.tally(t, func(c *count) { c.topic++ })
	return pl
}

// Place returns the replicas of partitions [from, from+partitions) of a topic, preferred leader
// first. The result is deterministic. In this order, it prefers brokers that:
//
//  1. accept replicas. The others are the last resort of restores and forks;
//  2. are live, as a leader must be;
//  3. are in the topic's varve.leader.rack (see Extend) or, as followers, in the rack with the fewest replicas of the
//     partition;
//  4. have the fewest of the topic, and then of all topics.
//
// Equal brokers take turns, in an order in which racks alternate. start chooses whose turn
// partition 0 is; callers vary it by topic.
//
// Place fails with INVALID_REPLICATION_FACTOR if replicas is not in [1, registered brokers], or if
// no broker is live. It fails with INVALID_PARTITIONS if partitions < 1.
func (pl *Placer) Place(from, partitions, replicas, start int) ([][]BrokerID, error) {
	leaderRack := pl.leaderRack
	pl.leaderRack = ""

	switch {
	case partitions < 1:
		return nil, kafkaerr.New(kerr.InvalidPartitions, "%d partitions", partitions)
	case replicas < 1 || replicas > len(pl.brokers):
		return nil, kafkaerr.New(kerr.InvalidReplicationFactor,
			"%d replicas on %d registered brokers", replicas, len(pl.brokers))
	case pl.live == 0:
		return nil, kafkaerr.New(kerr.InvalidReplicationFactor, "no broker is live")
	}

	// All leaders come first, so that the followers can make up for them.
	leaders := make([]*candidate, partitions)
	for i := range leaders {
		leaders[i] = slices.MinFunc(rotate(pl.brokers[:pl.live], start+from+i), func(a, b *candidate) int {
			return cmp.Or(a.rank-b.rank, a.distanceTo(leaderRack)-b.distanceTo(leaderRack),
				a.leaders.compare(b.leaders), a.replicas.compare(b.replicas))
		})
		leaders[i].leaders.add()
		leaders[i].replicas.add()
	}
	out := make([][]BrokerID, partitions)
	for i, leader := range leaders {
		out[i] = pl.withFollowers(leader, replicas, (start+from+i)/pl.live)
	}
	for _, c := range pl.brokers {
		c.leaders.topic, c.replicas.topic = 0, 0
	}
	return out, nil
}

// withFollowers returns the replicas of one partition. The order of the followers shifts with each
// round of leaders. Otherwise all partitions of a leader would fail over to the same broker.
func (pl *Placer) withFollowers(leader *candidate, replicas, round int) []BrokerID {
	live := rotate(pl.brokers[:pl.live], slices.Index(pl.brokers, leader))
	order := append(rotate(live[1:], round), pl.brokers[pl.live:]...)

	left := slices.Clone(order)
	onRack := map[string]int{leader.Rack: 1}
	var followers []*candidate
	for range replicas - 1 {
		best := slices.MinFunc(left, func(a, b *candidate) int {
			return cmp.Or(a.rank-b.rank, onRack[a.Rack]-onRack[b.Rack], a.replicas.compare(b.replicas))
		})
		best.replicas.add()
		onRack[best.Rack]++
		followers = append(followers, best)
		left = slices.DeleteFunc(left, func(c *candidate) bool { return c == best })
	}

	ids := []BrokerID{leader.ID}
	for _, c := range order {
		if slices.Contains(followers, c) {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// rotate returns a copy of list that begins at index n, and wraps around.
func rotate(list []*candidate, n int) []*candidate {
	n %= max(len(list), 1)
	return slices.Concat(list[n:], list[:n])
}

// stripe lists the live brokers so that neighbours are on different racks: the first broker of each
// rack, then the second broker of each rack, and so on. If fenced is true, it lists the brokers
// that are not live instead.
func stripe(brokers map[BrokerID]*Broker, fenced bool) []*Broker {
	racks := map[string][]*Broker{}
	for _, b := range brokers {
		if (b.Fenced || b.InShutdown) == fenced {
			racks[b.Rack] = append(racks[b.Rack], b)
		}
	}

	// A map has no order, and Place has to be deterministic.
	names := make([]string, 0, len(racks))
	for name, members := range racks {
		slices.SortFunc(members, func(a, b *Broker) int { return cmp.Compare(a.ID, b.ID) })
		names = append(names, name)
	}
	slices.Sort(names)

	var out []*Broker
	for i := 0; ; i++ {
		before := len(out)
		for _, name := range names {
			if i < len(racks[name]) {
				out = append(out, racks[name][i])
			}
		}
		if len(out) == before {
			return out
		}
	}
}
