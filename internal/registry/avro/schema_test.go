package avro

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"varve/internal/registry/schema"
)

func source(text string, dependencies ...string) schema.Source {
	s := schema.Source{Type: schema.Avro, Text: text}
	for i, text := range dependencies {
		s.Dependencies = append(s.Dependencies, schema.Dependency{Name: fmt.Sprint(i), Text: text})
	}
	return s
}

func parse(t testing.TB, text string, dependencies ...string) *Schema {
	t.Helper()
	s, err := Parse(source(text, dependencies...))
	if err != nil {
		t.Fatalf("%.300s: %v", text, err)
	}
	return s
}

// record takes each field as its name, a space, and the text that follows "type":.
func record(name string, fields ...string) string {
	var texts []string
	for _, f := range fields {
		name, rest, _ := strings.Cut(f, " ")
		texts = append(texts, fmt.Sprintf(`{"name":%q,"type":%s}`, name, rest))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(texts, ","))
}

func arrayOf(items string) string { return `{"type":"array","items":` + items + "}" }
func mapOf(values string) string  { return `{"type":"map","values":` + values + "}" }

const color = `{"type":"enum","name":"Color","symbols":["RED","BLUE"]}`

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

func TestTrapRedundantNamespaces(t *testing.T) {
	t.Parallel()
	const want = `{"type":"record","name":"R","namespace":"n","fields":[` +
		`{"name":"a","type":{"type":"fixed","name":"F","size":1}},{"name":"b","type":"F"}]}`
	for _, name := range []string{`"F"`, `"n.F"`, `"F","namespace":"n"`, `"n.F","namespace":"other"`} {
		s := parse(t, record("n.R", `a {"size":1, "type":"fixed","name":`+name+`}`, `b "n.F"`))
		if s.Text() != want || s.Normalized() != want || s.Name(nil) != "n.R" {
			t.Errorf("%s: %s", name, s.Text())
		}
	}
}

var invalidSchemas = map[string]string{
	"{\n /* é */ x":    "line 2, column 10",
	``:                 "invalid JSON",
	`"int" "int"`:      "invalid JSON",
	`["int","int"]`:    "int twice",
	`[["int"]]`:        "branch of a union",
	`{"type":"array"}`: `"items" is missing`,
	record("int"):      "already defined",

	record("R", `a "int"`, `a "int"`):       `"a" twice`,
	record("R", "a "+record("Q", `b "X"`)):  `field a.b: unknown type "X"`,
	record("R", `a "array","items":"int"`):  "an object of its own",
	record("R", "a "+color, "b "+color):     "already defined",
	`{"type":"fixed","name":"F","size":-1}`: `"size"`,

	`{"type":"enum","name":"E","symbols":[],"default":"A"}`: "not a symbol",
}

func TestInvalidSchemas(t *testing.T) {
	t.Parallel()
	for text, want := range invalidSchemas {
		_, err := Parse(schema.Source{Text: text, Lenient: true})
		wantError(t, err, want)
	}
}

func TestOnlyImportsAndReferencesAreLenient(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		record("my-team.R"):                         "invalid namespace",
		record("R", `a-b "int"`):                    "invalid name",
		record("R", `a "string","default":null`):    "field R.a: the default, null, does not fit string",
		record("R", `a "int","default":3000000000`): "does not fit int",

		record("R", "a "+record("Q", `b "int"`)+`,"default":{}`): "does not fit record Q",
	} {
		_, err := Parse(source(text))
		wantError(t, err, want)
		if _, err := Parse(schema.Source{Text: text, Lenient: true}); err != nil {
			t.Error(err)
		}
		parse(t, `"int"`, text)
	}
}

func TestTypesNestedInReferences(t *testing.T) {
	t.Parallel()
	dependency, byName, inlined := record("D", "c "+color), record("R", `a "Color"`), record("R", "a "+color)
	for _, text := range []string{byName, inlined} {
		if s := parse(t, text, dependency); s.Text() != byName || s.Inlined() != inlined {
			t.Errorf("%s, inlined %s", s.Text(), s.Inlined())
		}
	}
	_, err := Parse(source(strings.Replace(inlined, "RED", "GREEN", 1), dependency))
	wantError(t, err, "defines the type Color differently")
}

func TestAllReasonsHavePaths(t *testing.T) {
	t.Parallel()
	reader := parse(t, record("Order", `id "int"`, `added "int"`, `ok "double","aliases":["old"]`,
		`lines ["null",`+arrayOf(record("Line", "color "+color))+"]"))
	writer := parse(t, record("Sale", `id "long"`, `old "int"`,
		"lines "+arrayOf(record("Line", "color "+strings.Replace(color, "RED", "GREEN", 1)))))
	var got []string
	for _, reason := range reader.CanRead(writer, "") {
		got = append(got, reason.Path+" "+reason.Kind)
	}
	if !slices.Equal(got, []string{"Order NAME_MISMATCH", "Order.id TYPE_MISMATCH",
		"Order.added READER_FIELD_MISSING_DEFAULT_VALUE", "Order.lines[].color MISSING_ENUM_SYMBOLS",
		"Order.lines MISSING_UNION_BRANCH"}) {
		t.Error(got)
	}
}

// B seems compatible while x.A is being tried. That fails, and y.A saves the union, but not the field second.
func TestRefutedAssumptionIsNotKept(t *testing.T) {
	t.Parallel()
	a := func(typ string) string { return record("x.A", "b "+record("B", "a "+arrayOf(`"A"`)), "v "+typ) }
	reader := parse(t, record("R", "first ["+a(`"int"`)+","+record("y.A")+"]", `second "x.B"`))
	writer := parse(t, record("R", "first "+a(`"long"`), `second "x.B"`))
	if got := reader.CanRead(writer, ""); len(got) != 1 || got[0].Path != "R.second.a[].v" {
		t.Error(got)
	}
}

// doubling returns a type that expands to 2^levels leaves.
func doubling(t *testing.T, levels int, leaf string) *Schema {
	types := []string{record("T0", "v "+leaf)}
	for i := range levels {
		use := fmt.Sprintf(`"T%d","default":{}`, i)
		types = append(types, record(fmt.Sprint("T", i+1), "a "+use, "b "+use))
	}
	return parse(t, fmt.Sprintf(`"T%d"`, levels), "["+strings.Join(types, ",")+"]")
}

func TestLimits(t *testing.T) {
	t.Parallel()
	wide, long := doubling(t, 60, `"null","default":null`), doubling(t, maxComparisonDepth, `"int"`)
	if got := wide.CanRead(doubling(t, 60, `"int"`), ""); len(got) != 1 || got[0].Kind != "TYPE_MISMATCH" {
		t.Error(got)
	}
	if got := long.CanRead(long, ""); len(got) != 1 || got[0].Kind != "TOO_COMPLEX" || long.Inlined() != long.Text() {
		t.Error(got)
	}
	errorOf := func(_ any, err error) error { return err }
	endless := parse(t, record("R", `r "R","default":{}`))
	forks := record("A", `n ["A",`+record("B", `n ["A","B"]`)+"]")
	deep := strings.Repeat(`{"n":`, 60) + "1" + strings.Repeat("}", 60)
	for name, err := range map[string]error{
		"deep text":           errorOf(Parse(source(strings.Repeat("[", 201) + strings.Repeat("]", 201)))),
		"deeper text":         errorOf(Parse(source(strings.Repeat("[", 20_000)))),
		"long reprint":        errorOf(Parse(source(`{"type":"int","p":[` + strings.Repeat("1e6,", 110_000) + "0]}"))),
		"long name":           errorOf(Parse(source(record(strings.Repeat("a", 1001))))),
		"unions in a default": errorOf(Parse(source(record("R", "a "+forks+`,"default":`+deep)))),
		"unions in JSON":      errorOf(parse(t, forks).Encode([]byte(deep), nil)),
		"empty records":       wide.Validate(nil, nil),
		"defaults":            errorOf(wide.Encode([]byte("{}"), nil)),
		"endless record":      errorOf(endless.Decode(nil, nil)),
		"endless default":     errorOf(endless.Encode([]byte("{}"), nil)),
		"many nulls":          parse(t, arrayOf(`"null"`)).Validate([]byte("\xfe\xff\xff\xff\xff\x7f\x00"), nil),
	} {
		if !errors.Is(err, schema.ErrTooLarge) || len(err.Error()) > 500 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// FuzzParse: what is stored can be parsed again, and then prints the same.
func FuzzParse(f *testing.F) {
	for text := range invalidSchemas {
		f.Add(text, false)
	}
	for _, c := range roundTrips {
		f.Add(record("n.Top", "f "+c.schema+`,"aliases":["g"],"p":1e9,"default":`+c.json), true)
	}
	f.Fuzz(func(t *testing.T, text string, lenient bool) {
		s, err := Parse(schema.Source{Text: text, Lenient: lenient})
		if err != nil {
			return
		}
		for _, printed := range []func(*Schema) string{(*Schema).Text, (*Schema).Normalized} {
			again, err := Parse(schema.Source{Text: printed(s), Lenient: lenient})
			if err != nil {
				t.Fatalf("%s: %v", printed(s), err)
			}
			if printed(again) != printed(s) || len(again.CanRead(s, "")) != len(s.CanRead(s, "")) {
				t.Fatalf("%s became %s", printed(s), printed(again))
			}
		}
		_, _ = s.Encode([]byte("{}"), nil) // must not panic on any default
	})
}
