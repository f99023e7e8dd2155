package registry_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"varve/internal/registry/catalog"
	"varve/internal/registry/serde"
)

func TestEachOperationNeedsItsPermission(t *testing.T) {
	t.Parallel()
	const s, read, admin = "t-value", "READ t,WRITE t", "ALTER kafka-cluster"
	for _, has := range []string{"READ t", "WRITE t", "DELETE t", "ALTER_CONFIGS t", admin, "READ t-value"} {
		f, ctx := start(t)
		u, guid := allowed(has), f.registers(s, record(), 1, 1).GUID
		needs := func(anyOf string) func(any, error) {
			return func(_ any, err error) {
				t.Helper()
				denied := !slices.Contains(strings.Split(anyOf, ","), has)
				if denied != (catalog.CodeOf(err) == catalog.Forbidden) || denied && len(u.audit) != 1 {
					t.Errorf("with %s: %v, audited %q", has, err, u.audit)
				}
				u.audit = nil
			}
		}
		needs(read)(f.Version(ctx, u, s, 1, false))
		needs(read)(f.Versions(ctx, u, s, catalog.Filter{}))
		needs(read)(f.ReferencedBy(ctx, u, s, 1))
		needs(read)(f.LatestWithMetadata(ctx, u, s, nil, false))
		needs(read)(f.Lookup(ctx, u, s, record(), false))
		needs(read)(f.CheckCompatibility(ctx, u, s, 0, record()))
		needs(read)(f.SchemaByID(ctx, u, 1, ""))
		needs(read)(f.SchemaByGUID(ctx, u, guid))
		needs(read)(f.VersionsByID(ctx, u, 1, "", false))
		needs(read)(f.Config(ctx, u, s, true))
		needs(read)(f.Mode(ctx, u, s, true))
		needs("WRITE t")(f.Register(ctx, u, s, record()))
		needs("DELETE t")(f.DeleteVersion(ctx, u, s, 1, false))
		needs("DELETE t")(f.DeleteSubject(ctx, u, s, false))
		needs("ALTER_CONFIGS t")(nil, f.SetConfig(ctx, u, s, catalog.Config{Level: catalog.None}))
		needs("ALTER_CONFIGS t")(f.DeleteConfig(ctx, u, s))
		needs("ALTER_CONFIGS t,"+admin)(nil, f.SetMode(ctx, u, s, catalog.ReadOnly, false))
		needs("ALTER_CONFIGS t," + admin)(f.DeleteMode(ctx, u, s))
		needs(admin)(nil, f.SetMode(ctx, u, s, "import", true))
		needs(admin)(f.Register(ctx, u, s, withID(record(), 9, 9)))
		needs(admin)(nil, f.SetConfig(ctx, u, ":.x:", catalog.Config{Level: catalog.None}))
		needs(admin)(nil, f.SetMode(ctx, u, "", catalog.ReadOnly, false))
	}
}

func TestNothingLeaksFromOtherSubjects(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	u := allowed("WRITE mine", "ALTER_CONFIGS mine", "DELETE mine")
	f.registers("secret", record("salary"), 1, 1)
	f.registers("mine", wrapper("R", "secret", 1), 2, 1)
	f.registers("theirs", wrapper("R", "secret", 1), 2, 1)
	f.registers(":.x:theirs", wrapper("WR", ":.:mine", 1), 1, 1)

	f.is(len(must(f.Schemas(ctx, u, catalog.Filter{Prefix: catalog.AllContexts}))), 1)
	f.is(must(f.Contexts(ctx, u)), "[.]")
	f.is(must(f.SubjectsByID(ctx, u, 2, "", true)), "[mine]")
	f.is(must(f.SchemaByID(ctx, u, 2, "theirs")).Subject, "mine")
	f.is(must(f.ReferencedBy(ctx, u, "mine", 1)), "[]")
	f.is(strings.Contains(f.fails(catalog.Forbidden)(f.SchemaByID(ctx, u, 1, "mine")), "secret"), false)
	f.is(strings.Contains(f.fails(catalog.StillReferenced)(f.DeleteSubject(ctx, u, "mine", false)), "theirs"), false)
	_, err := f.Resolver(u).SchemaByID(ctx, 1, "mine")
	f.is(errors.Is(err, serde.ErrForbidden), true)
	for _, r := range []catalog.Request{wrapper("R", "secret", 1), wrapper("R", "none", 1), wrapper("WR", "mine", 1)} {
		f.fails(catalog.Forbidden)(f.Register(ctx, u, "mine-key", r))
		f.fails(catalog.Forbidden)(f.CheckCompatibility(ctx, u, "mine", 0, r))
	}

	check(f.SetConfig(ctx, u, "mine", catalog.Config{Level: catalog.Forward}))
	empty := text(strings.Replace(wrapper("R", "", 0).Text, `"R"`, record().Text, 1))
	f.is(strings.Contains(f.fails(catalog.Incompatible)(f.Register(ctx, root, "mine", empty)), "salary"), true)
	f.is(strings.Contains(f.fails(catalog.Incompatible)(f.Register(ctx, u, "mine", empty)), "salary"), false)
}

func TestAliases(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	u, alias := allowed("WRITE a", "ALTER_CONFIGS a", "DELETE a"), catalog.Config{Alias: new("target")}
	f.fails(catalog.Forbidden)(nil, f.SetConfig(ctx, u, "a", alias))
	check(f.SetConfig(ctx, root, "a", alias))
	f.is(f.registers("a", record(), 1, 1).Subject, "target")
	f.is(must(f.Version(ctx, root, "a", 1, false)).Subject, "target")
	f.fails(catalog.Forbidden)(f.Version(ctx, u, "a", 1, false))
	f.fails(catalog.Forbidden)(f.Register(ctx, u, "a", record()))
	f.fails(catalog.Forbidden)(f.DeleteSubject(ctx, u, "a", false))
	check(f.SetConfig(ctx, u, "a", catalog.Config{Alias: new("")}))
	f.fails(catalog.SubjectNotFound)(f.Version(ctx, u, "a", 1, false))
}

func TestChangesAreAudited(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	u := allowed("WRITE s", "DELETE s")
	must(f.Register(ctx, u, "s", record()))
	must(f.Register(ctx, u, "s", record()))
	f.fails(catalog.Incompatible)(f.Register(ctx, u, "s", record("a")))
	must(f.DeleteVersion(ctx, u, "s", catalog.Latest, false))
	f.is(u.audit, []string{`register version 1 with id 1: "s"`, `register: "s" (error 40901)`,
		`soft-delete version 1: "s"`})
}

func TestSchemaWithoutSubjectResolvesForAdministrators(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	f.log.state.Apply(catalog.Change{Schema: &catalog.Schema{Context: ".", ID: 1, Content: record().Content}})
	f.is(must(f.SchemaByID(ctx, allowed("ALTER kafka-cluster"), 1, "")).Text, record().Text)
	f.fails(catalog.Forbidden)(f.SchemaByID(ctx, allowed("READ s"), 1, "s"))
}
