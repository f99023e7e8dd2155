package txn

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"varve/internal/config/feature"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/commits"
	"varve/metadata"
)

// A completeStore is a Store that also tells which offsets a write has committed, by transactional id.
type completeStore interface {
	Store
	SaveAndSettle(context.Context, []metadata.ShardTransactions) ([]error, map[string][]commits.Offset, error)
}

// save writes rows, and then lets other brokers know of the decisions and running transactions among them.
func (c *Coordinator) save(ctx context.Context, shards []metadata.ShardTransactions) (refused []error, err error) {
	if c.settling == nil || c.cfg.Now == nil || c.cfg.Image().CheckLevel(feature.CommitRecords) != nil {
		return c.cfg.Store.SaveTransactions(ctx, shards)
	}
	refused, moved, err := c.settling.SaveAndSettle(ctx, shards)
	at, _ := c.cfg.Now()
	var decisions []commits.Decision
	for i, s := range shards {
		for _, w := range s.Writes {
			if err != nil || refused[i] != nil || w.Delete {
				continue
			}
			if w.Offsets != nil {
				c.describer.add(w, moved[w.ID], time.Now(), at)
			}

			// A commit misses records if Postgres forgets a participant, or that the transaction has begun.
			if w.Offsets != nil || !w.StartedAt.IsZero() {
				decisions = append(decisions,
					commits.Decision{ID: []byte(w.ID), Row: w.Transaction, Offsets: moved[w.ID]})
			}
		}
	}
	c.replicate(decisions)
	return refused, err
}

// describedFor is how long a description waits for its markers, and an idle producer's last commit is remembered.
const describedFor = 10 * time.Minute

// A describer keeps the description of each commit from its write until its markers are ordered. The zero value is
// ready, and safe for concurrent use.
type describer struct {
	mu        sync.Mutex
	producers map[int64]*described
	pruned    time.Time
}

type described struct {
	last    commits.Commit
	sent    int64 // the Time of the last commit with markers
	encoded map[markerPlace][]byte
}

type markerPlace struct {
	epoch int16
	metadata.TopicPartition
}

// add takes a write that ends a transaction. at is now by Postgres's clock.
func (d *describer) add(w metadata.TransactionWrite, offsets []commits.Offset, now, at time.Time) {
	n := len(w.Decisions)
	if n == 0 || !w.Offsets.Commit || !w.Decisions[n-1].Commit {
		return
	}
	decision := w.Decisions[n-1]
	if decision.Fences && decision.Producer.Epoch <= w.Offsets.Producer.Epoch { // this one has no partitions
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.producers == nil {
		d.producers = map[int64]*described{}
	} else if now.Sub(d.pruned) > describedFor {
		maps.DeleteFunc(d.producers, func(_ int64, p *described) bool { return at.Sub(p.last.At) > describedFor })
		d.pruned = now
	}
	p := d.producers[decision.Producer.ID]
	if p == nil {
		p = &described{encoded: map[markerPlace][]byte{}}
		d.producers[decision.Producer.ID] = p
	}
	if at.Before(p.last.At) {
		at = p.last.At
	}
	timestamp := max(cmp.Or(decision.Time, now.UnixMilli()), p.last.Time+1)
	p.last = commits.Commit{ID: kafkaerr.Shorten(w.ID), Producer: decision.Producer.ID, Previous: p.sent,
		Time: timestamp, At: at.UTC(), Partitions: decision.Left, Offsets: offsets}
	encoded := p.last.Encode()
	for _, tp := range decision.Left {
		p.encoded[markerPlace{decision.Producer.Epoch, tp}] = encoded
	}
}

// take returns the description for some markers of a decision, or nil.
func (d *describer) take(decision metadata.Decision) (encoded []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.producers[decision.Producer.ID]; p != nil && decision.Commit {
		for _, tp := range decision.Left {
			place := markerPlace{decision.Producer.Epoch, tp}
			encoded, p.sent = p.encoded[place], p.last.Time
			delete(p.encoded, place)
		}
	}
	return encoded
}
