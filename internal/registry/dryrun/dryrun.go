// Package dryrun tries changes on a copy of a registry in memory, by the brokers' own rules. Unlike the REST API's
// check, it can try a change that depends on earlier ones.
package dryrun

import (
	"errors"
	"math"

	"varve/internal/registry/catalog"
	"varve/internal/registry/formats"
	"varve/internal/registry/schema"
)

// A Registry is not safe for concurrent use.
type Registry struct {
	*catalog.State
	usedIDs int32
}

// New returns an empty registry.
func New() *Registry { return &Registry{State: catalog.NewState()} }

// Import adds a version as it is, whatever the subject's mode. Its references must be there.
func (r *Registry) Import(e catalog.Entry) error {
	if e.ID < 1 || e.Version < 1 {
		return errors.New("ids and versions must be positive")
	}
	if _, err := catalog.ParseSubject(e.Subject); err != nil {
		return err
	}
	mode, _ := r.Mode(e.Subject, false) // empty if it has none
	defer r.SetMode(e.Subject, mode)
	r.SetMode(e.Subject, catalog.Import)

	_, _, err := r.Register(e.Subject, catalog.Request{Content: e.Content, ID: e.ID, Version: e.Version, GUID: e.GUID,
		AllowOpaque: true})
	if err == nil && e.Deleted {
		r.Apply(catalog.Change{
			Version: &catalog.Version{Subject: e.Subject, Version: e.Version, ID: e.ID, Deleted: catalog.Soft}})
	}
	return err
}

// Register registers a schema. The id of a new one is made up.
func (r *Registry) Register(subject string, request catalog.Request) (e catalog.Entry, isNew bool, err error) {
	nextID := func(string) (int32, error) {
		r.usedIDs++
		return math.MaxInt32 - r.usedIDs, nil // far from those that may be imported later
	}
	e, changes, err := catalog.Register(r.State, env{r.State}, nextID, subject, request)
	r.Apply(changes...)
	return e, len(changes) > 0, err
}

// SoftDelete deletes a version, or the whole subject for 0.
func (r *Registry) SoftDelete(subject string, version int32) (err error) {
	var changes []catalog.Change
	if version == 0 {
		_, changes, err = catalog.DeleteSubject(r.State, subject, false)
	} else {
		_, changes, err = catalog.DeleteVersion(r.State, subject, version, false)
	}
	r.Apply(changes...)
	return err
}

// SetConfig changes the fields that are set in config.
func (r *Registry) SetConfig(scope string, config catalog.Config) error {
	changes, err := catalog.SetConfig(r.State, scope, config)
	r.Apply(changes...)
	return err
}

// SetMode sets a mode; an empty one removes it.
func (r *Registry) SetMode(scope string, mode catalog.Mode) {
	r.Apply(catalog.Change{Mode: &catalog.ModeChange{Scope: scope, Mode: mode}})
}

// env is a catalog.Env without caches and permissions.
type env struct{ state *catalog.State }

func (env) AuthorizeReference(string) error { return nil }

func (env) Parse(source schema.Source) (schema.Schema, error) { return formats.Parse(source) }

func (e env) Parsed(stored *catalog.Schema) (schema.Schema, error) {
	source, err := e.state.Source(stored)
	if err != nil {
		return nil, err
	}
	return formats.Parse(source)
}

func (e env) Compare(c catalog.Comparison) ([]schema.Incompatibility, error) {
	old, err := e.Parsed(c.Old)
	if err != nil {
		return nil, err
	}
	if c.Backward {
		return c.New.CanRead(old, c.Policy), nil
	}
	return old.CanRead(c.New, c.Policy), nil
}
