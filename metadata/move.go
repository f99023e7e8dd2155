package metadata

import (
	"slices"
	"time"
)

// A Move is a reassignment that the controller starts by itself.
type Move struct {
	TopicPartition
	// PartitionEpoch is that of the state for which the move was planned.
	PartitionEpoch int32
	// From and To are the replicas before and after, preferred leader first.
	From, To []BrokerID
	Reason   string
	// Cancel is true if the running move is reverted, which leaves the replicas To.
	Cancel bool
}

// An Absence is how long controllers have seen a broker, or one of its disks, missing.
type Absence struct {
	// Disk is true if the broker is live, and has replicas in a log directory that has failed.
	Disk bool `json:"disk,omitempty"`
	// Total is the whole time. Counted is the part that counts towards replacing the replicas.
	Total   time.Duration `json:"total"`
	Counted time.Duration `json:"counted"`
	// Successor is a spare broker of its rack, or NoBroker. If it is the broker itself, nothing is
	// missing, and Total is the time since it joined.
	Successor BrokerID `json:"successor"`
}

// ApplyMove returns what p becomes by m. The result is p itself if m is outdated or unsafe: p has
// changed, has no working leader or is being reassigned by a client; a new replica's broker takes
// none; or a replica with all committed records would go without a replacement. minISR is
// min.insync.replicas of the topic.
func ApplyMove(p *Partition, m Move, brokers map[BrokerID]*Broker, minISR int) *Partition {
	if p.PartitionEpoch != m.PartitionEpoch || p.Leader == NoBroker || p.Recovery == Recovering ||
		p.ReassigningManually() {
		return p
	}
	for _, id := range minus(m.To, p.Replicas) {
		if b := brokers[id]; b == nil || b.Fenced || b.InShutdown || !b.AcceptsReplicas() {
			return p
		}
	}

	var next *Partition
	var err error
	if m.Cancel {
		next, err = CancelReassignment(p)
	} else {
		next, err = StartReassignment(p, m.To)
	}
	if err != nil || next == p || next.ReplicationFactor() != p.ReplicationFactor() || m.Cancel && Excludes(p, next) {
		return p
	}

	next = electAfterChange(p, next, brokers, minISR)
	if next.Reassigning() {
		next.MoveReason = m.Reason
	}
	return next
}

// ReassigningManually reports whether a reassignment runs that a client has asked for.
func (p *Partition) ReassigningManually() bool { return p.Reassigning() && p.MoveReason == "" }

// OriginalReplicas returns the replicas that p had before its running reassignment, if any.
func (p *Partition) OriginalReplicas() []BrokerID { return minus(p.Replicas, p.Adding) }

// CatchingUp returns the replicas that a reassignment adds for good, and that are not in sync yet.
func (p *Partition) CatchingUp() []BrokerID { return minus(p.Adding, slices.Concat(p.ISR, p.Removing)) }

// IsNew reports whether no broker has joined the cluster yet.
func (im *Image) IsNew() bool {
	return len(im.Brokers) == 0 && len(im.BrokerConfigs[featureLevelID]) == 0
}

// DefaultBalance returns the value of varve.balance where it is not set. The first broker of a new
// cluster stores it beside the feature level, so upgraded clusters have none.
func (im *Image) DefaultBalance() string {
	if mode := im.BrokerConfigs[featureLevelID]["varve.balance"]; mode != "" {
		return mode
	}
	return "off"
}
