package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

// ISRStore changes in-sync sets in the metadata. Implemented by internal/store/postgres.
type ISRStore interface {
	AlterISR(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
		changes []metadata.ISRChange) ([]metadata.ISROutcome, error)
}

const (
	isrBatch = 1000                   // changes of one transaction
	isrRetry = 200 * time.Millisecond // pause after a transaction whose outcome is not known
)

// isrWriter brings the in-sync sets of the partitions led here to what they should be. A follower
// joins as soon as it has caught up. Those that lag are looked for twice in each
// replica.lag.time.max.ms. One transaction changes the sets of many partitions, and is repeated
// until Postgres has answered.
type isrWriter struct {
	m    *Manager
	wake chan struct{}
	mu   struct {
		sync.Mutex
		queue map[*Partition]struct{}
	}
}

func newISRWriter(m *Manager) *isrWriter { return &isrWriter{m: m, wake: make(chan struct{}, 1)} }

// enqueue has p looked at soon.
func (w *isrWriter) enqueue(p *Partition) {
	w.mu.Lock()
	if w.mu.queue == nil {
		w.mu.queue = map[*Partition]struct{}{}
	}
	w.mu.queue[p] = struct{}{}
	w.mu.Unlock()

	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// enqueueShort has all partitions looked at that are led here and lack an in-sync replica.
func (w *isrWriter) enqueueShort() {
	w.m.Each(func(p *Partition) {
		if p.anyOutside() {
			w.enqueue(p)
		}
	})
}

func (w *isrWriter) drainQueue() map[*Partition]struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	queue := w.mu.queue
	w.mu.queue = nil
	return queue
}

func (w *isrWriter) run() {
	lookedAtAll := time.Now()
	for {
		interval := w.m.cfg.Broker().ReplicaLagTimeMax / 2
		select {
		case <-w.m.ctx.Done():
			return
		case <-w.wake:
		case <-time.After(time.Until(lookedAtAll.Add(interval))):
		}

		queue := w.drainQueue()
		if now := time.Now(); now.Sub(lookedAtAll) >= interval { // also if it is woken all the time
			lookedAtAll = now
			queue = map[*Partition]struct{}{}
			w.m.Each(func(p *Partition) { queue[p] = struct{}{} })
		}
		w.pass(queue)
	}
}

// keepAdvancing moves high watermarks that no fetch or record would move any more: one has waited
// for a replica that was about to join, until that lagged. It needs no Postgres, for which run may
// wait long.
func (w *isrWriter) keepAdvancing() {
	for {
		select {
		case <-w.m.ctx.Done():
			return
		case <-time.After(w.m.cfg.Broker().ReplicaLagTimeMax / 2):
		}

		now := time.Now()
		w.m.Each(func(p *Partition) { p.advance(now) })
	}
}

func (w *isrWriter) pass(queue map[*Partition]struct{}) {
	var changes []metadata.ISRChange
	var parts []*Partition
	for p := range queue {
		now := time.Now()

		// The high watermark waits for a replica that is about to join, until that lags or its
		// broker is gone. No fetch or record may come after that.
		p.advance(now)
		if c, ok := p.proposeISR(now); ok {
			changes = append(changes, c)
			parts = append(parts, p)
		}
	}

	for len(changes) > 0 {
		n := min(len(changes), isrBatch)
		w.write(parts[:n], changes[:n])
		changes = changes[n:]
		parts = parts[n:]
	}
}

// write repeats the transaction until Postgres has answered: a change whose outcome is not known
// may have happened.
func (w *isrWriter) write(parts []*Partition, changes []metadata.ISRChange) {
	for warned := false; w.m.ctx.Err() == nil; {
		outcomes, err := w.m.cfg.ISR.AlterISR(w.m.ctx, w.m.cfg.Self, w.m.cfg.Epoch(), changes)
		if err == nil {
			for i, o := range outcomes {
				w.applyOutcome(parts[i], changes[i], o)
			}
			return
		}

		// A follower that lags stays in sync until Postgres answers, and acknowledgements
		// wait for it. One warning is enough for an outage.
		if !warned && w.m.ctx.Err() == nil {
			warned = true
			w.m.cfg.Logger.Warn("changes of in-sync replicas wait for Postgres", "partitions", len(changes),
				"error", err)
		}

		select {
		case <-time.After(isrRetry):
		case <-w.m.ctx.Done():
		}
	}
}

// applyOutcome gives Postgres's answer to the partition, and logs and counts what has changed.
func (w *isrWriter) applyOutcome(p *Partition, c metadata.ISRChange, o metadata.ISROutcome) {
	refused := errors.Is(o.Err, kerr.IneligibleReplica)
	shrunk, grown := p.applyISROutcome(c, o, refused, time.Now())

	if o.Err != nil {
		w.m.cfg.Logger.Info("in-sync replicas not changed", "topic", p.topic, "partition", p.key.Partition, "reason",
			o.Err)
	}

	if shrunk {
		w.m.metrics.isrShrinks.Inc()
		w.m.cfg.Logger.Warn("a replica is no longer in sync", "topic", p.topic, "partition", p.key.Partition, "isr",
			o.Partition.ISR, "replicas", o.Partition.Replicas)
	}
	if grown {
		w.m.metrics.isrExpands.Inc()
	}
}
