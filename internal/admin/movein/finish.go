package movein

import (
	"context"
	"fmt"
	"time"

	"varve/internal/store/postgres"
)

// quietLookedAt is how often Kafka is asked for its end offsets while they are to stand still.
const quietLookedAt = time.Second

const switchNow = "switch now: start consumers and producers with Varve's brokers as bootstrap.servers"

// finish makes the topics of a plan, whose pass is over, if nobody uses them in Kafka any more.
func (m *Move) finish(ctx context.Context, p *plan) error {
	// The run that has made the last topic may have been killed right after that.
	if len(p.topics) == 0 {
		if err := m.Store.ReloadGroups(ctx, p.moved); err != nil {
			return err
		}
		m.result.Next = nextSwitch
		m.Say(switchNow)
		return nil
	}

	groups, err := m.awaitQuiet(ctx, p)
	if err != nil {
		return fmt.Errorf("%w. No topic was made, and what was copied stays", err)
	}
	m.result.Groups = &groups.count

	// The ACLs come first, so that no topic is without them for a moment.
	if len(p.acls) > 0 {
		if p.access, err = m.Store.ImportACLs(ctx, p.acls); err != nil {
			return err
		}
		m.noteACLs(p)
	}

	// Coordinators are told also after a failure: the topics before it are in use.
	ids := p.moved
	for i, t := range p.topics {
		if err = m.Store.Arrive(ctx, t.arrival(groups.offsets[t.name])); err != nil {
			err = fmt.Errorf("making topic %s: %w. Repeat the command to go on", t.name, err)
			break
		}
		ids = append(ids, t.id)
		m.result.Topics[i].Made = true
	}
	if failed := m.Store.ReloadGroups(ctx, ids); err == nil && failed != nil {
		err = fmt.Errorf("%w. Repeat the command to go on", failed)
	}
	if err != nil {
		return err
	}

	// Nothing keeps a producer from Kafka, so one may have come in the last moment.
	if err := m.checkStill(ctx, p.topics); err != nil {
		return fmt.Errorf("the topics were made, but Kafka may have more by now: %w. If so, delete that topic in "+
			"Varve first, and give its name as an argument", err)
	}
	m.say("made %d topics, with the offsets of %d groups and %d ACLs", len(p.topics), groups.count,
		len(p.access.Added))
	m.result.OffsetsBehind = new(int64)
	m.result.Next = nextSwitch
	m.Say(switchNow)
	return nil
}

// awaitQuiet returns the groups of a plan's topics, when Kafka has had no record for them for the
// time of Quiet. It fails if one comes, if a transaction is open, or if a group is in use.
func (m *Move) awaitQuiet(ctx context.Context, p *plan) (*groups, error) {
	quietAt := p.stillSince().Add(m.Quiet)
	if left := time.Until(quietAt); left > 0 {
		m.say("watching for %s that no record comes to Kafka", left.Round(time.Second))
	}
	for {
		if err := m.checkStill(ctx, p.topics); err != nil {
			return nil, err
		}
		left := time.Until(quietAt)
		if left <= 0 {
			break
		}
		if err := sleep(ctx, min(left, quietLookedAt)); err != nil {
			return nil, err
		}
	}

	// Reading the groups takes time, so Kafka is looked at once more behind it.
	groups, err := m.source.settledGroups(ctx, p.topics)
	if err != nil {
		return nil, err
	}
	if !m.RunningGroups {
		if err := groups.checkStopped(p.groups); err != nil {
			return nil, err
		}
	}
	return groups, m.checkStill(ctx, p.topics)
}

// stillSince returns the time from which no record is known to have come to Kafka. That is later
// than the plan if a partition was tried again, and had got records meanwhile.
func (p *plan) stillSince() (since time.Time) {
	for _, t := range p.topics {
		for _, one := range t.partitions {
			if one.endSince.After(since) {
				since = one.endSince
			}
		}
	}
	return since
}

// checkStill returns an error unless the topics in Kafka are as they were when they were copied,
// and have no open transaction. It takes over where their logs begin now.
func (m *Move) checkStill(ctx context.Context, topics []*topic) error {
	now, err := m.source.topics(ctx, namesOf(topics), anyTopic)
	if err == nil {
		err = m.source.updateBounds(ctx, now)
	}
	if err != nil {
		return err
	}

	for i, t := range topics {
		if len(now) != len(topics) || now[i].mark != t.mark || len(now[i].partitions) != len(t.partitions) {
			return fmt.Errorf("topic %s has got partitions in Kafka, or was made anew: repeat the command", t.name)
		}
		for _, p := range t.partitions {
			is := now[i].partitions[p.number]
			if err := p.checkSame(is); err != nil {
				return fmt.Errorf("topic %s, partition %d: %w", t.name, p.number, err)
			}
			p.start = is.start
		}
	}
	return nil
}

// checkSame returns why the copy of p is not all of the partition as it is now.
func (p *partition) checkSame(now *partition) error {
	switch {
	case now.stable < now.end && now.end == p.end:
		return fmt.Errorf("a transaction is open in Kafka since offset %d: let its producer end it, or wait for its "+
			"timeout, and repeat the command", now.stable)
	case now.end != p.end || now.end != p.copied():
		return fmt.Errorf("records still come to Kafka, which has gone from offset %d to %d: stop the producers, and "+
			"repeat the command", min(p.end, p.copied()), now.end)
	case now.leader.epoch != p.leader.epoch:
		return fmt.Errorf("it has another leader epoch in Kafka, %d, and its log may differ: repeat the command",
			now.leader.epoch)
	}
	return nil
}

// arrival returns t as clients are to find it, with the offsets of its groups.
func (t *topic) arrival(offsets []postgres.ArrivingOffset) postgres.Arrival {
	a := postgres.Arrival{ID: t.id, Name: t.name, Settings: t.settings, Replicas: t.replicas,
		Compacted: t.effective.CleanupCompact, Offsets: offsets}
	for _, p := range t.partitions {
		epoch := max(0, p.leader.epoch)
		if p.last != nil {
			epoch = max(epoch, p.last.LeaderEpoch)
		}
		a.Partitions = append(a.Partitions, postgres.ArrivingPartition{Start: p.start, End: p.end, LeaderEpoch: epoch})
	}
	return a
}
