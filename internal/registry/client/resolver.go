package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

// SchemaByID implements serde.Resolver.
func (c *Client) SchemaByID(ctx context.Context, id int32, subject string) (schema.Source, error) {
	return c.resolve(ctx, fmt.Sprintf("/schemas/ids/%d", id), subject)
}

// SchemaByGUID implements serde.Resolver.
func (c *Client) SchemaByGUID(ctx context.Context, guid string) (schema.Source, error) {
	return c.resolve(ctx, "/schemas/guids"+segment(guid), "")
}

func (c *Client) resolve(ctx context.Context, path, subject string) (source schema.Source, err error) {
	// Varve also returns a permanently deleted schema, with its dependencies in place of references.
	found, err := get[struct {
		catalog.Entry
		Dependencies []schema.Dependency `json:"dependencies"`
	}](ctx, c, path, "subject", subject, "permanent", true)
	e, err := typed(found.Entry, err)
	if err == nil {
		e.Subject = cmp.Or(e.Subject, subject)
		source, err = c.Source(ctx, e)
		source.Dependencies = append(source.Dependencies, found.Dependencies...)
	}
	switch {
	case catalog.IsNotFound(err):
		return source, serde.NotFound(err)
	case Status(err) == http.StatusForbidden:
		return source, serde.ErrForbidden
	}
	return source, err
}

// Source fetches the dependencies of a registered schema.
func (c *Client) Source(ctx context.Context, e catalog.Entry) (schema.Source, error) {
	source := schema.Source{Type: e.Type, Text: e.Text, Lenient: true}
	seen, size := map[string]bool{}, len(e.Text)

	var add func(subject string, references []schema.Reference) error
	add = func(subject string, references []schema.Reference) error {
		for _, r := range references {
			if seen[r.Name] {
				continue
			}
			seen[r.Name] = true
			r.Subject = catalog.Qualify(catalog.ContextOf(subject), r.Subject)
			target, err := c.Version(ctx, r.Subject, r.Version, true)
			if err != nil {
				return fmt.Errorf("reference to version %d of %s: %w", r.Version, r.Subject, err)
			}
			if size += len(target.Text); size > schema.MaxTotalBytes || len(seen) > schema.MaxReferences {
				return fmt.Errorf("its references are %w", schema.ErrTooLarge)
			}
			if err := add(r.Subject, target.References); err != nil {
				return err
			}
			source.Dependencies = append(source.Dependencies, schema.Dependency{Name: r.Name, Text: target.Text})
		}
		return nil
	}
	err := add(e.Subject, e.References)
	return source, err
}
