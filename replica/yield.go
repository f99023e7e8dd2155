package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config/feature"
	"varve/metadata"
)

// FirstElsewhere asks the other replicas that are in sync or eligible where the records on their
// disks begin, and returns the lowest of these offsets; math.MaxInt64 if there is no other replica.
// An error says that one of them has not answered: it may have more.
func (p *Partition) FirstElsewhere(ctx context.Context) (offset int64, err error) {
	offset = math.MaxInt64
	state := p.want.Load().state
	for _, id := range slices.Concat(state.ISR, state.ELR) {
		if id == p.manager.cfg.Self {
			continue
		}
		first, err := p.firstOf(ctx, id)
		if err != nil {
			return 0, err
		}
		offset = min(offset, first)
	}
	return offset, nil
}

// An OldBrokerError says that a broker is of a version that does not tell where its replicas begin.
type OldBrokerError struct{ ID metadata.BrokerID }

func (e *OldBrokerError) Error() string {
	return fmt.Sprintf("broker %d is of a version that does not tell where its replica begins: upgrade broker %d",
		e.ID, e.ID)
}

// firstOf asks another broker where the records on its disk begin. The error is an *OldBrokerError
// if only an upgrade helps.
func (p *Partition) firstOf(ctx context.Context, id metadata.BrokerID) (int64, error) {
	found, err := p.manager.askOffsets(ctx, id, p, p.LeaderEpoch(), earliestLocal)
	if err == nil {
		return found[0], nil
	}

	// Old followers leave the answer to the leader.
	b := p.manager.image.Load().Brokers[id]
	if b != nil && !b.Supports(feature.Transactions) && errors.Is(err, kerr.NotLeaderForPartition) {
		return 0, &OldBrokerError{id}
	}
	return 0, fmt.Errorf("asking broker %d where its replica begins: %w", id, err)
}

// LacksFrom has the replica leave the lead to another one, which has records from offset on that
// this log has lost. As a follower it then copies them. Nothing happens if it does not lead, or if
// no other replica is in sync or eligible.
func (p *Partition) LacksFrom(offset int64) {
	m := p.manager
	m.running.Go(func() {
		p.work.Lock()
		defer p.work.Unlock()
		m.pursue(p, lostEvent{offset})
	})
}
