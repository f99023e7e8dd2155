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
		if v := c.Version; v == nil || known[catalog.SchemaKey{Context: catalog.ContextOf(v.Subject), ID: v.ID}] {
			kept = append(kept, c)
		}
	}
	return kept
}

// startEpoch returns the entry that continues entries in a new epoch, where new ids are above minID. It keeps the
// schemas of superseded entries if their ids are free, because records may have them.
func startEpoch(entries []entry, epoch int64, minID int32) entry {
	v, superseded := replay(entries)
	start := entry{position: position{Epoch: epoch, Seq: v.Seq + 1}, base: v.position}
	for _, e := range superseded {
		for _, c := range e.changes {
			if c.Schema != nil && v.state.Schema(c.Schema.Key()) == nil {
				v.state.Apply(c)
				start.changes = append(start.changes, c)
			}
		}
	}

	start.floors = map[string]int32{anyContext: skipIDs(max(v.floors[anyContext], minID))}
	for _, e := range entries {
		for _, c := range e.changes {
			if c.Schema != nil {
				start.floors[c.Schema.Context] = skipIDs(v.lastID(c.Schema.Context))
			}
		}
	}
	return start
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
