package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
	"varve/internal/registry/dryrun"
)

// FollowOptions say how far Follow may go.
type FollowOptions struct {
	// Displace deletes permanently the imported versions that a subject of the source no longer has.
	Displace bool
	// MarkReuse stores a schema whose id has another meaning here in its catalog.ReusedContext.
	MarkReuse bool
	// SharedDefault leaves the global settings alone. The source's subjects get those that differ as their own.
	SharedDefault bool
	// WrittenHere reports whether a subject belongs to this registry's clients. It then only gets the ids that are new.
	WrittenHere func(subject string) bool
}

// A Problem says why a subject or context is not as in the source.
type Problem struct {
	Note
	Temporary bool // a request has failed
}

// A follower plans each subject by itself: what it cannot do becomes a conflict, and has no step.
type follower struct {
	planner
	FollowOptions
	local map[string]bool // subjects with versions that were registered here, and that the source lacks
}

// Follow makes a registry follow source as far as it can, and returns what is left. here is the registry's state, on
// which it tries the changes first.
func Follow(ctx context.Context, source Snapshot, here *catalog.State, target *client.Client,
	o FollowOptions) []Problem {
	f := &follower{FollowOptions: o, local: map[string]bool{}, planner: planner{source: source,
		copy: &dryrun.Registry{State: here}, skipped: map[versionKey]bool{}}}
	f.takeSettings()
	problems := f.dropUnreadable()
	f.chooseSettings()

	for _, name := range f.source.Scopes() {
		f.displaceStale(name)
	}
	versions := f.source.ordered()
	for _, e := range versions {
		if err := f.followVersion(e); err != nil {
			f.skipped[versionKey{e.Subject, e.Version}] = true
			f.conflict(e.Subject, "version %d: %v", e.Version, err)
		}
	}
	for _, e := range slices.Backward(versions) {
		if !f.skipped[versionKey{e.Subject, e.Version}] && !f.isLeftAlone(e.Subject) {
			f.unlessConflict(func() { f.addDeletion(e) })
		}
	}
	for _, name := range f.source.Scopes() {
		f.unlessConflict(func() { f.addConfig(name) })
	}

	before := len(f.Conflicts)
	f.addModes()
	f.addReservations()
	for _, conflict := range f.Conflicts {
		problems = append(problems, Problem{Note: conflict})
	}
	return append(problems, f.runEach(ctx, target, f.Conflicts[before:])...)
}

// takeSettings notes the target's configs and modes. It then removes the modes from the copy, since the steps change
// each subject in the mode IMPORT.
func (f *follower) takeSettings() {
	names := slices.Concat(f.source.Scopes(), []string{"", catalog.GlobalScope},
		f.copy.Subjects(catalog.Filter{Prefix: catalog.AllContexts, Deleted: true}))
	f.target.scopes = map[string]scope{}
	for _, name := range names {
		for _, name := range []string{name, contextScope(name)} {
			config, _ := f.copy.Config(name, false) // both fail if the scope has none
			mode, _ := f.copy.Mode(name, false)
			f.target.scopes[name] = scope{config: config, mode: mode}
		}
	}
	for name := range f.target.scopes {
		f.copy.SetMode(name, "")
	}
}

// dropUnreadable takes the subjects out of the source whose versions are unknown.
func (f *follower) dropUnreadable() (problems []Problem) {
	readable := map[string]scope{}
	for _, name := range f.source.Scopes() {
		switch own := f.source.scopes[name]; {
		case own.err != nil:
			problems = append(problems, Problem{Note{name, "reading it at the source: " + own.err.Error()}, true})
		case catalog.IsSubject(name) && len(own.versions) == 0:
			f.conflict(name, "the source lists it, but does not return all its versions")
		case len(own.versions) > 0 && own.versions[0].Subject != name:
			f.conflict(name, "the source returns the versions of %q for it: remove its alias there",
				own.versions[0].Subject)
		default:
			readable[name] = own
		}
	}
	f.source.scopes = readable
	return problems
}

// chooseSettings finds the local subjects, and leaves in the source the configs and modes that the target is to get.
func (f *follower) chooseSettings() {
	global := f.source.scopes[""].config
	if f.SharedDefault {
		delete(f.source.scopes, "")
		delete(f.source.scopes, catalog.GlobalScope)
	}

	for name, own := range f.source.scopes {
		f.local[name] = slices.ContainsFunc(f.staleVersions(name), func(v catalog.Version) bool {
			return !f.isImported(v)
		})
		switch {
		case f.isLeftAlone(name):
			own.config, own.mode = catalog.Config{}, ""
		case f.SharedDefault && catalog.ContextOf(name) == catalog.DefaultContext && !f.applies(name, global):
			own.config = own.config.Or(&global)
		}
		f.source.scopes[name] = own
	}
}

// applies reports whether all that config sets holds for a subject here.
func (f *follower) applies(subject string, config catalog.Config) bool {
	effective, _ := f.copy.Config(subject, true) // it cannot fail
	now := fieldsOf(effective)
	for field, value := range fieldsOf(config) {
		if now[field] != value {
			return false
		}
	}
	return true
}

// isLeftAlone reports whether a subject keeps the versions and settings that it has here.
func (f *follower) isLeftAlone(subject string) bool {
	return f.local[subject] || f.WrittenHere(subject) || catalog.HoldsReusedIDs(catalog.ContextOf(subject))
}

func (f *follower) isImported(v catalog.Version) bool {
	sc := f.copy.Schema(f.copy.Entry(v).Key())
	return sc != nil && sc.Imported
}

// unlessConflict takes back the steps of add if it notes a conflict.
func (f *follower) unlessConflict(add func()) {
	steps, conflicts := len(f.steps), len(f.Conflicts)
	add()
	if len(f.Conflicts) > conflicts {
		f.steps = f.steps[:steps]
	}
}

// staleVersions returns the versions of a subject here that the source lacks, or has with another id.
func (f *follower) staleVersions(subject string) []catalog.Version {
	return slices.DeleteFunc(f.copy.Versions(subject, catalog.Filter{Deleted: true}), func(v catalog.Version) bool {
		e, found := f.source.version(subject, v.Version)
		return found && e.ID == v.ID
	})
}

func (f *follower) displaceStale(subject string) {
	if !f.Displace || f.isLeftAlone(subject) {
		return
	}
	for _, v := range slices.Backward(f.staleVersions(subject)) {
		if err := f.displace(v); err != nil {
			f.conflict(subject, "version %d is gone at the source, and cannot be deleted here: %v", v.Version, err)
		}
	}
}

// displace deletes a version permanently, after those that refer to it. Their schemas stay readable by id.
func (f *follower) displace(v catalog.Version) error {
	if _, err := f.copy.Version(v.Subject, v.Version, true); catalog.IsNotFound(err) {
		return nil // it has referred to an earlier one
	}
	for _, key := range f.copy.Referrers(v, catalog.Soft) {
		for _, referrer := range slices.Collect(f.copy.VersionsOf(key, catalog.Soft)) {
			if !f.isImported(referrer) || f.isLeftAlone(referrer.Subject) {
				return fmt.Errorf("version %d of %s refers to it", referrer.Version, referrer.Subject)
			}
			if err := f.displace(referrer); err != nil {
				return err
			}
		}
	}

	v.Deleted = catalog.Permanent
	f.copy.Apply(catalog.Change{Version: &v})
	f.steps = append(f.steps, step{scope: v.Subject, displace: v.Version})
	return nil
}

// followVersion plans a version unless the target has it, or returns its conflict.
func (f *follower) followVersion(e catalog.Entry) error {
	here, _ := f.copy.Version(e.Subject, e.Version, true) // zero if there is none
	known := f.copy.Schema(e.Key())
	revived := here.Deleted == catalog.Soft && !e.Deleted && f.Displace && !f.isLeftAlone(e.Subject)
	present := here.ID == e.ID && !revived
	if present && isCopy(known, e) {
		return nil
	}

	missing := f.checkReferences(e)
	switch {
	case isCopy(known, e) && (f.WrittenHere(e.Subject) ||
		e.Deleted && (missing != nil || f.meansAnother(e, known))):
		// Its records are readable. A deleted version may outlive what it has referred to.
		f.skipped[versionKey{e.Subject, e.Version}] = true
		return nil
	case known != nil && (missing == nil && f.meansAnother(e, known) || missing != nil && known.Text != e.Text):
		return f.markReuse(e)
	case missing != nil || present:
		return missing
	case f.local[e.Subject]:
		return errors.New("the subject has versions that were registered here: delete those permanently")
	case here.ID != 0 && here.ID != e.ID:
		return fmt.Errorf("it has the id %d in the source, and %d here", e.ID, here.ID)
	}

	e.Deleted = false // that is a later step
	if err := f.copy.Import(e); err != nil {
		return err
	}
	if guid := f.copy.Schema(e.Key()).GUID; e.GUID != "" && !strings.EqualFold(e.GUID, guid) {
		return fmt.Errorf("its id %d has the guid %s in the source, and %s here", e.ID, e.GUID, guid)
	}
	f.steps = append(f.steps, step{scope: e.Subject, register: &e})
	return nil
}

// checkReferences fails if a reference of e would be missing here, or mean another schema.
func (f *follower) checkReferences(e catalog.Entry) error {
	for _, r := range referencesOf(e) {
		if _, found := f.source.version(r.subject, r.number); !found || f.skipped[r] {
			return fmt.Errorf("it refers to version %d of %s, which is not imported", r.number, r.subject)
		}
	}
	return nil
}

// meansAnother reports whether the id of e reads records otherwise here. Another layout of the text does not, so the
// registry's own rule compares the two, in a subject that exists only in the copy.
func (f *follower) meansAnother(e catalog.Entry, known *catalog.Schema) bool {
	e.Subject, e.Version, e.Deleted = catalog.Qualify(known.Context, "varve-comparison"), e.ID, true
	e.Metadata, e.RuleSet = known.Metadata, known.RuleSet
	return f.copy.Import(e) != nil
}

// markReuse plans to store e in the context for second meanings, so that its id stops resolving where it is ambiguous.
// It returns the conflict.
func (f *follower) markReuse(e catalog.Entry) error {
	if !f.MarkReuse {
		return fmt.Errorf("its id %d means another schema here, by which its records are misread", e.ID)
	}

	context, name := catalog.Split(e.Subject)
	mark := catalog.Entry{Subject: catalog.Qualify(catalog.ReusedContext(context), name), Version: e.ID, ID: e.ID,
		Content: catalog.Content{Type: e.Type, Text: e.Text}} // without its references it is stored as text
	if first := f.copy.Schema(mark.Key()); first != nil {
		mark.Content = first.Content
	}
	if marked, _ := f.copy.Uses(mark.Subject, mark.ID); len(marked) == 0 {
		if err := f.copy.Import(mark); err != nil {
			return fmt.Errorf("its id %d means another schema here, by which its records are misread: %w", e.ID, err)
		}
		f.steps = append(f.steps, step{scope: mark.Subject, register: &mark})
	}
	return fmt.Errorf("the source has given its id %d to another schema before, so records with it are no longer "+
		"decoded, and the newest rows of tables may be wrong: copy its topic with a new mirror", e.ID)
}

// runEach runs the steps, except those of the read-only scopes. A failure ends its scope and those that refer to it.
func (f *follower) runEach(ctx context.Context, target *client.Client, readOnly []Note) (problems []Problem) {
	ended := map[string]bool{}
	for _, note := range readOnly {
		ended[note.Subject] = true
	}

	for _, s := range f.steps {
		if ended[s.scope] {
			continue
		}
		if err := cmp.Or(ctx.Err(), s.checkReferences(ended)); err != nil {
			ended[s.scope] = true
			problems = append(problems, Problem{Note{s.scope, err.Error()}, true})
			continue
		}
		if err := s.run(ctx, target); err != nil {
			ended[s.scope] = true
			problems = append(problems, Problem{Note{s.scope, "storing it: " + err.Error()}, true})
		}
	}
	return problems
}

// checkReferences fails if the step refers to a subject whose steps have ended early.
func (s step) checkReferences(ended map[string]bool) error {
	if s.register == nil {
		return nil
	}
	for _, r := range referencesOf(*s.register) {
		if ended[r.subject] {
			return fmt.Errorf("version %d refers to %s, which is not imported", s.register.Version, r.subject)
		}
	}
	return nil
}
