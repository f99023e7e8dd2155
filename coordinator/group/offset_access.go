package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

// checkCommit returns why offsets may not be committed, or nil. A request that names neither
// generation nor member is that of a simple consumer, which assigns partitions to itself. It may
// commit while the group has no members.
func (g *classicGroup) checkCommit(e commitEvent, now time.Time) *kerr.Error {
	simple := e.generation < 0
	switch {
	case g.state == dead:
		return kerr.CoordinatorNotAvailable
	case simple && g.state == empty:
		// Postgres is about to have offsets of the group, so the group must be remembered.
		g.stored = true
		g.committed = now
		return nil
	case e.producer != nil && !e.names():
		// Before KIP-447 a producer did not say for which member it commits.
		return nil
	case simple && e.memberID == "" && e.instanceID == nil:
		return kerr.UnknownMemberID
	}

	m, err := g.identify(e.memberID, e.instanceID)
	switch {
	case err != nil:
		return err
	case e.generation != g.generation:
		return kerr.IllegalGeneration
	case g.state == completing && e.producer == nil:
		return kerr.RebalanceInProgress
	}
	g.prolong(m, now)
	return nil
}

// checkCommit returns why offsets may not be committed, or nil. In this protocol e.generation is
// the member epoch that the request names.
//
// A member of the consumer protocol may name an earlier epoch than its own. It must then have owned
// each partition of the request since that epoch (KIP-1251).
func (g *consumerGroup) checkCommit(e commitEvent, now time.Time) *kerr.Error {
	if g.dead {
		return kerr.CoordinatorNotAvailable
	}
	if e.generation < 0 && len(g.members) == 0 { // a simple consumer
		g.stored = true
		g.committed = now
		return nil
	}

	// Before KIP-447 a producer did not say for which member it commits.
	if e.producer != nil && !e.names() {
		return nil
	}

	m := g.members[e.memberID]
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case !e.newer && m.Classic == nil:
		return kerr.UnsupportedVersion // the client would not understand STALE_MEMBER_EPOCH
	case e.generation == m.Epoch:
		return nil
	case m.Classic != nil:
		return kerr.IllegalGeneration
	case e.generation < 0 || e.generation > m.Epoch:
		return kerr.StaleMemberEpoch
	case len(e.offsets) == 0 && !m.canFollow(e.generation, nil):
		// The loop below has no partition to judge the earlier epoch by. The rule of fetch applies.
		return kerr.StaleMemberEpoch
	}

	for _, o := range e.offsets {
		since, ok := m.ownedSince(o.TopicPartition)
		if !ok || since > e.generation {
			return kerr.StaleMemberEpoch
		}
	}
	return nil
}

// allowCopy takes the result of checkCommit, and withdraws the refusal of a mirror's offsets if no member reads their
// topics. So a group can move from the mirror's source one topic at a time.
func (e commitEvent) allowCopy(g offsetKeeper, refusal *kerr.Error) *kerr.Error {
	if refusal == nil || refusal.Code != kerr.UnknownMemberID.Code {
		return refusal
	}
	if e.copied == nil || e.names() || g.checkOffsetDelete() != nil {
		return refusal
	}

	subscribes := g.subscription()
	for id, name := range e.copied {
		if subscribes(id, name) {
			return refusal
		}
	}
	return nil
}

// ownedSince returns the epoch in which the member got a partition. It returns false if the
// partition is not the member's.
func (m *consumerMember) ownedSince(tp metadata.TopicPartition) (epoch int32, ok bool) {
	epoch, ok = m.Assigned[tp]
	if !ok {
		epoch, ok = m.Revoking[tp]
	}
	return epoch, ok
}

// fetch lets a member read offsets, if it is one. Kafka asks only members of the consumer protocol
// who they are, and only if they say so.
func (g *consumerGroup) fetch(e fetchEvent) {
	if e.memberID == nil && e.epoch < 0 {
		g.do(awaitEffect{e.reply})
		return
	}

	m := g.members[valueOf(e.memberID)]
	switch {
	case m == nil:
		refuse(g, e.reply, kerr.UnknownMemberID)
	case e.epoch != m.Epoch && !m.canFollow(e.epoch, nil):
		refuse(g, e.reply, kerr.StaleMemberEpoch)
	default:
		g.do(awaitEffect{e.reply})
	}
}
