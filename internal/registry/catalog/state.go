package catalog

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"sync"
)

// What an item takes in memory beside its strings, in bytes.
const (
	schemaOverhead    = 550
	versionOverhead   = 200
	referenceOverhead = 200
	settingOverhead   = 200
	jsonExpansion     = 8 // of metadata and rules, as maps and slices
)

type versionKey struct {
	subject string
	version int32
}

type useKey struct {
	subject string
	id      int32
}

// State is the whole registry. It is safe for concurrent use: each access holds a lock briefly, so no read waits for
// a parser. A rule makes several accesses, so its Changes are valid only if nothing was applied meanwhile.
type State struct {
	mu       sync.RWMutex
	schemas  map[SchemaKey]*Schema
	subjects map[string][]Version // ascending, without the permanently deleted
	uses     map[useKey][]int32   // the numbers of those versions; a key outlives them
	maxIDs   map[string]int32     // by context
	configs  map[string]*Config
	modes    map[string]Mode
	indexed  map[string]bool // the subjects in byName
	stats    Stats

	maxImported map[string]int32 // by context

	// These slices only grow, so readers may keep them after unlocking.
	byGUID    map[string][]*Schema
	byHash    map[string][]*Schema
	referrers map[versionKey][]*Schema
	users     map[SchemaKey][]string // every subject that ever had the schema
	// These have only what is outside the default context, so that no look-up visits every context.
	byID   map[int32][]*Schema
	byName map[string][]string // every subject that ever existed, by the one whose look-ups also try it
}

// Stats are the figures of a State.
type Stats struct {
	Schemas, Subjects, Versions int64 // the last two with the soft-deleted
	Bytes                       int64 // of memory, estimated
	Applied                     int64 // changes
}

// NewState returns an empty registry.
func NewState() *State {
	return &State{schemas: map[SchemaKey]*Schema{}, subjects: map[string][]Version{}, uses: map[useKey][]int32{},
		maxIDs: map[string]int32{DefaultContext: 0}, configs: map[string]*Config{}, modes: map[string]Mode{},
		byGUID: map[string][]*Schema{}, byHash: map[string][]*Schema{}, referrers: map[versionKey][]*Schema{},
		users: map[SchemaKey][]string{}, byID: map[int32][]*Schema{}, byName: map[string][]string{},
		indexed: map[string]bool{}, maxImported: map[string]int32{}}
}

// Apply makes changes visible together, and takes ownership of them. It is idempotent, and never replaces a Schema.
func (s *State) Apply(changes ...Change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range changes {
		s.stats.Applied++
		switch {
		case c.Schema != nil:
			s.addSchema(c.Schema)
		case c.Version != nil:
			s.putVersion(*c.Version)
		case c.Config != nil:
			scope := c.Config.Scope
			s.stats.Bytes += c.Bytes() - Change{Config: &ConfigChange{scope, s.configs[scope]}}.Bytes()
			s.stats.Bytes += int64(len(encode(s.configs[scope]))) // still in the log, which each start reads whole
			putOrDelete(s.configs, scope, c.Config.Config)
		case c.Mode != nil:
			scope := c.Mode.Scope
			s.stats.Bytes += c.Bytes() - Change{Mode: &ModeChange{scope, s.modes[scope]}}.Bytes()
			putOrDelete(s.modes, scope, c.Mode.Mode)
		case c.Floor != nil:
			s.maxIDs[c.Floor.Context] = max(s.maxIDs[c.Floor.Context], c.Floor.ID)
		}
	}
}

func putOrDelete[V comparable](m map[string]V, key string, value V) {
	var zero V
	if m[key] = value; value == zero {
		delete(m, key)
	}
}

func (s *State) addSchema(sc *Schema) {
	if s.schemas[sc.Key()] != nil {
		return
	}
	s.schemas[sc.Key()] = sc
	s.maxIDs[sc.Context] = max(s.maxIDs[sc.Context], sc.ID)
	if sc.Imported {
		s.maxImported[sc.Context] = max(s.maxImported[sc.Context], sc.ID)
	}
	if sc.Context != DefaultContext {
		s.byID[sc.ID] = append(s.byID[sc.ID], sc)
	}
	s.byGUID[sc.GUID] = append(s.byGUID[sc.GUID], sc)
	for _, hash := range []string{sc.Normalized, sc.Inlined} {
		if hash != "" {
			s.byHash[hash] = append(s.byHash[hash], sc)
		}
	}
	for _, ref := range sc.References {
		target := versionKey{Qualify(sc.Context, ref.Subject), ref.Version}
		s.referrers[target] = append(s.referrers[target], sc)
	}
	s.stats.Bytes += Change{Schema: sc}.Bytes()
}

func (s *State) putVersion(v Version) {
	context, name := Split(v.Subject)
	if from := SearchedFrom(context); from != "" && !s.indexed[v.Subject] {
		searching := Qualify(from, name)
		s.indexed[v.Subject] = true
		s.byName[searching] = append(s.byName[searching], v.Subject)
	}
	use := useKey{v.Subject, v.ID}
	if _, known := s.uses[use]; !known {
		s.uses[use] = nil
		s.users[v.schemaKey()] = append(s.users[v.schemaKey()], v.Subject)
		s.stats.Bytes += int64(versionOverhead + len(v.Subject))
	}
	versions := s.subjects[v.Subject]
	i, found := search(versions, v.Version)
	if found && versions[i].ID == v.ID && v.Deleted != Permanent {
		versions[i].Deleted = v.Deleted
		return
	}
	if found && (versions[i].ID == v.ID || v.Deleted != Permanent) {
		old := useKey{v.Subject, versions[i].ID}
		s.uses[old] = slices.DeleteFunc(s.uses[old], func(n int32) bool { return n == v.Version })
		versions = slices.Delete(versions, i, i+1)
		s.stats.Versions--
	}
	if v.Deleted != Permanent {
		versions = slices.Insert(versions, i, v)
		s.uses[use] = append(s.uses[use], v.Version)
		slices.Sort(s.uses[use])
		s.stats.Versions++
	}
	if s.subjects[v.Subject] = versions; len(versions) == 0 {
		delete(s.subjects, v.Subject)
	}
}

func search(versions []Version, number int32) (int, bool) {
	return slices.BinarySearchFunc(versions, number, func(v Version, n int32) int { return cmp.Compare(v.Version, n) })
}

func (v Version) schemaKey() SchemaKey { return SchemaKey{ContextOf(v.Subject), v.ID} }

// Bytes estimates the memory that a change takes in a State. A deletion takes none.
func (c Change) Bytes() int64 {
	var n int
	switch {
	case c.Schema != nil:
		n = schemaOverhead + len(c.Schema.Context) + len(c.Schema.Text) +
			jsonExpansion*(len(encode(c.Schema.Metadata))+len(encode(c.Schema.RuleSet)))
		for _, ref := range c.Schema.References {
			n += referenceOverhead + len(ref.Name) + len(ref.Subject)
		}
	case c.Version != nil && c.Version.Deleted == Live:
		n = versionOverhead + len(c.Version.Subject)
	case c.Config != nil && c.Config.Config != nil:
		n = settingOverhead + len(c.Config.Scope) + jsonExpansion*len(encode(c.Config.Config))
	case c.Mode != nil && c.Mode.Mode != "":
		n = settingOverhead + len(c.Mode.Scope)
	}
	return int64(n)
}

// encode returns JSON with sorted keys, or "" for a nil or empty value.
func encode[T Metadata | RuleSet | Config](value *T) string {
	if value == nil {
		return ""
	}
	text, _ := json.Marshal(value) // these types always have a form
	if string(text) == "{}" {
		return ""
	}
	return string(text)
}

// get reads one of the maps of s.
func get[K comparable, V any](s *State, m map[K]V, key K) V {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return m[key]
}

// keys returns the keys of one of the maps of s, sorted.
func keys[V any](s *State, m map[string]V) []string {
	s.mu.RLock()
	all := slices.AppendSeq(make([]string, 0, len(m)), maps.Keys(m))
	s.mu.RUnlock()
	slices.Sort(all)
	return all
}

// Stats returns the current figures.
func (s *State) Stats() Stats {
	s.mu.RLock()
	defer s.mu.RUnlock()
	stats := s.stats
	stats.Schemas, stats.Subjects = int64(len(s.schemas)), int64(len(s.subjects))
	return stats
}

// Schema returns a schema, also after its permanent deletion, or nil.
func (s *State) Schema(key SchemaKey) *Schema { return get(s, s.schemas, key) }

// MaxID returns the highest id that a context has used or reserved, or 0.
func (s *State) MaxID(context string) int32 { return get(s, s.maxIDs, context) }

// Uses returns the versions of a subject that have an id, ascending and with the soft-deleted. ever is also true if
// they are all permanently deleted.
func (s *State) Uses(subject string, id int32) (versions []Version, ever bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	numbers, ever := s.uses[useKey{subject, id}]
	for _, number := range numbers {
		i, _ := search(s.subjects[subject], number)
		versions = append(versions, s.subjects[subject][i])
	}
	return versions, ever
}

// floor returns the highest version of a subject that is at most number.
func (s *State) floor(subject string, number int32) (Version, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	versions := s.subjects[subject]
	i, found := search(versions, number)
	if !found {
		i--
	}
	if i < 0 {
		return Version{}, false
	}
	return versions[i], true
}
