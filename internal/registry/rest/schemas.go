package rest

import (
	"context"
	"errors"
	"slices"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

// formatted applies the parameter format to the result of a look-up.
func (r *request) formatted(ctx context.Context, e catalog.Entry, err error) (catalog.Entry, error) {
	if format := r.query.Get("format"); err == nil && format != "" {
		e.Text, err = r.Service.Format(ctx, e, format)
	}
	return e, err
}

func (r *request) scan(ctx context.Context, f catalog.Filter) ([]catalog.Entry, error) {
	if err := r.beginScan(ctx); err != nil {
		return nil, err
	}
	return r.Service.Schemas(ctx, r.caller, f)
}

func (r *request) getSchema(ctx context.Context) (any, error) {
	if r.flag("permanent") { // only Varve's commands send it
		if err := r.Service.CheckKnown(ctx, r.caller, r.id, r.subjectHint()); err != nil {
			return nil, err
		}
	}

	e, err := r.Service.SchemaByID(ctx, r.caller, r.id, r.subjectHint())
	if catalog.CodeOf(err) == catalog.SchemaNotFound && r.flag("permanent") {
		return deletedSchema(r.Service.Resolver(r.caller).SchemaByID(ctx, r.id, r.subjectHint()))
	}
	if e, err = r.formatted(ctx, e, err); err != nil || !r.flag("fetchMaxId") {
		return e, err
	}
	all, err := r.scan(ctx, catalog.Filter{Prefix: catalog.Qualify(e.Key().Context, ""), Deleted: true})
	maxID := e.ID
	for _, other := range all {
		maxID = max(maxID, other.ID)
	}
	return struct {
		catalog.Entry
		MaxID int32 `json:"maxId"`
	}{e, maxID}, err
}

func (r *request) getSchemaText(ctx context.Context) (any, error) {
	e, err := r.Service.SchemaByID(ctx, r.caller, r.id, r.subjectHint())
	e, err = r.formatted(ctx, e, err)
	return rawText(e.Text), err
}

func (r *request) listSubjectsOfID(ctx context.Context) (any, error) {
	subjects, err := r.Service.SubjectsByID(ctx, r.caller, r.id, r.subjectHint(), r.flag("deleted"))
	return page(r, subjects), err
}

func (r *request) listVersionsOfID(ctx context.Context) (any, error) {
	type subjectVersion struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}
	versions, err := r.Service.VersionsByID(ctx, r.caller, r.id, r.subjectHint(), r.flag("deleted"))
	items := make([]subjectVersion, len(versions))
	for i, v := range versions {
		items[i] = subjectVersion{v.Subject, v.Version}
	}
	return page(r, items), err
}

func (r *request) getSchemaByGUID(ctx context.Context) (any, error) {
	e, err := r.Service.SchemaByGUID(ctx, r.caller, r.pathValue("{guid}"))
	if catalog.IsNotFound(err) && r.flag("permanent") {
		return deletedSchema(r.Service.Resolver(r.caller).SchemaByGUID(ctx, r.pathValue("{guid}")))
	}
	return r.formatted(ctx, e, err)
}

// deletedSchema is the response for a permanently deleted schema. It has the texts of its references, since their
// versions may be gone, too.
func deletedSchema(src schema.Source, err error) (any, error) {
	switch {
	case errors.Is(err, serde.ErrNotFound):
		return nil, catalog.Errorf(catalog.SchemaNotFound, "Schema not found")
	case errors.Is(err, serde.ErrForbidden):
		return nil, catalog.Errorf(catalog.Forbidden, "%v", err)
	}
	dependencies := []object{}
	for _, d := range src.Dependencies {
		dependencies = append(dependencies, object{"name": d.Name, "text": d.Text})
	}
	return object{"schemaType": src.Type, "schema": src.Text, "dependencies": dependencies}, err
}

func (r *request) listIDsOfGUID(ctx context.Context) (any, error) {
	found, err := r.Service.SchemaByGUID(ctx, r.caller, r.pathValue("{guid}"))
	if err != nil {
		return nil, err
	}
	all, err := r.scan(ctx, catalog.Filter{Prefix: catalog.AllContexts, Deleted: true})
	keys := []catalog.SchemaKey{found.Key()}
	for _, e := range all {
		if e.GUID == found.GUID && !slices.Contains(keys, e.Key()) {
			keys = append(keys, e.Key())
		}
	}
	return page(r, keys), err
}

func (r *request) listTypes(context.Context) (any, error) {
	return []schema.Type{schema.JSON, schema.Protobuf, schema.Avro}, nil
}

func (r *request) listSchemas(ctx context.Context) (any, error) {
	all, err := r.scan(ctx, r.filter(""))
	if kind := r.query.Get("ruleType"); kind != "" {
		all = slices.DeleteFunc(all, func(e catalog.Entry) bool { return !hasRule(e.RuleSet, kind) })
	}
	return page(r, all), err
}

func hasRule(set *catalog.RuleSet, kind string) bool {
	return set != nil && slices.ContainsFunc(slices.Concat(set.MigrationRules, set.DomainRules, set.EncodingRules),
		func(rule catalog.Rule) bool { return rule.Type == kind })
}
