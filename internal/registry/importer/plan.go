package importer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"varve/internal/registry/catalog"
	"varve/internal/registry/dryrun"
	"varve/internal/registry/formats"
)

// A Note says something about a subject, a context, or with an empty Subject the whole registry.
type Note struct {
	Subject string `json:"subject"`
	Text    string `json:"text"`
}

// A Summary says what an import changes.
type Summary struct {
	Subjects         int    `json:"subjects"` // of the source
	NewVersions      int    `json:"new_versions"`
	ExistingVersions int    `json:"existing_versions"`
	Deletions        int    `json:"deletions"` // soft
	Settings         []Note `json:"settings"`
	Conflicts        []Note `json:"conflicts"`
	Warnings         []Note `json:"warnings"`
}

// Options of a plan.
type Options struct {
	SkipInvalid bool  // versions that cannot even be stored as text are left out, and are no conflicts
	ReserveIDs  int32 // in each context of the source, if its highest id is lower
}

// An invalidError says that a version is at fault, rather than what the target holds.
type invalidError struct{ error }

// A Plan has the steps of an import. It must not run if it has conflicts.
type Plan struct {
	Summary
	steps []step
}

// IsEmpty reports whether there is nothing to write.
func (p *Plan) IsEmpty() bool { return len(p.steps) == 0 }

type planner struct {
	Plan
	source, target Snapshot
	copy           *dryrun.Registry // the target's versions after the steps so far
	options        Options
	skipped        map[versionKey]bool
}

// NewPlan returns what makes target hold all that source holds. It parses every schema.
func NewPlan(source, target Snapshot, o Options, progress Progress) *Plan {
	p := &planner{source: source.withoutInherited(), target: target, copy: dryrun.New(), options: o,
		skipped: map[versionKey]bool{}}
	p.Settings, p.Conflicts, p.Warnings = []Note{}, []Note{}, []Note{}

	present, versions := target.ordered(), source.ordered()
	for i, e := range present {
		if err := p.copy.Import(e); err != nil {
			p.conflict(e.Subject, "version %d here cannot be compared: %v", e.Version, err)
		}
		progress(i+1, len(present)+len(versions))
	}
	for i, e := range versions {
		err := p.addVersion(e)
		if _, invalid := errors.AsType[invalidError](err); invalid && o.SkipInvalid {
			p.skipped[versionKey{e.Subject, e.Version}] = true
			p.warn(e.Subject, "version %d is left out: %v", e.Version, err)
			p.checkLeftOut(e)
		} else if err != nil {
			p.conflict(e.Subject, "version %d: %v", e.Version, err)
		}
		progress(len(present)+i+1, len(present)+len(versions))
	}
	for _, e := range slices.Backward(versions) { // a version cannot be deleted before those that refer to it
		p.addDeletion(e)
	}

	for _, name := range source.Scopes() {
		if versions := source.scopes[name].versions; len(versions) > 0 {
			p.Subjects++
			if other := versions[0].Subject; other != name {
				p.conflict(name, "the source returns the versions of %q for it: remove its alias there", other)
			}
		} else if catalog.IsSubject(name) {
			p.conflict(name, "the source lists it, but does not return all its versions")
		}
		p.addConfig(name)
	}
	p.addModes()
	p.addReservations()
	p.checkExcluded()
	return &p.Plan
}

func (p *planner) conflict(scope, format string, args ...any) {
	p.Conflicts = append(p.Conflicts, Note{scope, fmt.Sprintf(format, args...)})
}

func (p *planner) warn(scope, format string, args ...any) {
	p.Warnings = append(p.Warnings, Note{scope, fmt.Sprintf(format, args...)})
}

// addVersion plans a version unless the target has it, or returns its conflict.
func (p *planner) addVersion(e catalog.Entry) error {
	here, exists := p.target.version(e.Subject, e.Version)
	if exists && here.ID != e.ID {
		return fmt.Errorf("it has the id %d in the source, and %d here", e.ID, here.ID)
	}
	for _, r := range referencesOf(e) { // the target's version of that name may be another schema
		if _, found := p.source.version(r.subject, r.number); !found || p.skipped[r] {
			return invalidError{fmt.Errorf("it refers to version %d of %s, which is missing or excluded",
				r.number, r.subject)}
		}
	}
	if old, found := p.target.retired[e.Key()]; found && (old.Text != e.Text || old.Type != e.Type) {
		return fmt.Errorf("its id %d means a permanently deleted schema here", e.ID)
	}

	e.Deleted = here.Deleted
	err := p.copy.Import(e)
	if catalog.CodeOf(err) == catalog.NotPermitted {
		for owner := range p.copy.VersionsOf(e.Key(), catalog.Soft) {
			return fmt.Errorf("its id %d means another schema: version %d of %s", e.ID, owner.Version, owner.Subject)
		}
	}
	if err != nil {
		return invalidError{err}
	}
	if guid := p.copy.Schema(e.Key()).GUID; e.GUID != "" && !strings.EqualFold(e.GUID, guid) {
		return fmt.Errorf("its id %d has the guid %s in the source, and %s here", e.ID, e.GUID, guid)
	}
	if exists {
		p.ExistingVersions++
		return nil
	}

	if sc := p.copy.Schema(e.Key()); sc.Opaque {
		source, _ := p.copy.Source(sc) // Import has resolved it
		_, cause := formats.Parse(source)
		p.warn(e.Subject, "version %d is imported as text, which Varve serves but cannot decode or compare: %.500v",
			e.Version, cause)
	}
	p.steps = append(p.steps, step{scope: e.Subject, register: &e})
	p.NewVersions++
	return nil
}

// addDeletion plans to delete a version that is deleted in the source.
func (p *planner) addDeletion(e catalog.Entry) {
	if _, err := p.copy.Version(e.Subject, e.Version, false); !e.Deleted || err != nil {
		return
	}
	if err := p.copy.SoftDelete(e.Subject, e.Version); err != nil {
		p.conflict(e.Subject, "version %d is deleted in the source: %v", e.Version, err)
	}
	p.steps = append(p.steps, step{scope: e.Subject, softDelete: e.Version})
	p.Deletions++
}

// addConfig plans the source's config of a scope. Fields that only the target sets stay.
func (p *planner) addConfig(name string) {
	config := p.source.scopes[name].config
	wanted, now := fieldsOf(config), fieldsOf(p.target.scopes[name].config)
	before := len(p.Settings)
	for _, field := range slices.Sorted(maps.Keys(wanted)) {
		if wanted[field] != now[field] {
			p.noteSetting(name, field, now[field], wanted[field])
		}
	}
	// Without a config of its own, the default context would follow a new one of the global scope.
	global := p.source.scopes[catalog.GlobalScope].config.Level
	movesAway := name == "" && global != "" && global != p.target.scopes[catalog.GlobalScope].config.Level
	if len(p.Settings) == before && !movesAway {
		return
	}
	if err := p.copy.SetConfig(name, config); err != nil {
		p.conflict(name, "%v", err)
	}
	p.steps = append(p.steps, step{scope: name, config: &config})
}

func (p *planner) noteSetting(scope, field, before, after string) {
	const unset = "(not set)"
	text := fmt.Sprintf("%s: %s -> %s", field, cmp.Or(before, unset), cmp.Or(after, unset))
	p.Settings = append(p.Settings, Note{scope, text})
}

func fieldsOf(config catalog.Config) map[string]string {
	var raw map[string]json.RawMessage
	text, _ := json.Marshal(config) // a Config always makes an object
	_ = json.Unmarshal(text, &raw)
	fields := map[string]string{}
	for name, value := range raw {
		fields[name] = strings.Trim(string(value), `"`)
	}
	return fields
}
