package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"varve/internal/base/plan"
	"varve/internal/client/clusterfile"
	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
	"varve/internal/registry/dryrun"
	"varve/internal/registry/schema"
)

// A schemaChange is what a step does to a subject.
type schemaChange struct {
	level   catalog.Level    // empty: it stays
	request *catalog.Request // nil: no new version
	version int32            // that has the file's schema afterwards; 0: the file has none
	deleted []int32          // the versions that a deletion takes
}

type schemaPlanner struct {
	remote  *client.Client
	copy    *dryrun.Registry
	loaded  map[string]bool
	wanted  map[string]clusterfile.Schema
	results map[string]error
	changes map[string]schemaChange
	steps   []clusterfile.Step
}

// PlanSchemas adds the steps for a file's schemas to those of clusterfile.Plan, and returns what c.Registry would
// refuse. It opens no file: the caller replaces each File by its Text.
func (c *Cluster) PlanSchemas(ctx context.Context, schemas []clusterfile.Schema,
	steps []clusterfile.Step) (_ []clusterfile.Step, mistakes []clusterfile.Mistake) {
	c.schemas = map[string]schemaChange{}
	p := &schemaPlanner{remote: c.Registry, copy: dryrun.New(), loaded: map[string]bool{}, changes: c.schemas,
		wanted: map[string]clusterfile.Schema{}, results: map[string]error{}}
	for _, s := range schemas {
		p.wanted[s.Subject] = s
	}
	for _, s := range schemas {
		if err := p.load(ctx, s.Subject); err != nil { // an unreachable registry is reported once
			return nil, []clusterfile.Mistake{schemaMistake(s, err)}
		}
	}
	for _, s := range schemas {
		p.visit(ctx, s)
	}
	deletions := p.deletions(schemas)
	for _, s := range schemas {
		if err := p.results[s.Subject]; err != nil {
			mistakes = append(mistakes, schemaMistake(s, err))
		}
	}

	// Schemas are there before the topics that validate by them, and are deleted while the caller still has its ACLs.
	at := slices.IndexFunc(steps, func(s clusterfile.Step) bool { return s.Action == clusterfile.Delete })
	if at < 0 {
		at = len(steps)
	}
	return slices.Concat(p.steps, steps[:at], deletions, steps[at:]), mistakes
}

func schemaMistake(s clusterfile.Schema, err error) clusterfile.Mistake {
	return clusterfile.Mistake{Line: s.Line, Text: fmt.Sprintf("schema %s: %v", s.Subject, err)}
}

// load copies a subject, with the settings that apply to it.
func (p *schemaPlanner) load(ctx context.Context, subject string) error {
	if p.loaded[subject] {
		return nil
	}
	config, err := p.remote.Config(ctx, subject, true)
	if err != nil {
		return err
	}
	if config.Alias != nil {
		return fmt.Errorf("%s is an alias: write %s", subject, *config.Alias)
	}
	mode, err := p.remote.Mode(ctx, subject, true)
	if err != nil && !client.IsAbsent(err) {
		return err
	}
	entries, err := p.remote.Entries(ctx, subject, true)
	if err != nil && !catalog.IsNotFound(err) {
		return err
	}
	for _, e := range entries {
		if err := p.loadVersion(ctx, e, 0); err != nil {
			return fmt.Errorf("version %d: %w", e.Version, err)
		}
	}
	err = p.copy.SetConfig(subject, config)
	p.copy.SetMode(subject, mode)
	p.loaded[subject] = true
	return err
}

func (p *schemaPlanner) loadVersion(ctx context.Context, e catalog.Entry, depth int) error {
	for _, r := range e.References {
		subject := catalog.Qualify(catalog.ContextOf(e.Subject), r.Subject)
		if _, err := p.copy.Version(subject, r.Version, true); err == nil || depth > schema.MaxReferences {
			continue
		}
		target, err := p.remote.Version(ctx, subject, r.Version, true)
		if err == nil {
			err = p.loadVersion(ctx, target, depth+1)
		}
		if err != nil {
			return err
		}
	}
	return p.copy.Import(e)
}

var errCycle = errors.New("its references lead back to it: give one of them a version")

// visit plans an entry once, after those that it refers to.
func (p *schemaPlanner) visit(ctx context.Context, s clusterfile.Schema) {
	if _, seen := p.results[s.Subject]; !seen && !s.Delete {
		p.results[s.Subject] = errCycle
		p.results[s.Subject] = p.plan(ctx, s)
	}
}

func (p *schemaPlanner) plan(ctx context.Context, s clusterfile.Schema) error {
	if s.File != "" {
		return errors.New("files cannot be read here: put the text under schema")
	}
	var change schemaChange
	step := clusterfile.Step{Action: clusterfile.Change, Kind: clusterfile.OfSchema, Name: s.Subject, Line: s.Line}
	if s.Text != "" && !p.copy.HasSubject(s.Subject, false) {
		step.Action = clusterfile.Create
	}

	if level := catalog.Level(s.Compatibility); level != "" {
		own, err := p.remote.Config(ctx, s.Subject, false)
		if err != nil && !catalog.IsNotFound(err) {
			return err
		}
		if own.Level != level {
			change.level = level
			step.Details = []string{fmt.Sprintf("compatibility: %s -> %s", cmp.Or(own.Level, "(not set)"), level)}
			if err := p.copy.SetConfig(s.Subject, catalog.Config{Level: level}); err != nil {
				return err
			}
		}
	}
	if s.Text != "" {
		details, err := p.register(ctx, s, &change)
		if err != nil {
			return err
		}
		step.Details = append(step.Details, details...)
	}
	if p.changes[s.Subject] = change; len(step.Details) > 0 {
		p.steps = append(p.steps, step)
	}
	return nil
}

// register tries the schema of an entry, and describes the new version if there is one.
func (p *schemaPlanner) register(ctx context.Context, s clusterfile.Schema, change *schemaChange) ([]string, error) {
	request := catalog.Request{Content: catalog.Content{Type: schema.Type(s.Type), Text: s.Text}}
	var details []string
	for _, r := range s.References {
		version, err := p.resolve(ctx, catalog.Qualify(catalog.ContextOf(s.Subject), r.Subject), int32(r.Version))
		if err != nil {
			return nil, fmt.Errorf("reference %s: %w", r.Name, err)
		}
		request.References = append(request.References,
			schema.Reference{Name: r.Name, Subject: r.Subject, Version: version})
		details = append(details, fmt.Sprintf("%s: version %d of %s", r.Name, version, r.Subject))
	}
	e, isNew, err := p.copy.Register(s.Subject, request)
	if change.version = e.Version; !isNew {
		return nil, err
	}
	change.request = &request
	return slices.Insert(details, 0, fmt.Sprintf("new version %d (%s)", e.Version, e.Type)), nil
}

// resolve returns the version that a reference will mean.
func (p *schemaPlanner) resolve(ctx context.Context, subject string, version int32) (int32, error) {
	if err := p.load(ctx, subject); err != nil {
		return 0, err
	}
	if _, err := p.copy.Version(subject, version, false); err == nil {
		return version, nil
	}
	if s, inFile := p.wanted[subject]; inFile {
		p.visit(ctx, s)
	}
	if err := p.results[subject]; errors.Is(err, errCycle) {
		return 0, errCycle
	} else if err != nil {
		return 0, fmt.Errorf("fix %s first", subject)
	}
	v, err := p.copy.Version(subject, cmp.Or(version, p.changes[subject].version, catalog.Latest), false)
	return v.Version, err
}

// deletions returns the steps that delete subjects, each before those that it refers to.
func (p *schemaPlanner) deletions(schemas []clusterfile.Schema) (steps []clusterfile.Step) {
	for before := -1; before < len(steps); {
		before = len(steps)
		for _, s := range schemas {
			if !s.Delete || !p.copy.HasSubject(s.Subject, false) {
				continue
			}
			var live []int32
			for _, v := range p.copy.Versions(s.Subject, catalog.Filter{}) {
				live = append(live, v.Version)
			}
			p.results[s.Subject] = p.copy.SoftDelete(s.Subject, 0)
			if p.results[s.Subject] == nil {
				p.changes[s.Subject] = schemaChange{deleted: live}
				steps = append(steps, clusterfile.Step{Action: clusterfile.Delete, Kind: clusterfile.OfSchema,
					Name: s.Subject, Line: s.Line, Details: []string{"all versions; records stay readable"}})
			}
		}
	}
	return steps
}

// PlanSchemaDeletion plans to delete versions of a subject, which are in ascending order.
func PlanSchemaDeletion(subject string, versions []int32, permanent bool) (p plan.Plan) {
	var what string
	switch n := len(versions); n {
	case 0:
		return p
	case 1:
		what = fmt.Sprintf("version %d of subject %s", versions[0], subject)
	default:
		what = fmt.Sprintf("%d versions of subject %s, from %d to %d", n, subject, versions[0], versions[n-1])
	}

	if permanent {
		p.Remove("%s, permanently: clients may no longer be able to decode the records", what)
	} else {
		p.Remove("%s; the records stay readable", what)
	}
	return p
}

// changeSchema takes a step of PlanSchemas.
func (c *Cluster) changeSchema(ctx context.Context, step clusterfile.Step) error {
	if step.Action == clusterfile.Delete {
		return c.Registry.Delete(ctx, step.Name, 0, false)
	}
	change := c.schemas[step.Name]
	if change.level != "" {
		if err := c.Registry.SetConfig(ctx, step.Name, catalog.Config{Level: change.level}); err != nil {
			return err
		}
	}
	if change.request == nil {
		return nil
	}
	e, err := c.Registry.Register(ctx, step.Name, *change.request)
	if err == nil && e.Version != 0 && e.Version != change.version { // later steps refer to the planned number
		return fmt.Errorf("it became version %d, not %d: the subject has changed meanwhile", e.Version, change.version)
	}
	return err
}
