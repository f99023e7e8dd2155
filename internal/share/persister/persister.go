// Package persister is how the leaders of a broker read and write the state of share partitions. It
// batches their claims and writes, and tells them when a row is no longer theirs.
package persister

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/jobs"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

const (
	timeout    = 5 * time.Second // of a write with its retries, and of a claim
	retryPause = 100 * time.Millisecond
)

var errStopped = kafkaerr.New(kerr.NotLeaderForPartition, "the broker is shutting down")

// Store is what a Persister needs of postgres.Store.
type Store interface {
	ClaimShareStates(ctx context.Context, claims []sharestate.Claim) ([]sharestate.State, []error, error)
	WriteShareStates(ctx context.Context, states []sharestate.State) (map[sharestate.Key]bool, error)
	ShareStatesByKey(ctx context.Context, keys []sharestate.Key) ([]sharestate.State, error)
	ArchivingShareStates(ctx context.Context, leader metadata.BrokerID) ([]sharestate.State, error)
}

// A Persister is safe for concurrent use. Run and Job have to run, and OnImage has to get each image.
type Persister struct {
	store       Store
	onChange    func(sharestate.Key)
	queued      jobs.Signal // wakes Run
	checkSoon   jobs.Signal // wakes the job
	images      atomic.Int64
	checkDue    atomic.Bool // a claimed row may have changed
	unreachable atomic.Bool

	mu struct {
		sync.Mutex
		held    map[sharestate.Key]sharestate.State // the claims, with the last Sequence and no Progress
		claims  []claim
		writes  []write // the oldest first
		stopped bool
	}
}

// New returns a Persister.
func New(store Store) *Persister {
	p := &Persister{store: store, onChange: func(sharestate.Key) {}, queued: jobs.NewSignal(),
		checkSoon: jobs.NewSignal()}
	p.mu.held = map[sharestate.Key]sharestate.State{}
	return p
}

// Run sends claims and writes until ctx ends, and then fails the remaining ones. A batch is what was
// queued while the one before was under way.
func (p *Persister) Run(ctx context.Context) {
	for stopped := false; !stopped; {
		select {
		case <-p.queued:
		case <-ctx.Done():
		}

		stopped = ctx.Err() != nil
		p.mu.Lock()
		claims, writes := p.mu.claims, p.mu.writes
		p.mu.claims, p.mu.writes, p.mu.stopped = nil, nil, stopped
		p.mu.Unlock()

		// Writes come first: a new claim of their row would fence them.
		p.sendWrites(ctx, writes)
		p.sendClaims(ctx, claims)
	}
}

// Reachable is false from a failed write until Postgres takes writes again. The job finds that out if
// nobody writes.
func (p *Persister) Reachable() bool { return !p.unreachable.Load() }

// Archiving returns the share partitions with records that await their dead letters, in the partitions
// that a broker leads.
func (p *Persister) Archiving(ctx context.Context, leader metadata.BrokerID) (keys []sharestate.Key, err error) {
	states, err := p.store.ArchivingShareStates(ctx, leader)
	for _, s := range states {
		keys = append(keys, s.Key)
	}
	return keys, err
}
