package convert

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"varve/internal/registry/schema"
)

func repeat(n int, value string) []string { return slices.Repeat([]string{value}, n) }

func TestAStrayValueChangesNoColumn(t *testing.T) {
	t.Parallel()
	const good = `{"price":9.5,"at":"1970-01-01T02:00:00.000+02:00","ok":true,"to":{"zip":1},"sizes":[1]}`
	const columns = "price:double at:timestamptz ok:boolean to:struct<zip:long> sizes:list<element:long>"
	for _, stray := range []string{`{"price":""}`, `{"price":"n/a"}`, `{"price":{"a":1}}`, `{"at":7}`,
		`{"at":"2026-01-01T00:30:00"}`, `{"ok":"yes"}`, `{"to":"home"}`, `{"to":{"zip":"SW1A"}}`, `{"sizes":1}`,
		`{"sizes":["M"]}`} {
		for _, files := range [][][]string{{{good}, {stray}}, {{stray, good, good}}} {
			f := newFixture(t, true)
			var rests []any
			for _, values := range files {
				for _, row := range f.rows(f.add(f.open(), values...)) {
					if row["kafka_rest"] != nil {
						rests = append(rests, row["kafka_rest"])
					}
				}
			}
			got, want := strings.Fields(describe(f.Schema.Fields)), strings.Fields(columns)
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) || len(rests) != 1 || rests[0] != stray {
				t.Errorf("%s gives the columns %s and the rests %v", files, got, rests)
			}
		}
	}
}

func TestOnlyManyMisfitsMakeText(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		exists         bool
		misfit         string
		misfits, total int
		column         string
	}{
		{true, `"x"`, 99, 99, "long"},
		{true, `"x"`, 100, 1001, "long"},
		{true, `"x"`, 100, 1000, "string"},
		{true, `""`, 1000, 1000, "long"},
		{false, `"x"`, 1, 2, "string"},
		{false, `"x"`, 2, 21, "long"},
		{false, `"x"`, 2, 20, "string"},
		{false, `""`, 19, 20, "long"},
		{false, `""`, 1, 1, "string"},
	} {
		f := newFixture(t, true)
		if c.exists {
			f.converts(`{"a":1}`, `{"a":1}`)
		}
		// The new member makes a sample of all records.
		values := slices.Concat([]string{`{"b":1}`}, repeat(c.misfits, `{"a":`+c.misfit+`}`),
			repeat(c.total-c.misfits, `{"a":1}`))
		f.rows(f.add(f.open(), values...))
		if got := describe(f.Schema.Fields); !strings.Contains(got, "a:"+c.column) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestWideningsAreLoggedWithTheirRecords(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	f := newFixture(t, true)
	f.Logger = slog.New(slog.NewTextHandler(&log, nil))
	narrow := f.register("orders-value", 1, schema.Avro, avroRecord(`{"name":"n","type":"int"}`))
	wide := f.register("orders-value", 2, schema.Avro, avroRecord(`{"name":"n","type":"long"}`))
	f.rows(f.add(f.open(), narrow+"\x02", `{"a":1,"b":{"c":[1]},"d":true}`))
	f.rows(f.add(f.open(), slices.Concat([]string{`{"new":1,"a":2,"d":false}`, `{"a":2.5}`, wide + "\x02",
		`{"b":{"c":[0.5]},"a":3.5}`}, repeat(100, `{"d":"x"}`))...))

	want := []string{
		"column=n old_type=int new_type=long partition=0 offset=2",
		"column=a old_type=long new_type=double partition=0 offset=1",
		"column=b.c.element old_type=long new_type=double partition=0 offset=3",
		"column=d old_type=boolean new_type=string partition=0 offset=4 hint=",
	}
	if lines := strings.Split(strings.TrimSpace(log.String()), "\n"); !slices.EqualFunc(lines, want, strings.Contains) {
		t.Errorf("the log has\n%s", &log)
	}
}
