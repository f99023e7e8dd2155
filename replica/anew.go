package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"varve/metadata"
)

// RenewStore is a Store that can begin a leader epoch without an election. Implemented by
// internal/store/postgres.
type RenewStore interface {
	// RenewLeaderEpoch fails with FENCED_LEADER_EPOCH unless leader leads tp in leaderEpoch.
	RenewLeaderEpoch(ctx context.Context, tp metadata.TopicPartition, leader metadata.BrokerID, leaderEpoch int32) error
}

// copyAnew has the replica leave the in-sync ones, give up its log, and copy it from the leader.
// First it reads all that each of others has: any of them may lead then, and this log may have the
// last sound copy of a batch.
func (p *Partition) copyAnew(ctx context.Context, others []metadata.BrokerID, throttle func(bytes int) error) error {
	// Otherwise the replica would begin a leader epoch in each pass, and keep its log all the same.
	if !p.OthersCount() {
		return errors.New("the compacted log is copied anew when this replica is in sync again")
	}

	o := p.Offsets()
	for _, id := range others {
		if err := p.readThrough(ctx, id, o, throttle); err != nil {
			return fmt.Errorf("the compacted log cannot be copied anew from broker %d: %w", id, err)
		}
	}
	if !slices.Equal(others, p.otherInSync()) {
		return errors.New("the in-sync replicas have changed while their logs were read")
	}

	// The damage may lie below the compacted offset.
	from := max(p.Log().FirstSegment(), o.LogStart)
	if p.Leading() {
		p.LacksFrom(from)
		return nil
	}
	return p.discardAsFollower(ctx, from)
}

// readThrough returns an error unless broker id gives all committed records that are local here.
func (p *Partition) readThrough(ctx context.Context, id metadata.BrokerID, o Offsets,
	throttle func(bytes int) error) error {
	return p.manager.converse(ctx, id, func(conn Conn) error {
		return copyBatches(o.LocalStart, o.HighWatermark, io.Discard, func(offset int64) ([]byte, error) {
			sent, err := p.fetchFrom(ctx, conn, offset)
			if err != nil {
				return nil, err
			}
			if len(sent) == 0 {
				return nil, fmt.Errorf("it has not committed offset %d yet", offset)
			}
			return sent, throttle(len(sent))
		})
	})
}

// discardAsFollower has a follower give up its log from offset from on.
//
// The leader remembers that this replica has everything, and would take it for in sync again while
// it cuts its log. So a new leader epoch begins first, in which it does not fetch before the cut.
func (p *Partition) discardAsFollower(ctx context.Context, from int64) error {
	m := p.manager

	// While this lock is held, the replica does not take up the new epoch.
	p.work.Lock()
	defer p.work.Unlock()
	r := p.role.Load()
	if p.removed.Load() || p.failed.Load() != nil || r.mode != modeFollowing {
		return errors.New("the replica does not follow a leader now")
	}

	if err := m.store.RenewLeaderEpoch(ctx, p.key, r.leader, r.epoch); err != nil {
		return err
	}
	m.unfollow(p)
	m.pursue(p, discardEvent{from})
	return nil
}

// discardEvent says that a follower is to copy its log anew from an offset on. It has stopped
// fetching, and the leader epoch in which it has fetched is over.
type discardEvent struct{ from int64 }

func (e discardEvent) step(m *machine, now time.Time) {
	if m.lacking < 0 && metadata.Dispensable(m.facts.partition, m.self) {
		m.lacking = e.from
		m.promised = m.hw
	}
	m.proceed(now)
}
