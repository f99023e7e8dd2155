package txn

import (
	"context"
	"maps"
	"slices"
	"sync"

	"varve/internal/protocol"
	"varve/internal/replication/commits"
	"varve/metadata"
)

// A replicator has the decisions on their way to a second broker, which puts them back if this one dies and Postgres
// loses them. No client waits for that.
type replicator struct {
	mu      sync.Mutex
	waiting []commits.Decision
	sending bool
}

// replicate must be called within c.work.
func (c *Coordinator) replicate(decisions []commits.Decision) {
	r := &c.replicator
	if len(decisions) == 0 || len(c.cfg.Image().Brokers) < 2 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiting = append(r.waiting, decisions...); r.sending {
		return
	}
	r.sending = true
	c.work.Go(func() {
		for next := r.take(); next != nil; next = r.take() {
			c.sendDecisions(next)
		}
	})
}

func (r *replicator) take() (next []commits.Decision) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next, r.waiting, r.sending = r.waiting, nil, r.waiting != nil
	return next
}

// sendDecisions tries up to two live brokers, in the order of the ids after its own.
func (c *Coordinator) sendDecisions(decisions []commits.Decision) {
	im, req := c.cfg.Image(), markerRequest(nil, nil)
	_ = protocol.Decisions.SetJSON(&req.UnknownTags, decisions) // its types cannot fail
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(im.Brokers)),
		func(id metadata.BrokerID) bool { return id == c.cfg.Self || !im.Live(id) })
	first, _ := slices.BinarySearch(others, c.cfg.Self)
	for i := range min(len(others), 2) {
		ctx, cancel := context.WithTimeout(c.ctx, c.cfg.WriteTimeout)
		_, err := c.cfg.SlowPeers.Ask(ctx, others[(first+i)%len(others)], req)
		if cancel(); err == nil {
			return
		}
	}
}
