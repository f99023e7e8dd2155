package persister

import (
	"context"
	"maps"
	"slices"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

// OnChange sets the function that is told of a claimed row that was reset, deleted, truncated or claimed by
// another leader. The claim has ended by then. Call OnChange before Run and the job begin.
func (p *Persister) OnChange(changed func(sharestate.Key)) { p.onChange = changed }

// OnImage has the claimed rows checked. Resets and deletions raise the version of the metadata, which
// brokers also poll, so a lost notification only delays the check.
func (p *Persister) OnImage(*metadata.Image) {
	p.images.Add(1)
	p.requestCheck()
}

func (p *Persister) requestCheck() {
	p.checkDue.Store(true)
	p.checkSoon.Notify()
}

// Job returns the job that checks the claimed rows after a new image, and probes Postgres after a failed
// write. At other times it sends no query.
func (p *Persister) Job() jobs.Job {
	return jobs.Job{Name: "share-state", Every: 500 * time.Millisecond, Wake: p.checkSoon, RunOnce: p.check}
}

func (p *Persister) check(ctx context.Context) error {
	if !p.Reachable() {
		if _, err := p.store.WriteShareStates(ctx, nil); err != nil {
			return err
		}
		p.unreachable.Store(false)
	}
	if !p.checkDue.Swap(false) {
		return nil
	}

	p.mu.Lock()
	stale := maps.Clone(p.mu.held)
	p.mu.Unlock()
	if len(stale) == 0 {
		return nil
	}
	stored, err := p.store.ShareStatesByKey(ctx, slices.Collect(maps.Keys(stale)))
	if err != nil {
		p.checkDue.Store(true)
		return err
	}
	for _, s := range stored {
		if s.SameClaim(stale[s.Key]) {
			delete(stale, s.Key)
		}
	}
	for key, state := range stale {
		if p.release(state) {
			p.onChange(key)
		}
	}
	return nil
}
