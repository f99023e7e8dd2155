package metadata

import (
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// ReassignmentChange is what a client wants of the replicas of one partition.
type ReassignmentChange struct {
	TopicPartition
	// Target lists the replicas that the partition shall have, preferred leader first; nil cancels
	// a reassignment.
	Target []BrokerID
}

// Reassigning returns true if replicas of p are being moved.
func (p *Partition) Reassigning() bool { return len(p.Adding) > 0 || len(p.Removing) > 0 }

// ReplicationFactor returns how many replicas p has, or will have when its reassignment is
// complete.
func (p *Partition) ReplicationFactor() int { return len(minus(p.Replicas, p.Removing)) }

// Reassign returns what p becomes by one change that a client asks for. It elects a leader if the
// old one has no replica any more. The result is p itself if nothing changes. minISR is
// min.insync.replicas of the topic.
//
// Errors are those of StartReassignment and CancelReassignment. INVALID_REPLICA_ASSIGNMENT for a
// broker that is not registered. INVALID_REPLICATION_FACTOR if p would have more or fewer replicas,
// and allowFactorChange is false.
func Reassign(p *Partition, c ReassignmentChange, brokers map[BrokerID]*Broker, allowFactorChange bool,
	minISR int) (*Partition, error) {
	next, err := reassigned(p, c.Target, brokers, allowFactorChange)
	if err != nil || next == p {
		return next, err
	}
	return electAfterChange(p, next, brokers, minISR), nil
}

// reassigned is Reassign without the election.
func reassigned(p *Partition, target []BrokerID, brokers map[BrokerID]*Broker, allowFactorChange bool) (*Partition,
	error) {
	if target == nil {
		return CancelReassignment(p)
	}

	for _, id := range target {
		if brokers[id] == nil {
			return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
				"The manual partition assignment includes broker %d, but no such broker is registered.", id)
		}
	}

	if n := p.ReplicationFactor(); !allowFactorChange && len(target) > 0 && len(target) != n {
		return nil, kafkaerr.New(kerr.InvalidReplicationFactor,
			"The replication factor is changed from %d to %d", n, len(target))
	}
	return StartReassignment(p, target)
}

// StartReassignment returns what p becomes when its replicas shall be target (Kafka:
// PartitionReassignmentReplicas). The result is p itself if nothing changes.
//
// The replicas are target at first, followed by those that are to go. They go when all of target
// are in sync. That may be at once: if target only changes the order, or only leaves replicas out.
// If the leader went, the caller elects another one (see FinishReassignment). The caller has
// checked that the brokers are registered.
//
// A reassignment may replace one that is under way. A replica which that one added and which target
// leaves out is in Adding and in Removing: cancelling goes back to the replicas before the first of
// the two. Kafka does so too, but then waits for that replica to get in sync.
//
// INVALID_REPLICA_ASSIGNMENT if target is empty or names a broker twice.
func StartReassignment(p *Partition, target []BrokerID) (*Partition, error) {
	if len(target) == 0 {
		return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes an empty replica list.")
	}
	for i, id := range target {
		if slices.Contains(target[:i], id) {
			return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
				"The manual partition assignment includes the broker %d more than once.", id)
		}
	}

	// A reassignment that is under way has added replicas. Those are not original ones, and stay in
	// Adding.
	original := minus(p.Replicas, p.Adding)
	removing := minus(p.Replicas, target)
	replicas := slices.Concat(target, removing)
	adding := minus(replicas, original)
	if slices.Equal(replicas, p.Replicas) && sameMembers(adding, p.Adding) && sameMembers(removing, p.Removing) &&
		p.MoveReason == "" {
		return CompleteReassignment(p), nil
	}

	next := *p
	next.Replicas = replicas
	next.Dirs = dirsOf(p, replicas)
	next.Adding = adding
	next.Removing = removing
	next.MoveReason = ""
	next.PartitionEpoch++

	done := CompleteReassignment(&next)
	done.PartitionEpoch = next.PartitionEpoch // one change, one epoch
	return done, nil
}

// CancelReassignment returns what p becomes when its reassignment is given up (Kafka:
// PartitionReassignmentRevert): the replicas that it added leave, those that it removes stay. If
// the leader went, the caller elects another one.
//
// NO_REASSIGNMENT_IN_PROGRESS. INVALID_REPLICA_ASSIGNMENT if only added replicas are in sync: any
// other leader could lack records.
func CancelReassignment(p *Partition) (*Partition, error) {
	if !p.Reassigning() {
		return nil, kerr.NoReassignmentInProgress
	}

	next := keepReplicas(p, minus(p.Replicas, p.Adding))
	if len(next.ISR) == 0 {
		return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
			"Unable to revert the assignment of partition %d because it would require an unclean leader election.",
			p.TopicPartition.Partition)
	}
	return next, nil
}

// CompleteReassignment returns what p becomes when its reassignment is complete: every replica that
// stays is in the ISR. The others leave, and the leader epoch grows, so that they fetch no more as
// followers. The leader may be one of them: FinishReassignment elects another one, too.
//
// The result is p itself if there is no reassignment, or it is not complete. It never is while the
// leader rebuilds its log: the leader may die over it, and the replicas that were to leave may have
// more.
func CompleteReassignment(p *Partition) *Partition {
	if !p.Reassigning() || p.Recovery == Recovering {
		return p
	}
	stay := minus(p.Replicas, p.Removing)
	isr := minus(p.ISR, p.Removing)
	if len(isr) == 0 || len(minus(stay, isr)) > 0 {
		return p
	}
	return keepReplicas(p, stay)
}

// FinishReassignment follows every change of the ISR. next is what p becomes by that change. The
// result is next itself unless it completes a reassignment. If it does, the replicas that were to
// go leave, and another one is elected if the leader was among them. All of that is one change of
// p, so both epochs grow by one at most. minISR is min.insync.replicas of the topic.
func FinishReassignment(p, next *Partition, brokers map[BrokerID]*Broker, minISR int) *Partition {
	done := CompleteReassignment(next)
	if done == next {
		return next
	}
	return electAfterChange(p, done, brokers, minISR)
}

// electAfterChange elects a leader for next if the one that it has went. p is the partition before
// the change that made next. The result folds the change and the election into one, so that both
// epochs grow by one at most.
func electAfterChange(p, next *Partition, brokers map[BrokerID]*Broker, minISR int) *Partition {
	elected := *elect(next, brokers, KeepLeader, false, minISR)

	// Fewer replicas need fewer in sync. If they commit alone now, nobody else is eligible.
	if len(elected.ISR) >= enough(&elected, minISR) {
		elected.ELR = nil
		elected.LastKnownELR = nil
	}
	elected.LeaderEpoch = min(elected.LeaderEpoch, p.LeaderEpoch+1)
	elected.PartitionEpoch = p.PartitionEpoch + 1
	return &elected
}

// keepReplicas returns p with only the given ones of its replicas, and no reassignment. The leader
// epoch grows if a replica leaves.
func keepReplicas(p *Partition, replicas []BrokerID) *Partition {
	gone := minus(p.Replicas, replicas)

	next := *p
	next.Replicas = replicas
	next.Dirs = dirsOf(p, replicas)
	next.ISR = minus(p.ISR, gone)
	next.ELR = minus(p.ELR, gone)
	next.LastKnownELR = minus(p.LastKnownELR, gone)
	next.Adding = nil
	next.Removing = nil
	next.MoveReason = ""
	next.PartitionEpoch++

	// A replica that leaves must not go on fetching as a follower in the old epoch.
	if len(gone) > 0 {
		next.LeaderEpoch++
	}
	return &next
}

// dirsOf returns the log directories of replicas: those that p has, and none yet for the others.
func dirsOf(p *Partition, replicas []BrokerID) []DirID {
	dirs := make([]DirID, len(replicas))
	for i, id := range replicas {
		dirs[i] = uuid.Nil
		if at := slices.Index(p.Replicas, id); at >= 0 {
			dirs[i] = p.Dirs[at]
		}
	}
	return dirs
}

// minus returns the ids that are not in drop, in order.
func minus(ids, drop []BrokerID) []BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id BrokerID) bool { return slices.Contains(drop, id) })
}
