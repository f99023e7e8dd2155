package registry_test

import (
	"crypto/md5"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

func TestSubjectsShareIDsWithinAContext(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	first := f.registers("a", text(`{"type": "string"}`), 1, 1)
	f.is(first.GUID, uuid.UUID(md5.Sum([]byte(`"string"`))))
	f.registers(":.:a", text(`"string"`), 1, 1)
	f.registers("b", text(`"string"`), 1, 1)
	f.registers(":.x:c", text(`"int"`), 1, 1)
	f.is(f.registers(":.x:a", text(`"string"`), 2, 1).GUID, first.GUID)

	for hint, want := range map[string]string{"": "a", "b": "b", "other": "a", "c": ":.x:c", ":.x:": ":.x:c"} {
		f.is(must(f.SchemaByID(ctx, root, 1, hint)).Subject, want)
	}
	f.fails(catalog.SchemaNotFound)(f.SchemaByID(ctx, root, 2, ""))
	f.is(must(f.SchemaByGUID(ctx, root, strings.ToUpper(first.GUID))).Text, `"string"`)
	f.is(must(f.SubjectsByID(ctx, root, 1, "", false)), "[a b]")
	f.is(must(f.Contexts(ctx, root)), "[. .x]")
	for prefix, want := range map[string]string{"": "[a b]", ":.x:": "[:.x:a :.x:c]", ":*:a": "[:.x:a a]"} {
		f.is(must(f.Subjects(ctx, root, catalog.Filter{Prefix: prefix})), want)
	}
	f.fails(catalog.SchemaNotFound)(f.Lookup(ctx, root, "a", text(`"int"`), false))
	f.fails(catalog.SubjectNotFound)(f.Lookup(ctx, root, "z", text(`"string"`), false))
}

func TestNormalize(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	ab, ba := text(`{"type":"int","a":1,"b":2}`), text(`{"type":"int","b":2,"a":1}`)
	f.registers("plain", ab, 1, 1)
	f.registers("plain", ba, 2, 2)
	check(f.SetConfig(ctx, root, "sorted", catalog.Config{Normalize: new(true)}))
	f.registers("sorted", ba, 1, 1)
	ba.Normalize = true
	f.is(must(f.Lookup(ctx, root, "plain", ba, false)).ID, 1)
}

func TestProtobufTextAndDescriptorFindOneID(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	r := text(`syntax = "proto3"; package p; /* a note */ message M { N n = 2; map<string, N> m = 1; } message N {}`)
	r.Type = schema.Protobuf
	serialized := r
	serialized.Text = must(f.Format(ctx, f.registers("a", r, 1, 1), "serialized"))
	f.registers("a", serialized, 1, 1)

	check(f.SetMode(ctx, root, ":.x:", catalog.Import, false))
	f.is(f.registers(":.x:a", withID(r, 7, 1), 7, 1).Text, r.Text)
	f.is(must(f.Lookup(ctx, root, ":.x:a", serialized, false)).ID, 7)
	f.fails(catalog.Incompatible)(f.Register(ctx, root, "a", record()))
	f.fails(catalog.InvalidSchema)(f.Register(ctx, root, "b", wrapper("M", "a", 1)))
}

func TestMetadataAndRules(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	f.registers("s", record(), 1, 1)
	f.registers("s", withProperty(text(""), "owner", "ann"), 2, 2)
	f.is(f.registers("s", record("a?"), 3, 3).Metadata.Properties, "map[owner:ann]")
	f.registers("s", record("a?"), 3, 3)

	rules := func(expr string) *catalog.RuleSet {
		return &catalog.RuleSet{DomainRules: []catalog.Rule{{Name: "r", Type: "CEL", Expr: expr}}}
	}
	check(f.SetConfig(ctx, root, "", catalog.Config{DefaultMetadata: property("tier", "2"),
		OverrideMetadata: property("owner", "ops"), DefaultRuleSet: rules("default")}))
	r := withProperty(record(), "owner", "bob")
	r.RuleSet = rules("own")
	e := f.registers("s", r, 4, 4)
	f.is(e.Metadata.Properties, "map[owner:ops tier:2]")
	f.is(e.RuleSet.DomainRules[0].Expr, "own")
	f.registers("s", r, 4, 4)
	f.is(must(f.LatestWithMetadata(ctx, root, "s", map[string]string{"owner": "ann"}, false)).Version, 3)
	r.RuleSet.DomainRules[0].Mode = "UPGRADE"
	f.fails(catalog.InvalidRuleSet)(f.Register(ctx, root, "s", r))
}

func TestExplicitVersions(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	f.registers("s", record(), 1, 1)
	f.fails(catalog.InvalidSchema)(f.Register(ctx, root, "s", withID(record("a?"), 0, 3)))
	f.is(f.registers("s", withID(record("a?"), 0, 2), 2, 2).Metadata.Properties, "map[confluent:version:2]")
	f.registers("s", record("a?"), 2, 2)
	for range 2 {
		f.registers("s", withID(record(), 0, catalog.Latest), 3, 3)
		f.registers("t", withProperty(record(), "confluent:version", "0"), 4, 1)
	}
}

func TestCompatibilityLevels(t *testing.T) {
	t.Parallel()
	// Versions 1 and 2 are {a, c} and {a?, b, c}.
	candidates := []catalog.Request{record("a", "b", "c"), record("b?", "c"), record("a"), record("a", "b", "c", "d")}
	for level, want := range map[catalog.Level]string{catalog.None: "yyyy", catalog.Backward: "yyyn",
		catalog.BackwardTransitive: "nyyn", catalog.Forward: "yyny", catalog.ForwardTransitive: "ynny",
		catalog.Full: "yynn", catalog.FullTransitive: "nnnn"} {
		for i, r := range candidates {
			f, ctx := start(t)
			check(f.SetConfig(ctx, root, "", catalog.Config{Level: "none"}))
			f.registers("s", record("a", "c"), 1, 1)
			f.registers("s", record("a?", "b", "c"), 2, 2)
			check(f.SetConfig(ctx, root, "s", catalog.Config{Level: level}))
			messages := must(f.CheckCompatibility(ctx, root, "s", 0, r))
			_, err := f.Register(ctx, root, "s", r)
			if ok := want[i] == 'y'; ok != (len(messages) == 0) || ok != (err == nil) {
				t.Errorf("%s, candidate %d: %v, %v", level, i, messages, err)
			}
			f.registers("s", record("a", "c"), 1, 1) // a repeat is not checked
		}
	}
}

func TestCompatibilityGroupAndMessages(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	f.is(must(f.CheckCompatibility(ctx, root, "s", catalog.Latest, record())), "[]")
	f.fails(catalog.VersionNotFound)(f.CheckCompatibility(ctx, root, "s", 1, record()))
	check(f.SetConfig(ctx, root, "s", catalog.Config{Group: new("major")}))
	f.registers("s", withProperty(record(), "major", "1"), 1, 1)
	f.registers("s", withProperty(record("price"), "major", "2"), 2, 2)
	message := f.fails(catalog.Incompatible)(f.Register(ctx, root, "s", withProperty(record("price"), "major", "1")))
	for _, want := range []string{"READER_FIELD_MISSING_DEFAULT_VALUE at ", "price", "the writer is version 1"} {
		if !strings.Contains(message, want) {
			t.Errorf("%q lacks %q", message, want)
		}
	}
}

func TestCompatibilityPolicy(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	r := catalog.Request{Content: catalog.Content{Type: schema.JSON, Text: `{"type":"object"}`}}
	f.registers("s", r, 1, 1)
	r.Text = `{"type":"object","properties":{"a":{"type":"string"}}}`
	f.fails(catalog.Incompatible)(f.Register(ctx, root, "s", r))
	check(f.SetConfig(ctx, root, "", catalog.Config{Policy: schema.Lenient}))
	f.registers("s", r, 2, 2)
}

func TestTrapRegisteringAgainAfterDeletion(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	first := f.registers("s", record(), 1, 1)
	check(f.SetConfig(ctx, root, "s", catalog.Config{Level: catalog.Full}))
	f.fails(catalog.SubjectNotSoftDeleted)(f.DeleteSubject(ctx, root, "s", true))
	f.fails(catalog.VersionNotSoftDeleted)(f.DeleteVersion(ctx, root, "s", 1, true))
	f.is(must(f.DeleteSubject(ctx, root, "s", false)), "[1]")
	f.fails(catalog.SubjectSoftDeleted)(f.DeleteSubject(ctx, root, "s", false))
	f.fails(catalog.VersionSoftDeleted)(f.DeleteVersion(ctx, root, "s", 1, false))
	f.fails(catalog.ConfigNotFound)(f.Config(ctx, root, "s", false))
	f.is(must(f.Subjects(ctx, root, catalog.Filter{DeletedOnly: true})), "[s]")
	f.is(must(f.Lookup(ctx, root, "s", record(), true)).Deleted, true)
	f.is(must(f.SchemaByID(ctx, root, 1, "")).Text, first.Text)

	f.registers("s", record(), 1, 2)
	f.is(must(f.DeleteVersion(ctx, root, "s", catalog.Latest, false)), 2)
	f.is(must(f.DeleteSubject(ctx, root, "s", true)), "[2]")
	f.fails(catalog.SchemaNotFound)(f.SchemaByID(ctx, root, 1, ""))
	f.is(must(f.Resolver(root).SchemaByID(ctx, 1, "s")).Text, first.Text)
	f.is(must(f.Resolver(root).SchemaByGUID(ctx, first.GUID)).Text, first.Text)
	f.registers("s", record(), 2, 1)
}

func TestReferencesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	r := wrapper("R", ":.x:inner", catalog.Latest)
	f.fails(catalog.InvalidSchema)(f.Register(ctx, root, "outer", r))
	inner := f.registers(":.x:inner", record("a"), 1, 1)
	outer := f.registers("outer", r, 1, 1)
	f.is(outer.References[0].Version, 1)
	f.registers("outer", text(strings.Replace(r.Text, `"R"`, inner.Text, 1)), 1, 1) // written out
	f.is(must(f.ReferencedBy(ctx, root, ":.x:inner", 1)), "[1]")
	for _, permanent := range []bool{false, true} {
		f.fails(catalog.StillReferenced)(f.DeleteSubject(ctx, root, ":.x:inner", permanent))
		must(f.DeleteSubject(ctx, root, "outer", permanent))
		must(f.DeleteSubject(ctx, root, ":.x:inner", permanent))
		f.fails(catalog.InvalidSchema)(f.Register(ctx, root, "outer", wrapper("R", ":.x:inner", 1)))
	}

	// The same reference now names another schema. Old records keep theirs, by id and by guid.
	replacement := f.registers(":.x:inner", record("b"), 2, 1)
	again := f.registers("outer", r, 2, 1)
	f.is(must(f.Resolver(root).SchemaByID(ctx, 1, "")).Dependencies[0].Text, inner.Text)
	f.is(must(f.Resolver(root).SchemaByGUID(ctx, outer.GUID)).Dependencies[0].Text, inner.Text)
	f.is(must(f.Resolver(root).SchemaByGUID(ctx, again.GUID)).Dependencies[0].Text, replacement.Text)
	f.registers(":.x:outer", wrapper("R", "inner", 1), 3, 1) // in the referrer's context
}

func TestImport(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	r := withID(record("a"), 50, 5)
	r.GUID = uuid.Max.String()
	f.fails(catalog.NotPermitted)(f.Register(ctx, root, "s", r))
	f.registers("old", text(`"int"`), 1, 1)
	f.fails(catalog.NotPermitted)(nil, f.SetMode(ctx, root, "", catalog.Import, false))
	must(f.DeleteSubject(ctx, root, "old", false))
	check(f.SetMode(ctx, root, "", catalog.Import, false))

	for range 2 {
		e := f.registers("s", r, 50, 5)
		f.is(e.Text+e.GUID, r.Text+r.GUID)
	}
	f.registers("twin", withID(r, 60, 1), 60, 1)
	badDefault := text(`{"type":"record","name":"B","fields":[{"name":"a","type":"int","default":"x"}]}`)
	f.registers("s", withID(badDefault, 20, 2), 20, 2)
	f.registers("old", withID(record(), 21, math.MaxInt32), 21, math.MaxInt32)
	takenGUID := withID(record("b"), 70, 7)
	takenGUID.GUID = r.GUID
	for _, refused := range []catalog.Request{record("b"), withID(record("b"), 50, 6), withID(record("b"), 1, 6),
		withID(record("b"), 70, 5), takenGUID} {
		f.fails(catalog.NotPermitted)(f.Register(ctx, root, "s", refused))
	}

	f.is(must(f.DeleteMode(ctx, root, "")), catalog.Import)
	compact := text(strings.ReplaceAll(r.Text, " ", ""))
	f.registers("twin", compact, 60, 1)
	f.registers("new", compact, 50, 1)
	f.registers("s", badDefault, 20, 2)
	f.fails(catalog.InvalidSchema)(f.Register(ctx, root, "other", badDefault))
	f.fails(catalog.InvalidVersion)(f.Register(ctx, root, "old", record("z?")))
	f.registers("s", record("z?"), 61, 6)
}

func TestSettingsAreInherited(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	check(f.SetConfig(ctx, root, catalog.GlobalScope, catalog.Config{Level: catalog.Full}))
	check(f.SetConfig(ctx, root, "", catalog.Config{Level: catalog.None}))
	check(f.SetConfig(ctx, root, ":.x:", catalog.Config{Level: catalog.Forward}))
	check(f.SetConfig(ctx, root, ":.x:s", catalog.Config{Normalize: new(true)}))
	for scope, want := range map[string]string{"s": "NONE", ":.x:s": "FORWARD", ":.y:s": "FULL"} {
		f.is(must(f.Config(ctx, root, scope, true)).Level, want)
	}
	f.is(must(f.DeleteConfig(ctx, root, "")).Level, catalog.None)
	f.is(must(f.Config(ctx, root, "", false)).Level, catalog.Full)

	f.registers("s", record(), 1, 1)
	check(f.SetMode(ctx, root, "", catalog.ReadOnly, false))
	f.fails(catalog.ModeNotFound)(f.Mode(ctx, root, "s", false))
	f.registers("s", record(), 1, 1)
	f.fails(catalog.NotPermitted)(f.Register(ctx, root, "s", record("a?")))
	f.fails(catalog.NotPermitted)(f.DeleteSubject(ctx, root, "s", false))
	f.fails(catalog.NotPermitted)(nil, f.SetConfig(ctx, root, "s", catalog.Config{Level: catalog.None}))
	check(f.SetMode(ctx, root, "s", catalog.ReadWrite, false))
	f.registers("s", record("a?"), 2, 2)
	check(f.SetMode(ctx, root, "", catalog.ReadOnlyOverride, false))
	f.fails(catalog.NotPermitted)(f.Register(ctx, root, "s", record("b?")))
	f.fails(catalog.NotPermitted)(f.Register(ctx, root, ":.x:s", record()))
}

func TestInvalidRequests(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	for _, subject := range []string{"", ":.x:", "a\x00", "\xff", "__GLOBAL", ":*:a", ":.a b:c", ":.:" + ":.x:a",
		catalog.GlobalScope + "a", strings.Repeat("a", catalog.MaxSubjectBytes+1)} {
		f.fails(catalog.InvalidSubject)(f.Register(ctx, root, subject, record()))
	}
	for _, r := range []catalog.Request{text(""), text("{"), {Content: catalog.Content{Type: "XML", Text: "<a/>"}}} {
		f.fails(catalog.InvalidSchema)(f.Register(ctx, root, "s", r))
	}
	f.fails(catalog.InvalidVersion)(f.Version(ctx, root, "s", 0, false))
	f.fails(catalog.InvalidLevel)(nil, f.SetConfig(ctx, root, "", catalog.Config{Level: "SOME"}))
	f.fails(catalog.InvalidMode)(nil, f.SetMode(ctx, root, "", "", false))

	for id := int32(1); id <= schema.MaxReferences+1; id++ {
		sc := &catalog.Schema{Context: ".", ID: id, Content: catalog.Content{Type: schema.Avro}}
		if id > 1 {
			sc.References = wrapper(fmt.Sprint(id), "chain", id-1).References
			sc.Targets = []catalog.SchemaKey{{Context: ".", ID: id - 1}}
		}
		f.log.state.Apply(catalog.Change{Schema: sc},
			catalog.Change{Version: &catalog.Version{Subject: "chain", Version: id, ID: id}})
	}
	wide := wrapper("R", "chain", 1)
	wide.References = slices.Repeat(wide.References, schema.MaxReferences+1)
	long := strings.Repeat("a", schema.MaxBytes+1)
	for _, r := range []catalog.Request{wide, wrapper("R", "chain", -1), text(long),
		withProperty(record(), "a", long)} {
		f.fails(catalog.TooLarge)(f.Register(ctx, root, "s", r))
	}
	f.is(len(f.log.db.changes), 0)
}

func TestReservedFields(t *testing.T) {
	t.Parallel()
	for kind, definition := range map[schema.Type]string{
		schema.Avro:     record("a").Text,
		schema.Protobuf: `syntax = "proto3"; message M {} message N { int32 a = 1; }`,
		schema.JSON:     `{"type": "object", "properties": {"a": {}}}`,
	} {
		f, ctx := start(t)
		reserving := func(names string) catalog.Request {
			r := withProperty(text(definition), "confluent:reserved", names)
			r.Type = kind
			return r
		}
		f.registers("unchecked", reserving("a"), 1, 1)
		check(f.SetConfig(ctx, root, "s", catalog.Config{ValidateFields: new(true), Level: catalog.None}))
		f.fails(catalog.Incompatible)(f.Register(ctx, root, "s", reserving("b, a")))
		f.registers("s", reserving("b"), 2, 1)
		f.is(len(must(f.CheckCompatibility(ctx, root, "s", 0, reserving("c")))), 1)
		f.registers("s", reserving("c,b"), 3, 2)
	}
}

func TestImportedGUIDKeepsItsFormat(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	check(f.SetMode(ctx, root, "", catalog.Import, false))
	r := text(`{"type":"string"}`)
	r.GUID = f.registers("a", withID(r, 1, 1), 1, 1).GUID
	r.Type = schema.JSON
	f.fails(catalog.NotPermitted)(f.Register(ctx, root, "b", withID(r, 2, 1)))
}

func proto3(body string) catalog.Request {
	return catalog.Request{Content: catalog.Content{Type: schema.Protobuf, Text: `syntax = "proto3"; ` + body}}
}

func TestProtobufIsFoundInAnyLayout(t *testing.T) {
	t.Parallel()
	const oneof, note = `oneof payment { string card = 1; string iban = 2; }`, `string note = 3;`
	const tags, nested = `map<string, string> tags = 1;`, `message N {}`
	const entry = `repeated TagsEntry tags = 1;
		message TagsEntry { option map_entry = true; string key = 1; string value = 2; }`
	order := func(body string) catalog.Request { return proto3("message Order {" + body + "}") }
	for _, layouts := range [][2]string{{oneof + note, note + oneof}, {tags + nested, entry + nested}} {
		f, ctx := start(t)
		file, java := order(layouts[0]), order(layouts[1])
		f.registers("a", file, 1, 1)
		f.is(must(f.Lookup(ctx, root, "a", java, false)).ID, 1)
		f.registers("a", java, 1, 1)
		f.registers("b", java, 1, 1)

		check(f.SetMode(ctx, root, "c", catalog.Import, false))
		f.registers("c", withID(java, 7, 1), 7, 1)
		f.is(must(f.Lookup(ctx, root, "c", file, false)).ID, 7)
		f.registers("c", withID(file, 8, 2), 8, 2)
		f.is(must(f.Lookup(ctx, root, "c", java, false)).ID, 7)
	}

	f, ctx := start(t)
	f.registers("a", order(nested+tags), 1, 1)
	f.fails(catalog.SchemaNotFound)(f.Lookup(ctx, root, "a", order(tags+nested), false)) // N has another index
}

func TestOpaqueSchema(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	r := proto3(`enum A { UNKNOWN = 0; } enum B { UNKNOWN = 0; }`)
	check(f.SetMode(ctx, root, "a", catalog.Import, false))
	f.fails(catalog.InvalidSchema)(f.Register(ctx, root, "a", withID(r, 7, 1)))
	allowed := r
	allowed.AllowOpaque = true
	f.registers("a", withID(allowed, 7, 1), 7, 1)
	f.fails(catalog.NotPermitted)(f.Register(ctx, root, "a", withID(proto3(`message M {}`), 7, 2)))
	check(f.SetMode(ctx, root, "a", catalog.ReadWrite, false))

	f.is(must(f.SchemaByID(ctx, root, 7, "")).Text, r.Text)
	f.is(must(f.Lookup(ctx, root, "a", r, false)).ID, 7)
	f.registers("a", r, 7, 1)
	f.fails(catalog.InvalidSchema)(f.Register(ctx, root, "b", allowed))
	f.fails(catalog.Incompatible)(f.Register(ctx, root, "a", proto3(`message M {}`)))
}
