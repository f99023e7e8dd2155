package unwritable

import (
	"maps"
	"slices"

	"varve/internal/replication/bucketisr"
	"varve/metadata"
)

// CanWrite reports whether b has the bucket, and a disk for p, as far as it has reported.
func (s Set) CanWrite(p *metadata.Partition, b *metadata.Broker) bool {
	if s.Bucket(b) == NoBucket {
		return false
	}
	if len(s.Dirs(b)) == 0 {
		return true
	}

	if i := slices.Index(p.Replicas, b.ID); i >= 0 && slices.Contains(b.Dirs, p.Dirs[i]) {
		return !s.HasDir(b, p.Dirs[i])
	}
	return slices.ContainsFunc(b.Dirs, func(dir metadata.DirID) bool { return !s.HasDir(b, dir) })
}

// canSucceed reports whether b may lead p next. A leader without the bucket gives way only to a broker that has
// reached it since: otherwise the bucket may be down for all.
func (s Set) canSucceed(p *metadata.Partition, b *metadata.Broker,
	brokers map[metadata.BrokerID]*metadata.Broker) bool {
	if b.Fenced || b.InShutdown || !s.CanWrite(p, b) {
		return false
	}
	return s.Bucket(brokers[p.Leader]) != NoBucket || s.Bucket(b) == HasBucket
}

// CanYieldToBucket is CanYield with the bucket as the other in-sync replica: the leader of p cannot write, and some
// broker can. That broker has to act, because only it can check the bucket.
func (s Set) CanYieldToBucket(p *metadata.Partition, brokers map[metadata.BrokerID]*metadata.Broker) bool {
	if !p.BucketInSync || s.CanWrite(p, brokers[p.Leader]) {
		return false
	}
	for _, b := range brokers {
		if s.canSucceed(p, b, brokers) {
			return true
		}
	}
	return false
}

// HandOver returns p led by a member of its ISR that can write, or p itself if there is none. The former leader stays
// in the ISR: a follower needs no bucket. REQUIRES: CanYieldToBucket.
func (s Set) HandOver(p *metadata.Partition, brokers map[metadata.BrokerID]*metadata.Broker,
	minISR int) *metadata.Partition {
	able := maps.Clone(brokers)
	maps.DeleteFunc(able, func(_ metadata.BrokerID, b *metadata.Broker) bool { return !s.canSucceed(p, b, brokers) })

	next := metadata.Elect(p, able, metadata.KeepLeader, false, minISR)
	if !slices.Contains(p.ISR, next.Leader) {
		return p
	}
	return next
}

// TakeOver is bucketisr.Elect among the brokers that can write. rack is the topic's varve.leader.rack.
func (s Set) TakeOver(p *metadata.Partition, brokers map[metadata.BrokerID]*metadata.Broker, rack string,
	turn int) *metadata.Partition {
	return bucketisr.Elect(p, brokers, bucketisr.Placement{Rack: rack, Turn: turn,
		Excludes: func(b *metadata.Broker) bool { return !s.canSucceed(p, b, brokers) }})
}

// ElectUnclean gives p, which has no leader, to any replica that lives, since that may have more than the bucket. If
// there is none, a broker that can write gets it (metadata.ElectOutside). The result has no leader if that fails, too.
func (s Set) ElectUnclean(p *metadata.Partition, brokers map[metadata.BrokerID]*metadata.Broker,
	minISR, turn int) *metadata.Partition {
	next := metadata.Elect(p, brokers, metadata.KeepLeader, true, minISR)

	able := maps.Clone(brokers)
	maps.DeleteFunc(able, func(id metadata.BrokerID, b *metadata.Broker) bool {
		return !slices.Contains(p.Replicas, id) && !s.CanWrite(p, b)
	})
	return metadata.ElectOutside(next, able, turn)
}
