package convert

import (
	"context"
	"encoding/json"
	"io"
	"math"
	"os"
	"strings"
	"testing"

	"varve/commitlog/record"
	"varve/internal/registry/catalog"
	parsers "varve/internal/registry/formats"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
	"varve/internal/table"
	"varve/internal/table/datafile/datafiletest"
	"varve/internal/table/iceberg"
)

var everything = table.Range{End: math.MaxInt64}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A fixture is a table, and a registry that learns of registrations only when it catches up.
type fixture struct {
	Config
	t            testing.TB
	state        *catalog.State
	unseen       []catalog.Change
	dependencies []schema.Dependency

	catchUpErr, parseErr, evolveErr error
	queries, evolutions, parses     int
}

func newFixture(t testing.TB, infer bool) *fixture {
	f, dir := &fixture{t: t, state: catalog.NewState()}, t.TempDir()
	f.Config = Config{Topic: "orders", Schema: table.BaseSchema(), Decoding: table.Decoding{Infer: infer}, Registry: f,
		TempFile: func() (*os.File, error) {
			file := must(os.CreateTemp(dir, ""))
			return file, os.Remove(file.Name())
		},
		Evolve: func(_ context.Context, change func(iceberg.Schema) (iceberg.Schema, error)) (iceberg.Schema, error) {
			if f.evolutions++; f.evolveErr == nil {
				f.Schema = must(change(f.Schema))
			}
			return f.Schema, f.evolveErr
		}}
	return f
}

func (f *fixture) State() *catalog.State { return f.state }

func (f *fixture) CatchUp(context.Context) error {
	if f.queries++; f.catchUpErr == nil {
		f.state.Apply(f.unseen...)
		f.unseen = nil
	}
	return f.catchUpErr
}

func (f *fixture) ParsedSchema(_ context.Context, s *catalog.Schema) (schema.Schema, error) {
	f.parses++
	source := schema.Source{Type: s.Type, Text: s.Text, Dependencies: f.dependencies, Lenient: true}
	return must(parsers.Parse(source)), f.parseErr
}

func guid(id int32) serde.ID { return serde.ID{IsGUID: true, GUID: [16]byte{byte(id)}} }

func prefix(id int32) string { return string(serde.AppendFrame(nil, serde.ID{Number: id}, "", nil)) }

// register returns the prefix of the schema's records.
func (f *fixture) register(subject string, id int32, format schema.Type, text string) string {
	f.unseen = append(f.unseen, catalog.Change{Schema: &catalog.Schema{Context: catalog.ContextOf(subject), ID: id,
		GUID: guid(id).String(), Content: catalog.Content{Type: format, Text: text}}},
		catalog.Change{Version: &catalog.Version{Subject: subject, Version: id, ID: id}})
	return prefix(id)
}

func batchOf(values ...string) record.Batch {
	b := record.NewBuilder()
	for _, v := range values {
		b.Add(0, nil, []byte(v))
	}
	return b.Build()
}

func (f *fixture) open() *Converter {
	c := New(f.Config)
	f.t.Cleanup(c.Close)
	return c
}

func (f *fixture) add(c *Converter, values ...string) *Converter {
	return must(c, c.Add(f.t.Context(), everything, batchOf(values...)))
}

func (f *fixture) rows(c *Converter) []map[string]any {
	result := must(c.Finish(f.t.Context()))
	file := must(io.ReadAll(result.File))
	rows := datafiletest.Rows(f.t, file)
	if int(result.Bytes) != len(file) || int(result.Rows) != len(rows) {
		f.t.Errorf("%+v describes %d bytes and %d rows", result.Summary, len(file), len(rows))
	}
	return rows
}

// show prints the columns of a row's value that are not null. Texts have ' for ".
func show(row map[string]any) string {
	shown := map[string]any{}
	for name, v := range row {
		if b, ok := v.([]byte); ok {
			v = string(b)
		}
		if short, ours := strings.CutPrefix(name, "kafka_"); v != nil && (!ours || short == "rest" || short == "raw") {
			shown[short] = v
		}
	}
	return strings.NewReplacer(`\"`, `'`).Replace(string(must(json.Marshal(shown))))
}

// converts takes pairs of a value and its row, which make one file. "!text" is a bad row whose error has the text.
func (f *fixture) converts(pairs ...string) {
	f.t.Helper()
	c := f.open()
	for i := 0; i < len(pairs); i += 2 {
		f.add(c, pairs[i])
	}
	rows := f.rows(c)
	for i := 0; i < len(pairs); i += 2 {
		row, want := rows[i/2], pairs[i+1]
		cause, bad := strings.CutPrefix(want, "!")
		if bad {
			want = show(map[string]any{"kafka_raw": pairs[i]})
		}
		if err, failed := row["kafka_error"].(string); show(row) != want || failed != bad ||
			bad && !strings.Contains(err, cause) {
			f.t.Errorf("%.300q\n got %.400s %s\nwant %s", pairs[i], show(row), err, pairs[i+1])
		}
	}
}

func describe(fields []iceberg.Field) string {
	var parts []string
	for _, f := range fields {
		if !strings.HasPrefix(f.Name, "kafka_") {
			parts = append(parts, strings.TrimSuffix(f.Name+":"+string(f.Kind)+"<"+describe(f.Fields)+">", "<>"))
		}
	}
	return strings.Join(parts, " ")
}

func (f *fixture) hasColumns(want string) {
	f.t.Helper()
	if got := describe(f.Schema.Fields); got != want {
		f.t.Errorf("columns\n got %s\nwant %s", got, want)
	}
}
