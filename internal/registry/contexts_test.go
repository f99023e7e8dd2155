package registry_test

import (
	"context"
	"errors"
	"testing"

	"varve/internal/registry/catalog"
)

func (f *fixture) deletePermanently(subject string) {
	must(f.DeleteSubject(f.t.Context(), root, subject, false))
	must(f.DeleteSubject(f.t.Context(), root, subject, true))
}

func TestDeletedIDDoesNotResolveToAnotherContextsSchema(t *testing.T) {
	t.Parallel()
	for deleted, other := range map[string]string{"s": ":.x:s", ":.x:s": "t"} {
		f, ctx := start(t)
		f.registers(deleted, text(`"int"`), 1, 1)
		f.registers(other, text(`"string"`), 1, 1)
		f.deletePermanently(deleted)
		f.fails(catalog.SchemaNotFound)(f.SchemaByID(ctx, root, 1, "s"))

		f.registers(":.y:s", text(`"int"`), 1, 1) // the subject has moved
		f.is(must(f.SchemaByID(ctx, root, 1, "s")).Subject, ":.y:s")
	}
}

func TestOutageDoesNotResolveToAnotherContextsSchema(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	f.registers("a", text(`"int"`), 1, 1)
	f.registers("b", text(`"string"`), 2, 1)
	f.registers(":.x:s", record(), 1, 1)
	f.log.inject(func(context.Context) error { return errors.New("refused") })
	f.peer().registers(":.x:s", record("a?"), 2, 2)

	f.fails(catalog.Unavailable)(f.SchemaByID(ctx, root, 2, "s"))
	f.is(must(f.SchemaByID(ctx, root, 1, "s")).Subject, ":.x:s")
	f.is(must(f.SchemaByID(ctx, root, 2, "topic-value")).Subject, "b")
}

func TestUnqualifiedSubjectIsFoundInAnotherContext(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	r := withProperty(record(), "k", "v")
	f.registers(":.x:s", r, 1, 1)
	f.is(must(f.Version(ctx, root, "s", 1, false)).Subject, ":.x:s")
	f.is(must(f.Lookup(ctx, root, "s", r, false)).Subject, ":.x:s")
	f.is(must(f.LatestWithMetadata(ctx, root, "s", r.Metadata.Properties, false)).Subject, ":.x:s")
	f.fails(catalog.SubjectNotFound)(f.Version(ctx, root, ":.:s", 1, false))
	f.fails(catalog.SubjectNotFound)(f.Version(ctx, root, ":.y:s", 1, false))

	// From now on, consumers of s take id 1 for another schema.
	f.registers("s", text(`"int"`), 1, 1)
	f.fails(catalog.SchemaNotFound)(f.Lookup(ctx, root, "s", r, false))
	f.deletePermanently("s")
	f.fails(catalog.SubjectNotFound)(f.Lookup(ctx, root, "s", r, false))
}
