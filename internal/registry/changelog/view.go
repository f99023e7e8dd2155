package changelog

import (
	"fmt"
	"math"
	"slices"

	"varve/internal/registry/catalog"
)

const (
	// idGap is how many ids a recovery skips: lost entries may have given them out.
	idGap = 10_000
	// anyContext is the key of the floor that also holds for contexts of which no entry is left.
	anyContext = "*"
)

// A view is the result of the entries up to a position. Views of one epoch share their state.
type view struct {
	position
	base   position
	floors map[string]int32
	state  *catalog.State
}

// replay returns the view of entries, which are in order, and those of them that are superseded: a later epoch began
// without them, so their changes may contradict it.
func replay(entries []entry) (v *view, superseded []entry) {
	v = &view{state: catalog.NewState(), floors: map[string]int32{}}
	if len(entries) == 0 {
		return v, nil
	}

	next := &entries[len(entries)-1]
	v.position, v.base = next.position, next.base
	chain := make([][]catalog.Change, 0, len(entries))
	for i, e := range slices.Backward(entries) {
		for name, floor := range e.floors {
			v.floors[name] = max(v.floors[name], floor)
		}
		if e.Epoch != next.Epoch && e.After(next.base) {
			superseded = append(superseded, e)
			continue
		}
		chain, next = append(chain, e.changes), &entries[i]
	}

	slices.Reverse(chain)
	changes := slices.Concat(chain...)
	if int64(len(chain)) != v.Seq {
		changes = withoutDangling(changes)
	}
	v.state.Apply(changes...)
	return v, superseded
}

// withoutDangling drops the versions of schemas whose entries are lost in both Postgres and the bucket.
func withoutDangling(changes []catalog.Change) (kept []catalog.Change) {
	known := map[catalog.SchemaKey]bool{}
	for _, c := range changes {
		if c.Schema != nil {
			known[c.Schema.Key()] = true
		}
		if v := c.Version; v == nil || known[schemaOf(v)] {
			kept = append(kept, c)
		}
	}
	return kept
}

// startEpoch returns the entry that continues entries in a new epoch, where new ids are above minID.
func startEpoch(entries []entry, epoch int64, minID int32) entry {
	v, superseded := replay(entries)
	start := entry{position: position{Epoch: epoch, Seq: v.Seq + 1}, base: v.position}
	for _, e := range superseded {
		start.changes = append(start.changes, keepIDs(v.state, e)...)
	}

	start.floors = map[string]int32{anyContext: skipIDs(max(v.floors[anyContext], minID))}
	for _, e := range entries {
		for _, c := range e.changes {
			if c.Schema != nil {
				start.floors[c.Schema.Context] = skipIDs(v.lastID(c.Schema.Context))
			} else if c.Floor != nil {
				start.floors[c.Floor.Context] = skipIDs(v.lastID(c.Floor.Context))
			}
		}
	}
	return start
}

// keepIDs applies and returns the schemas of a superseded entry whose ids are free, because records may have them.
// Each becomes a soft-deleted version: the readers of its subject can resolve it, and it displaces nothing.
func keepIDs(state *catalog.State, e entry) (kept []catalog.Change) {
	added := map[catalog.SchemaKey]bool{}
	for _, c := range e.changes {
		switch v := c.Version; {
		case c.Schema != nil && state.Schema(c.Schema.Key()) == nil:
			added[c.Schema.Key()] = true
			c.Schema = renumberReferences(state, *c.Schema)
		case v != nil && added[schemaOf(v)]:
			last, _ := state.Version(v.Subject, catalog.Latest, true) // zero if there is none
			if last.Version == math.MaxInt32 {
				continue
			}
			c.Version = &catalog.Version{Subject: v.Subject, Version: last.Version + 1, ID: v.ID, Deleted: catalog.Soft}
		default:
			continue
		}
		state.Apply(c)
		kept = append(kept, c)
	}
	return kept
}

// renumberReferences gives the references of a superseded schema the versions that their targets have now. Clients
// resolve them by number, and the new epoch may have given the old one to another schema.
func renumberReferences(state *catalog.State, sc catalog.Schema) *catalog.Schema {
	sc.References = slices.Clone(sc.References)
	for i, target := range sc.Targets {
		ref := &sc.References[i]
		versions, _ := state.Uses(catalog.Qualify(sc.Context, ref.Subject), target.ID)
		if len(versions) > 0 && !slices.Contains(catalog.Numbers(versions), ref.Version) {
			ref.Version = versions[0].Version
		}
	}
	return &sc
}

func schemaOf(v *catalog.Version) catalog.SchemaKey {
	return catalog.SchemaKey{Context: catalog.ContextOf(v.Subject), ID: v.ID}
}

// skipIDs adds idGap, or half of the ids that are left.
func skipIDs(id int32) int32 { return id + min(idGap, (math.MaxInt32-id)/2) }

func (v *view) lastID(context string) int32 {
	return max(v.state.MaxID(context), v.floors[context], v.floors[anyContext])
}

// idCounter returns the nextID of one call of a Decide.
func (v *view) idCounter() func(string) (int32, error) {
	drawn := map[string]int32{}
	return func(context string) (int32, error) {
		last := max(v.lastID(context), drawn[context])
		if last == math.MaxInt32 {
			return 0, &catalog.Error{Code: catalog.NotPermitted,
				Message: fmt.Sprintf("Context %q has used the highest schema id: register in another context", context)}
		}
		drawn[context] = last + 1
		return last + 1, nil
	}
}
