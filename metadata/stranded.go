package metadata

import "slices"

// Stranded reports whether p has no leader, and no replica on an unfenced broker.
func Stranded(p *Partition, brokers map[BrokerID]*Broker) bool {
	return p.Leader == NoBroker &&
		!slices.ContainsFunc(p.Replicas, func(id BrokerID) bool { return brokers[id] != nil && !brokers[id].Fenced })
}

// ElectOutside is the unclean election for a stranded partition: live brokers get empty replicas in
// place of the dead ones, and the first rebuilds the log from the bucket. Among equal brokers, turn
// chooses. The result is p itself if p is not stranded, or no broker is live.
//
// If no broker accepts replicas, a draining or cordoned one gets a single replica. A drain moves it on when it can.
func ElectOutside(p *Partition, brokers map[BrokerID]*Broker, turn int) *Partition {
	live := stripe(brokers, false)
	if !Stranded(p, brokers) || len(live) == 0 {
		return p
	}

	// A reassignment has nothing left to copy from.
	next := keepReplicas(p, minus(p.Replicas, p.Removing))
	for _, id := range next.Replicas {
		if spare := SpareBroker(next, brokers, turn); spare != NoBroker {
			next = ReplaceReplica(next, id, spare)
		}
	}
	if uncleanChoice(next, brokers) < 0 {
		next = ReplaceReplica(next, next.Replicas[0], live[turn%len(live)].ID)
	}

	i := uncleanChoice(next, brokers)
	next = uncleanLeader(next, i, brokers[next.Replicas[i]])
	next.LeaderEpoch, next.PartitionEpoch = p.LeaderEpoch+1, p.PartitionEpoch+1 // one change, one epoch
	return next
}
