package metadata

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// AlterISR decides what broker self, as the leader of p, wants the in-sync set to become (Kafka:
// ReplicationControlManager.alterPartition). p is nil if the partition does not exist. brokers must
// hold self, whose broker epoch has been checked. minISR is min.insync.replicas of the topic.
//
// The result is p itself if the set, with the bucket, is the one that is there. There is one exception: if others
// are eligible, and the set is large enough, the same set again ends their eligibility. A leader asks
// for that before it commits anything alone (see enough).
//
// Errors, in the order in which they are looked for: UNKNOWN_TOPIC_OR_PARTITION; NOT_CONTROLLER if
// the leader knows newer epochs than p has; FENCED_LEADER_EPOCH; INVALID_REQUEST if self does not
// lead; INVALID_UPDATE_VERSION; INVALID_REQUEST for a set that cannot be; INELIGIBLE_REPLICA for a
// member that may not be in sync now.
func AlterISR(p *Partition, change ISRChange, self BrokerID, brokers map[BrokerID]*Broker, minISR int) (*Partition,
	error) {
	if p == nil {
		return nil, kafkaerr.New(kerr.UnknownTopicOrPartition, "%s", change.TopicPartition)
	}
	if err := checkISRFence(p, change, self); err != nil {
		return nil, err
	}

	isr, err := checkISR(p, change, self)
	if err != nil {
		return nil, err
	}

	if sameMembers(isr, p.ISR) && (len(p.ELR) == 0 || len(isr) < enough(p, minISR)) {
		return withBucket(p, change.BucketInSync), nil
	}

	for _, m := range change.ISR {
		// A member that is there already may stay while its broker starts, which may never end:
		// nobody else has to wait for it.
		if m.ID != self && slices.Contains(p.ISR, m.ID) {
			continue
		}
		if why := ineligible(p, m, brokers[m.ID]); why != "" {
			return nil, kafkaerr.New(kerr.IneligibleReplica, "broker %d for %s: %s", m.ID, p.TopicPartition, why)
		}
	}

	next := *p
	setISR(&next, isr, minISR)
	next.BucketInSync = change.BucketInSync
	next.PartitionEpoch++
	return &next, nil
}

// withBucket returns p with the bucket in its ISR, or without. The result is p itself if nothing changes.
func withBucket(p *Partition, inSync bool) *Partition {
	if p.BucketInSync == inSync {
		return p
	}

	next := *p
	next.BucketInSync = inSync
	next.PartitionEpoch++
	return &next
}

// checkISRFence returns an error unless self leads p and knows its current state.
func checkISRFence(p *Partition, change ISRChange, self BrokerID) error {
	switch {
	case change.LeaderEpoch > p.LeaderEpoch || change.PartitionEpoch > p.PartitionEpoch:
		return kafkaerr.New(kerr.NotController,
			"%s is at epochs %d and %d, not yet at %d and %d",
			p.TopicPartition, p.LeaderEpoch, p.PartitionEpoch, change.LeaderEpoch, change.PartitionEpoch)
	case change.LeaderEpoch < p.LeaderEpoch:
		return kafkaerr.New(kerr.FencedLeaderEpoch,
			"%s is at leader epoch %d, not %d", p.TopicPartition, p.LeaderEpoch, change.LeaderEpoch)
	case p.Leader != self:
		return kafkaerr.New(kerr.InvalidRequest, "%s is led by broker %d, not %d", p.TopicPartition, p.Leader, self)
	case change.PartitionEpoch < p.PartitionEpoch:
		return kafkaerr.New(kerr.InvalidUpdateVersion,
			"%s is at partition epoch %d, not %d", p.TopicPartition, p.PartitionEpoch, change.PartitionEpoch)
	}
	return nil
}

// checkISR returns the ids of the members that change names, or an error if they cannot be an
// in-sync set of p.
func checkISR(p *Partition, change ISRChange, self BrokerID) ([]BrokerID, error) {
	var isr []BrokerID
	for _, m := range change.ISR {
		if !slices.Contains(p.Replicas, m.ID) || slices.Contains(isr, m.ID) {
			return nil, kafkaerr.New(kerr.InvalidRequest,
				"in-sync set of %s: broker %d has no replica or is named twice", p.TopicPartition, m.ID)
		}
		isr = append(isr, m.ID)
	}

	switch {
	case !slices.Contains(isr, self):
		return nil, kafkaerr.New(kerr.InvalidRequest, "in-sync set %v of %s lacks the leader", isr, p.TopicPartition)
	case p.Recovery == Recovering && len(isr) > 1:
		return nil, kafkaerr.New(kerr.InvalidRequest,
			"%s is being rebuilt, its leader alone is in sync", p.TopicPartition)
	}
	return isr, nil
}

// ineligible returns why member m of p may not be in sync, and "" if it may. b is its broker, nil
// if that is not registered.
func ineligible(p *Partition, m ISRMember, b *Broker) string {
	switch {
	case b == nil:
		return "not registered"
	case b.Fenced:
		return "fenced"
	case b.InShutdown:
		return "shutting down"
	case m.Epoch != -1 && m.Epoch != b.Epoch:
		return fmt.Sprintf("registered with epoch %d, not %d", b.Epoch, m.Epoch)
	case !dirOnline(p.Dirs[slices.Index(p.Replicas, m.ID)], b):
		return "its log directory is offline"
	}
	return ""
}

// setISR makes isr the in-sync set of p, and finds out who is eligible beside it (KIP-966).
func setISR(p *Partition, isr []BrokerID, minISR int) {
	// A set that is large enough commits records from now on, which the other replicas lack.
	if len(isr) >= enough(p, minISR) {
		p.ISR = isr
		p.ELR = nil
		p.LastKnownELR = nil
		return
	}

	// A smaller set commits nothing. So replicas that leave it still have everything.
	var elr []BrokerID
	for _, id := range p.Replicas {
		complete := slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id)
		if complete && !slices.Contains(isr, id) {
			elr = append(elr, id)
		}
	}
	p.ISR = isr
	p.ELR = elr
}

// enough returns the size of the in-sync set of p below which nothing is committed. Replicas that a
// reassignment adds do not count: a topic of one replica goes on with one while it gets more.
//
// Two brokers may know different values of min.insync.replicas for a moment. One of them may have
// kept replicas eligible in the belief that nothing is committed. So a leader commits nothing while
// the ELR has members, however large the in-sync set is.
func enough(p *Partition, minISR int) int { return min(minISR, len(p.Replicas)-len(p.Adding)) }

// Excludes returns true if a replica that could be elected without loss as p was, in sync or
// eligible, cannot as next is. It may lack what is committed from then on, and a database that
// forgets the change takes it for a replica that has everything.
func Excludes(p, next *Partition) bool {
	return len(minus(slices.Concat(p.ISR, p.ELR), slices.Concat(next.ISR, next.ELR))) > 0
}

// WithoutELR returns p with nobody eligible beside the ISR. That is for changes of
// min.insync.replicas: the value with which replicas became eligible no longer holds. The result is
// p itself if nobody is eligible.
func WithoutELR(p *Partition) *Partition {
	if len(p.ELR) == 0 && len(p.LastKnownELR) == 0 {
		return p
	}

	next := *p
	next.ELR = nil
	next.LastKnownELR = nil
	next.PartitionEpoch++
	return &next
}

// WithDir returns p with the replica of broker id in directory dir. The broker must have a replica
// of p. lost is true if the directory where the replica was is gone: so is its log then, and it is
// no longer eligible.
func WithDir(p *Partition, id BrokerID, dir DirID, lost bool) *Partition {
	next := *p
	next.Dirs = slices.Clone(p.Dirs)
	next.Dirs[slices.Index(p.Replicas, id)] = dir

	if lost {
		next.ELR = minus(p.ELR, []BrokerID{id})
	}
	next.PartitionEpoch++
	return &next
}

// sameMembers returns true if a and b, which have no duplicates, have the same members in any
// order.
func sameMembers(a, b []BrokerID) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id BrokerID) bool { return !slices.Contains(b, id) })
}
