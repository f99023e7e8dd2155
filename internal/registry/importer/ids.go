package importer

import (
	"context"
	"maps"
	"slices"

	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
)

// An excluded subject is not copied, but records may have its ids.
type excluded struct {
	versions []catalog.Entry
	err      error // why some are missing
}

// readExcluded reads what it can: a subject may be excluded because the source fails for it.
func readExcluded(ctx context.Context, c *client.Client, subject string) (x excluded) {
	var numbers []int32
	numbers, x.err = c.Versions(ctx, subject, true)
	for _, number := range numbers {
		if e, err := c.Version(ctx, subject, number, true); err != nil {
			x.err = err
		} else {
			x.versions = append(x.versions, e)
		}
	}
	return x
}

// readMaxIDs returns the highest id of each context. Some registries also tell of ids that they do not list.
func (s Snapshot) readMaxIDs(ctx context.Context, c *client.Client) map[string]int32 {
	ids := map[string]int32{catalog.DefaultContext: 0}
	for key := range s.ids() {
		ids[key.Context] = max(ids[key.Context], key.ID)
	}
	for name, id := range ids {
		if highest, err := c.MaxID(ctx, catalog.SchemaKey{Context: name, ID: id}); err == nil {
			ids[name] = max(id, highest)
		}
	}
	return ids
}

// ids returns those of all versions, including the excluded ones.
func (s Snapshot) ids() map[catalog.SchemaKey]bool {
	ids := map[catalog.SchemaKey]bool{}
	for _, e := range s.ordered() {
		ids[e.Key()] = true
	}
	for name, x := range s.excluded {
		for _, e := range x.versions {
			ids[catalog.SchemaKey{Context: catalog.ContextOf(name), ID: e.ID}] = true
		}
	}
	return ids
}

// addReservations begins the plan with reserving the source's ids, where no copied version has the highest.
func (p *planner) addReservations() {
	for _, name := range slices.Sorted(maps.Keys(p.source.maxIDs)) {
		if id := max(p.source.maxIDs[name], p.options.ReserveIDs); id > p.copy.MaxID(name) {
			p.steps = slices.Insert(p.steps, 0, step{scope: catalog.Qualify(name, ""), reserve: id})
		}
	}
}

// checkExcluded warns of the ids that cannot be reserved.
func (p *planner) checkExcluded() {
	for _, name := range slices.Sorted(maps.Keys(p.source.excluded)) {
		x := p.source.excluded[name]
		if x.err != nil && p.options.ReserveIDs == 0 {
			p.warn(name, "its ids are unknown, and may be given to other schemas: give --reserve-ids (%v)", x.err)
		}
		for _, e := range x.versions {
			e.Subject = name
			p.checkLeftOut(e)
		}
	}
}

func (p *planner) checkLeftOut(e catalog.Entry) {
	here := p.target.retired[e.Key()].Text
	if sc := p.copy.Schema(e.Key()); sc != nil {
		here = sc.Text
	}
	if here != "" && here != e.Text {
		p.warn(e.Subject, "version %d is left out, and its id %d has another text here: its records may be "+
			"misread, unless you import into a --context", e.Version, e.ID)
	}
}
