package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

// minPageSize is below the length at which any known registry cuts a list off.
const minPageSize = 100

// list returns a whole list, sorted. Some registries cut it off without a sign, and some ignore the offset.
func list[T cmp.Ordered](ctx context.Context, c *Client, path string, query ...any) ([]T, error) {
	all := []T{}
	for paged := query; ; paged = append(slices.Clip(query), "offset", len(all)) {
		page, err := get[[]T](ctx, c, path, paged...)
		if err != nil {
			return nil, err
		}
		before := len(all)
		all = append(all, page...)
		slices.Sort(all)
		if all = slices.Compact(all); len(page) < minPageSize || len(all) == before {
			return all, nil
		}
	}
}

// versionPath returns the path of a version, or of all versions for 0.
func versionPath(subject string, version int32) string {
	path := "/subjects" + segment(subject) + "/versions"
	switch version {
	case 0:
		return path
	case catalog.Latest:
		return path + "/latest"
	}
	return fmt.Sprintf("%s/%d", path, version)
}

// typed fills in the type that registries leave out.
func typed(e catalog.Entry, err error) (catalog.Entry, error) {
	e.Type = cmp.Or(e.Type, schema.Avro)
	return e, err
}

// Contexts lists the contexts.
func (c *Client) Contexts(ctx context.Context) ([]string, error) {
	return list[string](ctx, c, "/contexts")
}

// Subjects lists the subjects with a prefix. Here and below, deleted includes what is soft-deleted.
func (c *Client) Subjects(ctx context.Context, prefix string, deleted bool) ([]string, error) {
	return list[string](ctx, c, "/subjects", "subjectPrefix", prefix, "deleted", deleted)
}

// Versions lists the numbers of a subject's versions.
func (c *Client) Versions(ctx context.Context, subject string, deleted bool) ([]int32, error) {
	return list[int32](ctx, c, versionPath(subject, 0), "deleted", deleted)
}

// Version returns a version, which may be catalog.Latest.
func (c *Client) Version(ctx context.Context, subject string, version int32, deleted bool) (catalog.Entry, error) {
	return typed(get[catalog.Entry](ctx, c, versionPath(subject, version), "deleted", deleted))
}

// Entries returns all versions of a subject, oldest first.
func (c *Client) Entries(ctx context.Context, subject string, deleted bool) ([]catalog.Entry, error) {
	numbers, err := c.Versions(ctx, subject, deleted)
	if err != nil {
		return nil, err
	}
	live := numbers
	if deleted { // few registries mark deleted versions
		if live, err = c.Versions(ctx, subject, false); err != nil && !catalog.IsNotFound(err) {
			return nil, err
		}
	}
	entries := make([]catalog.Entry, len(numbers))
	for i, number := range numbers {
		if entries[i], err = c.Version(ctx, subject, number, deleted); err != nil {
			return nil, fmt.Errorf("version %d: %w", number, err)
		}
		_, isLive := slices.BinarySearch(live, number)
		entries[i].Deleted = !isLive
	}
	return entries, nil
}

// Schema returns the schema with an id. Varve also returns one that is permanently deleted.
func (c *Client) Schema(ctx context.Context, key catalog.SchemaKey) (catalog.Entry, error) {
	return typed(get[catalog.Entry](ctx, c, fmt.Sprintf("/schemas/ids/%d", key.ID),
		"subject", catalog.Qualify(key.Context, ""), "permanent", true))
}

// EntriesByID returns the versions that have an id. subject chooses the context, and may be empty.
func (c *Client) EntriesByID(ctx context.Context, id int32, subject string, deleted bool) ([]catalog.Entry, error) {
	entries, err := get[[]catalog.Entry](ctx, c, fmt.Sprintf("/schemas/ids/%d/versions", id), "subject", subject,
		"deleted", deleted)
	for i := 0; i < len(entries) && err == nil; i++ {
		entries[i], err = c.Version(ctx, entries[i].Subject, entries[i].Version, deleted)
	}
	return entries, err
}

// ReferencedBy returns the ids of the schemas that refer to a version.
func (c *Client) ReferencedBy(ctx context.Context, subject string, version int32) ([]int32, error) {
	return list[int32](ctx, c, versionPath(subject, version)+"/referencedby")
}

// Register adds a version unless the subject has the schema. Older registries return only its id.
func (c *Client) Register(ctx context.Context, subject string, r catalog.Request) (catalog.Entry, error) {
	return typed(call[catalog.Entry](ctx, c, http.MethodPost, versionPath(subject, 0), r, "normalize", r.Normalize))
}

// Lookup returns the version of a subject that has a schema.
func (c *Client) Lookup(ctx context.Context, subject string, r catalog.Request, deleted bool) (catalog.Entry, error) {
	return typed(call[catalog.Entry](ctx, c, http.MethodPost, "/subjects"+segment(subject), r,
		"normalize", r.Normalize, "deleted", deleted))
}

// Compatibility is the result of a check.
type Compatibility struct {
	IsCompatible bool     `json:"is_compatible"`
	Messages     []string `json:"messages"`
}

// CheckCompatibility checks a schema against a version, or for 0 as a registration would.
func (c *Client) CheckCompatibility(ctx context.Context, subject string, version int32,
	r catalog.Request) (Compatibility, error) {
	return call[Compatibility](ctx, c, http.MethodPost, "/compatibility"+versionPath(subject, version), r,
		"verbose", true, "normalize", r.Normalize)
}

// Delete deletes a version, or the whole subject for 0. A permanent deletion includes the soft one before it.
func (c *Client) Delete(ctx context.Context, subject string, version int32, permanent bool) error {
	path := "/subjects" + segment(subject)
	if version == catalog.Latest { // the soft deletion changes which one that is
		live, err := c.Versions(ctx, subject, false) // unlike Version, it searches no other context
		if err != nil {
			return err
		}
		path = versionPath(subject, slices.Max(append(live, version)))
	} else if version != 0 {
		path = versionPath(subject, version)
	}
	err := c.send(ctx, http.MethodDelete, path, nil)
	if !permanent || err != nil && !catalog.IsNotFound(err) {
		return err
	}
	return c.send(ctx, http.MethodDelete, path, nil, "permanent", true)
}

// configBody is a config as it is written: the level has another name then.
type configBody struct {
	catalog.Config
	Compatibility catalog.Level `json:"compatibility,omitempty"`
}

// Config returns the config of a scope: a subject, a context, or "" for the registry. Unless inherited, it is an
// error if the scope has none of its own.
func (c *Client) Config(ctx context.Context, scope string, inherited bool) (catalog.Config, error) {
	body, err := get[configBody](ctx, c, "/config"+segment(scope), "defaultToGlobal", inherited)
	body.Level = cmp.Or(body.Level, body.Compatibility)
	return body.Config, err
}

// SetConfig changes the fields that are set in config.
func (c *Client) SetConfig(ctx context.Context, scope string, config catalog.Config) error {
	body := configBody{config, config.Level}
	body.Level = ""
	return c.send(ctx, http.MethodPut, "/config"+segment(scope), body)
}

type modeBody struct {
	Mode catalog.Mode `json:"mode"`
}

// Mode is like Config.
func (c *Client) Mode(ctx context.Context, scope string, inherited bool) (catalog.Mode, error) {
	body, err := get[modeBody](ctx, c, "/mode"+segment(scope), "defaultToGlobal", inherited)
	return body.Mode, err
}

// SetMode sets the mode of a scope; an empty one removes it. force permits IMPORT where there are schemas.
func (c *Client) SetMode(ctx context.Context, scope string, mode catalog.Mode, force bool) error {
	if mode == "" {
		return c.send(ctx, http.MethodDelete, "/mode"+segment(scope), nil)
	}
	return c.send(ctx, http.MethodPut, "/mode"+segment(scope), modeBody{mode}, "force", force)
}

type maxIDBody struct {
	MaxID int32 `json:"maxId"`
}

// MaxID returns the highest id in the context of an existing schema, or 0 if the registry does not tell.
func (c *Client) MaxID(ctx context.Context, key catalog.SchemaKey) (int32, error) {
	body, err := get[maxIDBody](ctx, c, fmt.Sprintf("/schemas/ids/%d", key.ID),
		"subject", catalog.Qualify(key.Context, ""), "fetchMaxId", true)
	return body.MaxID, err
}

// ReserveIDs keeps a context from giving new schemas the ids up to that of last. Only Varve has this operation.
func (c *Client) ReserveIDs(ctx context.Context, last catalog.SchemaKey) error {
	path := "/varve/reserved-ids"
	if last.Context != catalog.DefaultContext {
		path = "/contexts" + segment(last.Context) + path
	}
	err := c.send(ctx, http.MethodPut, path, maxIDBody{last.ID})
	if IsAbsent(err) {
		return fmt.Errorf("this registry cannot reserve the ids that are not imported: upgrade its brokers (%w)", err)
	}
	return err
}
