package metadata

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/kafkaerr"
)

// Place assigns replicas to partitions [from, from+partitions) as Kafka's StripedReplicaPlacer
// does. It puts the live brokers in an order in which racks alternate. In that order, the brokers
// take turns as leaders. No rack gets a second replica of a partition before every rack has one,
// even if that puts a replica on a broker that is not live.
//
// The result has the replicas of each partition, preferred leader first. The same arguments always
// give the same result. The argument start is an index into the list of live brokers: it chooses
// the leader of partition 0. Most callers vary it by topic, so that topics do not all begin on the
// same broker.
//
// Place fails with INVALID_REPLICATION_FACTOR if replicas is not in [1, registered brokers], or if
// no broker is live. It fails with INVALID_PARTITIONS if partitions < 1.
func Place(brokers map[BrokerID]*Broker, from, partitions int, replicas int, start int) ([][]BrokerID, error) {
	if partitions < 1 {
		return nil, kafkaerr.New(kerr.InvalidPartitions, "%d partitions", partitions)
	}
	if replicas < 1 || replicas > len(brokers) {
		return nil, kafkaerr.New(kerr.InvalidReplicationFactor,
			"%d replicas on %d registered brokers", replicas, len(brokers))
	}
	live := stripe(brokers, false)
	if len(live) == 0 {
		return nil, kafkaerr.New(kerr.InvalidReplicationFactor, "no broker is live")
	}

	fenced := stripe(brokers, true)
	out := make([][]BrokerID, 0, partitions)
	for p := from; p < from+partitions; p++ {
		out = append(out, placeOne(live, fenced, replicas, p+start))
	}
	return out, nil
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

// placeOne chooses the replicas of one partition. Its leader is live[n % len(live)]. Place counts n
// up by one for each partition, so the live brokers lead in turns.
func placeOne(live, fenced []*Broker, replicas, n int) []BrokerID {
	leader := n % len(live)
	candidates := []*Broker{live[leader]}

	// The candidates for followers are the other live brokers. Their list begins after the leader,
	// and wraps around. Partitions are placed in rounds, and in each round every live broker gets
	// one partition to lead. With each round, the list is rotated by one more place. Otherwise all
	// partitions of a leader would have the same first follower.
	rest := slices.Concat(live[leader+1:], live[:leader])
	if len(rest) > 0 {
		rounds := n / len(live)
		shift := rounds % len(rest)
		rest = slices.Concat(rest[shift:], rest[:shift])
	}
	candidates = append(candidates, rest...)
	candidates = append(candidates, fenced...)
	return spread(candidates, replicas)
}

// spread chooses the given number of brokers among the candidates, and spreads them over the racks.
// It goes through the candidates several times, in their order: in the first pass a rack may get
// one replica, in the second pass a second one, and so on.
func spread(candidates []*Broker, replicas int) []BrokerID {
	var chosen []BrokerID
	onRack := map[string]int{}
	for pass := 1; len(chosen) < replicas; pass++ {
		for _, b := range candidates {
			if len(chosen) < replicas && !slices.Contains(chosen, b.ID) && onRack[b.Rack] < pass {
				chosen = append(chosen, b.ID)
				onRack[b.Rack]++
			}
		}
	}
	return chosen
}
