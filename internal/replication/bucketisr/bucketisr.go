// Package bucketisr has the controller's rules for the bucket as a member of the ISR. They are pure. See
// docs/internals/design/0017-shutdown.md.
package bucketisr

import (
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
)

// Elect returns p with live brokers in place of absent ones, as far as there are any, and led by the first
// of them, which rebuilds the log from the bucket.
// Among equal brokers, turn chooses. The result is p itself if a disk can lead, or no broker can.
func Elect(p *metadata.Partition, brokers map[metadata.BrokerID]*metadata.Broker, turn int) *metadata.Partition {
	if metadata.Elect(p, brokers, metadata.KeepLeader, false, 1).Leader != metadata.NoBroker {
		return p
	}
	isLive := (&metadata.Image{Brokers: brokers}).Live
	next := &metadata.Partition{TopicPartition: p.TopicPartition, LeaderEpoch: p.LeaderEpoch + 1,
		PartitionEpoch: p.PartitionEpoch + 1, Recovery: metadata.Recovering, LogStartOffset: p.LogStartOffset,
		BucketInSync: p.BucketInSync}
	for i, id := range p.Replicas {
		if !slices.Contains(p.Removing, id) { // a reassignment has nothing left to copy from
			next.Replicas, next.Dirs = append(next.Replicas, id), append(next.Dirs, p.Dirs[i])
		}
	}
	for i, id := range next.Replicas {
		if !isLive(id) {
			id = metadata.SpareBroker(next, brokers, turn)
		}
		if id == metadata.NoBroker {
			continue
		}
		next.Replicas[i] = id
		if !slices.Contains(brokers[id].Dirs, next.Dirs[i]) {
			next.Dirs[i] = uuid.Nil
		}
	}

	first := slices.IndexFunc(next.Replicas, isLive)
	if first < 0 {
		return p
	}
	next.Leader = next.Replicas[first]
	next.ISR = []metadata.BrokerID{next.Leader}
	return next
}

// Permit returns a leader's change of p as Postgres may make it. isStrict says that the topic replicates through the
// bucket without a fallback.
//
// The bucket never leaves the ISR of such a topic, although its leader may still go by older settings. So no failover
// of Postgres can forget that it has.
func Permit(p *metadata.Partition, change metadata.ISRChange, isStrict bool) metadata.ISRChange {
	if isStrict && p != nil && p.BucketInSync {
		change.BucketInSync = true
	}
	return change
}
