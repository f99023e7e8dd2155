package persister

import (
	"context"
	"slices"

	"varve/commitlog"
	"varve/internal/share/sharestate"
)

// Log is what a claim needs of the leader's commitlog.Log.
type Log interface {
	Epochs() []commitlog.EpochEntry
	End() int64
}

type claim struct {
	sharestate.Claim
	abandoned <-chan struct{}
	result    chan claimResult // unbuffered, so that Run knows whether the caller has got it
}

type claimResult struct {
	state sharestate.State
	err   error
}

// Claim takes a row for the leader of its partition, fences all earlier claims, and returns the state as
// far as it is about the records in log. It fails with sharestate.ErrNotFound, sharestate.ErrFenced, or an
// error of the store. Release has to follow a success.
func (p *Persister) Claim(ctx context.Context, key sharestate.Key, leaderEpoch int32,
	log Log) (sharestate.State, error) {
	c := claim{sharestate.Claim{Key: key, LeaderEpoch: leaderEpoch}, ctx.Done(), make(chan claimResult)}
	end := log.End()
	for _, e := range log.Epochs() {
		c.Epochs = append(c.Epochs, sharestate.EpochEntry(e))
	}
	if n := len(c.Epochs); n == 0 || c.Epochs[n-1].Epoch < leaderEpoch {
		c.Epochs = append(c.Epochs, sharestate.EpochEntry{Epoch: leaderEpoch, StartOffset: end})
	}

	p.mu.Lock()
	if p.mu.stopped {
		p.mu.Unlock()
		return sharestate.State{}, errStopped
	}
	p.mu.claims = append(p.mu.claims, c)
	p.mu.Unlock()
	p.queued.Notify()

	select {
	case r := <-c.result:
		return r.state, r.err
	case <-ctx.Done():
		return sharestate.State{}, ctx.Err()
	}
}

// Release ends the claim that returned state. A later claim of the row, and queued writes, are not affected.
func (p *Persister) Release(state sharestate.State) { p.release(state) }

func (p *Persister) release(state sharestate.State) (wasHeld bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	held, ok := p.mu.held[state.Key]
	if !ok || !held.SameClaim(state) {
		return false
	}
	delete(p.mu.held, state.Key)
	return true
}

// maxClaims bounds the rows that one transaction keeps locked.
const maxClaims = 500

func (p *Persister) sendClaims(ctx context.Context, claims []claim) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	images := p.images.Load()
	for batch := range slices.Chunk(claims, maxClaims) {
		requests := make([]sharestate.Claim, len(batch))
		for i, c := range batch {
			requests[i] = c.Claim
		}
		states, refused, err := p.store.ClaimShareStates(ctx, requests)
		for i, c := range batch {
			if err != nil {
				p.finishClaim(c, claimResult{err: err})
			} else {
				p.finishClaim(c, claimResult{states[i], refused[i]})
			}
		}
	}

	// The check for an image that came meanwhile has not seen these claims.
	if p.images.Load() != images {
		p.requestCheck()
	}
}

func (p *Persister) finishClaim(c claim, r claimResult) {
	if r.err == nil {
		held := r.state
		held.Progress = sharestate.Progress{}
		p.mu.Lock()
		p.mu.held[c.Key] = held
		p.mu.Unlock()
	}
	select {
	case c.result <- r:
	case <-c.abandoned:
		p.release(r.state)
	}
}
