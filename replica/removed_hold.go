package replica

import (
	"slices"
	"time"

	"varve/metadata"
)

// Records that were removed before their upload stay on the disks until the leader has uploaded
// them for undelete. No follower can fetch them. So a planner's move, which ends when its new
// replicas are in sync and then deletes an old one, waits for that upload. A partition that lacks
// an in-sync replica does not wait: its readable records matter more.

// removedUploader is a Restorer that uploads removed records. Implemented by tiering.
type removedUploader interface {
	AwaitsUpload(p *Partition, offset int64) bool
}

// A removedHold is the log start at which the new replicas had caught up. They have what is removed
// later, so a log start that keeps rising does not hold them for ever.
type removedHold struct {
	partitionEpoch int32
	logStart       int64
}

// heldReplicas returns the replicas that may not join the in-sync ones yet. Only the isrWriter
// calls it.
func (p *Partition) heldReplicas(now time.Time) []metadata.BrokerID {
	s := p.want.Load().state
	if s.MoveReason == "" || !p.Leading() {
		return nil
	}
	lacks := func(id metadata.BrokerID) bool { return !slices.Contains(s.ISR, id) && !slices.Contains(s.Adding, id) }
	tier := p.manager.restorer
	if tier == nil || slices.ContainsFunc(s.Replicas, lacks) {
		return nil
	}

	hold := p.hold
	if hold == nil || hold.partitionEpoch != s.PartitionEpoch {
		hold = &removedHold{s.PartitionEpoch, p.Log().LogStart()}
	}
	if !tier.AwaitsUpload(p, hold.logStart) {
		return nil
	}
	held := s.CatchingUp()
	if hold != p.hold && !slices.ContainsFunc(held, func(id metadata.BrokerID) bool { return p.lags(id, now) }) {
		p.hold = hold
		p.manager.cfg.Logger.Info("a move waits for the upload of removed records", "topic", p.topic,
			"partition", p.key.Partition, "end_offset", hold.logStart)
		// They may be in the active segment. If this fails, varve.upload.max.age.ms seals it.
		p.manager.running.Go(func() { _ = p.RollIfDue(time.Now(), 0) })
	}
	return held
}
