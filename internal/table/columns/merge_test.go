package columns

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"varve/internal/table"
	"varve/internal/table/iceberg"
)

func record(fields ...*Shape) *Shape { return &Shape{Kind: iceberg.Struct, Fields: fields} }

func typed(name string, kind iceberg.Kind, fields ...*Shape) *Shape {
	return &Shape{Name: name, Kind: kind, Fields: fields}
}

func named(name string, aliases ...string) *Shape {
	return &Shape{Name: name, Kind: iceberg.Long, Aliases: aliases, Message: "R"}
}

func numbered(message, name string, number int) *Shape {
	return &Shape{Name: name, Kind: iceberg.Long, Message: message, Number: number}
}

func describe(fields []iceberg.Field) string {
	var parts []string
	for _, f := range fields {
		parts = append(parts, strings.TrimSuffix(f.Name+":"+string(f.Kind), ":long"))
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

func TestMerge(t *testing.T) {
	t.Parallel()
	mapOf := func(key iceberg.Kind) *Shape { return record(typed("m", iceberg.Map, typed("", key), named(""))) }
	for name, c := range map[string]struct {
		versions       []*Shape
		want, reversed string // empty: the order does not matter
	}{
		"union": {versions: []*Shape{record(named("a")), record(named("b"))}, want: "a b"},
		"aliases": {versions: []*Shape{record(named("a")), record(named("b", "a")), record(named("c", "b"))},
			want: "c"},
		"renamed back": {versions: []*Shape{record(named("b", "a")), record(named("a", "b"))}, want: "a"},
		"alias of a live field": {versions: []*Shape{record(named("a")), record(named("b", "a"), named("a"))},
			want: "a b"},
		"number": {versions: []*Shape{record(numbered("M", "a", 1)), record(numbered("M", "b", 1))}, want: "b"},
		"new number": {versions: []*Shape{record(numbered("M", "a", 1)), record(numbered("M", "a", 2))},
			want: "a"},
		"a new number for a renamed field's name": {versions: []*Shape{record(numbered("M", "a", 1)),
			record(numbered("M", "a", 2)), record(numbered("M", "b", 1), numbered("M", "a", 2))}, want: "a b"},
		"two messages": {versions: []*Shape{record(numbered("M", "a", 1), numbered("M", "id", 2)),
			record(numbered("N", "id", 1), numbered("N", "b", 2)), record(named("id"))}, want: "a b id"},
		"shared column": {[]*Shape{record(numbered("M", "a", 1)), record(numbered("N", "a", 1)),
			record(numbered("M", "b", 1))}, "a", "a b"},
		"widening":  {versions: []*Shape{record(typed("a", iceberg.Int)), record(named("a"))}, want: "a"},
		"cast":      {versions: []*Shape{record(named("a")), record(typed("a", iceberg.Double))}, want: "a:double"},
		"map key":   {versions: []*Shape{mapOf(iceberg.Int), mapOf(iceberg.Long)}, want: "m:map"},
		"no record": {versions: []*Shape{named(""), record(named("value"))}, want: "value value_2"},
		"names": {versions: []*Shape{record(named("id"), named("ID"), named("kafka_offset"), named(Rest),
			named("_partition"), named(""), named("a.b\x00"), named("__filename"))},
			want: "ID_2 _ __filename_2 _partition_2 a_b_ id kafka_offset_2 kafka_rest_2"},
	} {
		orders := []func(func(int, *Shape) bool){slices.All(c.versions), slices.Backward(c.versions)}
		for reversed, order := range orders {
			schema, want := table.BaseSchema(), c.want
			if reversed == 1 && c.reversed != "" {
				want = c.reversed
			}
			for round := range 2 {
				for version, shape := range order {
					next := evolve(t, schema, shape, version)
					if round > 0 && next.ID != schema.ID {
						t.Errorf("%s: version %d changed the table again", name, version)
					}
					schema = next
				}
			}
			if got := describe(schema.Fields[table.FieldRaw:]); got != want {
				t.Errorf("%s, order %d: got %s, want %s", name, reversed, got, want)
			}
		}
	}
}

func TestLimits(t *testing.T) {
	t.Parallel()
	wide, deep := record(), named("a")
	for i := range MaxFields - table.FieldHeaderValue {
		wide.Fields = append(wide.Fields, named(fmt.Sprint("f", i)))
	}
	for range MaxDepth {
		deep = record(deep)
	}
	base := table.BaseSchema()
	evolve(t, base, deep, 1)
	for shape, schema := range map[*Shape]iceberg.Schema{record(named("more")): evolve(t, base, wide, 1),
		record(deep): base, record(named(strings.Repeat("a", maxSourceBytes))): base} {
		if got, _, err := Merge(schema, shape, 2); !errors.Is(err, ErrLimit) || got.ID != schema.ID {
			t.Errorf("got schema %d and %v", got.ID, err)
		}
	}
}

func TestLimitsBoundManifestsAndFooters(t *testing.T) {
	t.Parallel()
	wide := func(nameBytes int) *Shape {
		s := record()
		for i := range MaxFields - 30 {
			s.Fields = append(s.Fields, typed(fmt.Sprint(strings.Repeat("<", nameBytes), i), iceberg.Timestamptz))
		}
		return s
	}
	for _, n := range []int{50, 80, MaxNameLength} {
		s, _, _ := Merge(table.BaseSchema(), wide(n), 1)
		if _, _, err := iceberg.WriteManifest(s.Encode(), &iceberg.Snapshot{}, nil); err != nil {
			t.Errorf("names of %d bytes: %v", n, err)
		}
	}
	deep := wide(0)
	for range MaxDepth - 1 {
		deep.Name = strings.Repeat("a", MaxNameLength)
		deep = record(deep)
	}
	if _, _, err := Merge(table.BaseSchema(), deep, 1); !errors.Is(err, ErrLimit) {
		t.Errorf("4 MB of paths for each row group: %v", err)
	}
}

type placed struct {
	iceberg.Field
	parent int
}

func index(t *testing.T, byID map[int]placed, parent int, fields []iceberg.Field) map[int]placed {
	taken := map[string]bool{"": true}
	for _, f := range fields {
		if byID[f.ID].ID != 0 || taken[strings.ToLower(f.Name)] && f.CastTo == 0 {
			t.Fatalf("the id or name of %+v is taken", f)
		}
		byID[f.ID], taken[strings.ToLower(f.Name)] = placed{f, parent}, true
		index(t, byID, f.ID, f.Fields)
	}
	return byID
}

func promotes(from, to iceberg.Kind) bool {
	return from == to || from+to == "intlong" || from+to == "floatdouble"
}

// evolve is Merge, checked against Iceberg's rules and the promises of a Binding.
func evolve(t *testing.T, old iceberg.Schema, root *Shape, version int) iceberg.Schema {
	t.Helper()
	text := fmt.Sprint(old)
	next, binding, err := Merge(old, root, int32(version))
	if err != nil || fmt.Sprint(old) != text || next.ID <= old.ID && fmt.Sprint(next) != text {
		t.Fatalf("Merge failed, modified its argument or kept the id: %v", err)
	}
	before := index(t, map[int]placed{}, 0, old.Expanded().Fields)
	after := index(t, map[int]placed{}, 0, next.Expanded().Fields)
	for id, a := range before {
		if b := after[id]; !promotes(a.Kind, b.Kind) || a.parent != b.parent || a.Scale != b.Scale ||
			a.Precision > b.Precision || a.Required != b.Required ||
			(a.Required || id <= table.FieldHeaderValue) && fmt.Sprint(a) != fmt.Sprint(b) {
			t.Fatalf("%+v became %+v", a, b)
		}
	}
	for id, f := range after {
		isKey := after[f.parent].Kind == iceberg.Map && f.Name == "key"
		if before[id].ID == 0 && (id <= old.LastFieldID || id > next.LastFieldID || f.Required != isKey) {
			t.Fatalf("added %+v", f)
		}
	}
	var check func(s *Shape, parent int)
	check = func(s *Shape, parent int) {
		f := after[binding[s]]
		delete(after, f.ID)
		if (s != root || s.Kind != iceberg.Struct) && (f.ID <= table.FieldHeaderValue || f.parent != parent ||
			!promotes(s.Kind, f.Kind) || f.Scale != s.Scale || f.Precision < s.Precision) {
			t.Fatalf("%+v is bound to %+v", s, f)
		}
		for _, child := range s.Fields {
			check(child, f.ID)
		}
	}
	check(root, 0)
	return next
}

func randomShape(r *rand.Rand, kind iceberg.Kind, depth int) *Shape {
	kinds := []iceberg.Kind{iceberg.Int, iceberg.Long, iceberg.Float, iceberg.Double, iceberg.Decimal, iceberg.List,
		iceberg.Map, iceberg.Struct}
	child := func() *Shape { return randomShape(r, kinds[r.IntN(len(kinds)-depth/2*3)], depth+1) }
	s := &Shape{Kind: kind}
	switch kind {
	case iceberg.Decimal:
		s.Precision, s.Scale = 5+r.IntN(3), r.IntN(2)
	case iceberg.List:
		s.Fields = []*Shape{child()}
	case iceberg.Map:
		s.Fields = []*Shape{{Kind: kinds[r.IntN(2)]}, child()}
	case iceberg.Struct:
		names := []string{"a", "A", "a_2", "a_long", "kafka_key"}
		message, numbers := []string{"", "", "M", "N"}[r.IntN(4)], r.Perm(4)
		for i, name := range r.Perm(len(names))[:1+r.IntN(4)] {
			f := child()
			if f.Name = names[name]; message != "" {
				f.Message, f.Number = message, 1+numbers[i]
			} else if r.IntN(3) == 0 {
				f.Message, f.Aliases = "R", []string{names[r.IntN(len(names))]}
			}
			s.Fields = append(s.Fields, f)
		}
	}
	return s
}

func TestEveryStepIsLegalAndTheSchemaSettles(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r, schema := rand.New(rand.NewPCG(seed, 0)), table.BaseSchema()
			versions := make([]*Shape, 8)
			for i := range versions {
				versions[i] = randomShape(r, iceberg.Struct, 0)
			}
			for round, last := 0, -1; last != schema.ID; round++ {
				if last = schema.ID; round > len(versions) {
					t.Fatal("the same versions keep changing the table")
				}
				for _, i := range r.Perm(len(versions)) {
					schema = evolve(t, schema, versions[i], i)
				}
			}
		})
	}
}
