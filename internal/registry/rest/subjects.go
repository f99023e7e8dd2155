package rest

import (
	"context"
	"encoding/json"
	"net/http"

	"varve/internal/registry/catalog"
)

func (r *request) decodeSchema(ctx context.Context) (catalog.Request, error) {
	var body struct {
		catalog.Request
		AddTags    []json.RawMessage `json:"schemaTagsToAdd"`
		RemoveTags []json.RawMessage `json:"schemaTagsToRemove"`
	}
	err := r.decode(ctx, &body)
	// Tags select the fields that clients encrypt, so they must not be dropped silently.
	if err == nil && len(body.AddTags)+len(body.RemoveTags) > 0 {
		err = catalog.Errorf(catalog.InvalidSchema, "schemaTagsToAdd and schemaTagsToRemove are not supported: "+
			"write the tags into the schema or its metadata")
	}
	body.Normalize = r.flag("normalize")
	return body.Request, err
}

func (r *request) register(ctx context.Context) (any, error) {
	body, err := r.decodeSchema(ctx)
	if err != nil {
		return nil, err
	}
	e, err := r.Service.Register(ctx, r.caller, r.subject(), body)
	return r.formatted(ctx, e, err)
}

func (r *request) lookUp(ctx context.Context) (any, error) {
	body, err := r.decodeSchema(ctx)
	if err != nil {
		return nil, err
	}
	e, err := r.Service.Lookup(ctx, r.caller, r.subject(), body, r.flag("deleted"))
	return r.formatted(ctx, e, err)
}

func (r *request) checkCompatibility(ctx context.Context) (any, error) {
	body, err := r.decodeSchema(ctx)
	if err != nil {
		return nil, err
	}
	messages, err := r.Service.CheckCompatibility(ctx, r.caller, r.subject(), r.version, body)
	result := object{"is_compatible": len(messages) == 0}
	if r.flag("verbose") {
		result["messages"] = append([]string{}, messages...)
	}
	return result, err
}

func (r *request) listSubjects(ctx context.Context) (any, error) {
	if err := r.beginScan(ctx); err != nil {
		return nil, err
	}
	subjects, err := r.Service.Subjects(ctx, r.caller, r.filter(catalog.AllContexts))
	return page(r, subjects), err
}

func (r *request) listVersions(ctx context.Context) (any, error) {
	versions, err := r.Service.Versions(ctx, r.caller, r.subject(), r.filter(""))
	return page(r, versions), err
}

func (r *request) getVersion(ctx context.Context) (any, error) {
	e, err := r.Service.Version(ctx, r.caller, r.subject(), r.version, r.flag("deleted"))
	return r.formatted(ctx, e, err)
}

func (r *request) getVersionText(ctx context.Context) (any, error) {
	e, err := r.Service.Version(ctx, r.caller, r.subject(), r.version, r.flag("deleted"))
	e, err = r.formatted(ctx, e, err)
	return rawText(e.Text), err
}

func (r *request) getVersionByMetadata(ctx context.Context) (any, error) {
	keys, values := r.query["key"], r.query["value"]
	if len(keys) != len(values) {
		return nil, catalog.Errorf(http.StatusBadRequest, "Give one parameter value for each parameter key")
	}
	properties := map[string]string{}
	for i, key := range keys {
		properties[key] = values[i]
	}
	e, err := r.Service.LatestWithMetadata(ctx, r.caller, r.subject(), properties, r.flag("deleted"))
	return r.formatted(ctx, e, err)
}

func (r *request) listReferrers(ctx context.Context) (any, error) {
	ids, err := r.Service.ReferencedBy(ctx, r.caller, r.subject(), r.version)
	return page(r, ids), err
}

func (r *request) deleteSubject(ctx context.Context) (any, error) {
	return r.Service.DeleteSubject(ctx, r.caller, r.subject(), r.flag("permanent"))
}

func (r *request) deleteVersion(ctx context.Context) (any, error) {
	return r.Service.DeleteVersion(ctx, r.caller, r.subject(), r.version, r.flag("permanent"))
}
