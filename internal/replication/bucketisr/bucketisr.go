// Package bucketisr has the controller's rules for the bucket as a member of the ISR. They are pure. See
// docs/internals/design/0017-shutdown.md.
package bucketisr

import (
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
)

// Elect returns p with live brokers in place of absent ones, as far as there are any, and with a leader that rebuilds
// the log from the bucket. If p has a leader that rules exclude, that one is replaced.
// The result is p itself if a disk can lead, or no broker can.
func Elect(p *metadata.Partition, brokers map[metadata.BrokerID]*metadata.Broker, rules Placement) *metadata.Partition {
	c := chooser{Placement: rules, brokers: brokers}
	onDisk := metadata.Elect(p, brokers, metadata.KeepLeader, false, 1).Leader
	if onDisk != metadata.NoBroker && (onDisk != p.Leader || c.canLead(onDisk)) {
		return p
	}

	next := &metadata.Partition{TopicPartition: p.TopicPartition, LeaderEpoch: p.LeaderEpoch + 1,
		PartitionEpoch: p.PartitionEpoch + 1, Recovery: metadata.Recovering, LogStartOffset: p.LogStartOffset,
		BucketInSync: p.BucketInSync}
	if p.Leader != metadata.NoBroker {
		next.LeaderEpoch++ // as if it had gone offline first, for LastLed
	}
	for i, id := range p.Replicas {
		if !slices.Contains(p.Removing, id) { // a reassignment has nothing left to copy from
			next.Replicas, next.Dirs = append(next.Replicas, id), append(next.Dirs, p.Dirs[i])
		}
	}
	for i, id := range next.Replicas {
		if !c.isLive(id) {
			id = c.replacement(next)
		}
		if id != metadata.NoBroker {
			assign(next, i, brokers[id])
		}
	}

	next.Leader = c.leader(next)
	if next.Leader == metadata.NoBroker {
		return p
	}
	if !slices.Contains(next.Replicas, next.Leader) {
		unable := slices.IndexFunc(next.Replicas, func(id metadata.BrokerID) bool { return !c.canLead(id) })
		assign(next, max(unable, 0), brokers[next.Leader])
	}
	next.ISR = []metadata.BrokerID{next.Leader}
	return next
}

// LastLed returns the last leader epoch that may have had a leader before a takeover's.
func LastLed(takeoverEpoch int32) int32 { return takeoverEpoch - 2 }

// assign gives replica i of p to b. It keeps the directory only if b has that.
func assign(p *metadata.Partition, i int, b *metadata.Broker) {
	p.Replicas[i] = b.ID
	if !slices.Contains(b.Dirs, p.Dirs[i]) {
		p.Dirs[i] = uuid.Nil
	}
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
