package publish

import (
	"context"
	"errors"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/table/glue"
)

// sweep is what the controller has known of the tables since it last listed Glue.
type sweep struct {
	names map[slot]string
	at    time.Time
}

func (p *Publisher) forgetSweep() { p.swept = sweep{} }

// Unpublish removes this cluster's entries that have no table. It lists Glue when a table has gone, and every few
// minutes. Calls must not overlap.
func (p *Publisher) Unpublish(ctx context.Context) error {
	// A restore that lacks a table may yet be taken back, and the grants on an entry go with it.
	im := p.cfg.Image()
	if im.PendingRestore != nil {
		return jobs.ErrSkipped
	}

	tables, err := p.cfg.List(ctx)
	if err != nil {
		return err
	}
	names := map[slot]string{}
	for i := range tables {
		if t := &tables[i]; isWanted(t) {
			names[slotOf(t)] = nameOf(t)
		}
	}
	if !p.swept.isDue(names, p.cfg.Now()) {
		p.swept.names = names
		return nil
	}

	var unwanted []string
	err = p.cfg.Catalog.List(ctx, func(entry *glue.Table) {
		if isOfCluster(entry, im.ClusterID) && names[holderOf(entry)] != entry.Name {
			unwanted = append(unwanted, entry.Name)
		}
	})
	for _, name := range unwanted {
		err = errors.Join(err, p.remove(ctx, name))
	}
	if err != nil {
		p.forgetSweep()
		return err
	}

	p.swept = sweep{names, p.cfg.Now()}
	return nil
}

func (s sweep) isDue(names map[slot]string, now time.Time) bool {
	for id, name := range s.names {
		if names[id] != name {
			return true
		}
	}
	return now.Sub(s.at) >= recheckAfter
}

// remove deletes an entry unless it has got a table since the listings. Glue has no conditional delete, so one that
// comes even later is published again only with its next commit or check.
func (p *Publisher) remove(ctx context.Context, name string) error {
	if err := p.cfg.CheckOwner(ctx); err != nil {
		return err
	}

	entry, err := p.cfg.Catalog.Get(ctx, name)
	if errors.Is(err, glue.ErrNotFound) {
		return nil
	}
	if err != nil || !isOfCluster(entry, p.cfg.Image().ClusterID) {
		return err
	}

	t, err := p.holder(ctx, holderOf(entry), name)
	if err != nil || t != nil {
		return err
	}
	return p.cfg.Catalog.Delete(ctx, name)
}
