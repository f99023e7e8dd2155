// Package rowtest runs a decoder of table rows through a real Parquet file.
package rowtest

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"

	"varve/internal/table"
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/datafile/datafiletest"
	"varve/internal/table/iceberg"
)

// Plan begins a file of a new table with the decoder's columns.
func Plan(t testing.TB, d columns.Decoder, file io.Writer) (*datafile.Writer, columns.Plan) {
	t.Helper()
	schema, binding, err := columns.Merge(table.BaseSchema(), d.Shape(), 1)
	if err != nil {
		t.Fatal(err)
	}
	w := datafile.NewWriter(file, schema)
	return w, d.Plan(func(s *columns.Shape) *datafile.Column { return w.Column(binding[s]) })
}

// Rows returns for each payload its row without the base columns, and its error.
func Rows(t testing.TB, d columns.Decoder, payloads ...[]byte) (rows []map[string]any, errs []error) {
	t.Helper()
	var file bytes.Buffer
	w, plan := Plan(t, d, &file)
	for i, payload := range payloads {
		given := bytes.Clone(payload)
		if errs = append(errs, plan(given)); errs[i] != nil {
			w.Rollback()
		}
		if err := w.EndRow(); err != nil || !bytes.Equal(given, payload) {
			t.Fatalf("the payload %x is now %x: %v", payload, given, err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	rows = datafiletest.Rows(t, file.Bytes())
	for _, row := range rows {
		maps.DeleteFunc(row, func(name string, _ any) bool { return strings.HasPrefix(name, "kafka_") })
	}
	return rows, errs
}

// Check compares the printed column "f" of a payload's row with want, or its error with what follows "error: ".
func Check(t testing.TB, d columns.Decoder, payload []byte, want string) {
	t.Helper()
	rows, errs := Rows(t, d, payload)
	ok := errs[0] == nil && fmt.Sprint(rows[0]["f"]) == want
	if cause, fails := strings.CutPrefix(want, "error: "); fails {
		ok = errs[0] != nil && strings.Contains(errs[0].Error(), cause)
	}
	if !ok {
		t.Errorf("%.100x: got %.300s, %v; want %s", payload, fmt.Sprint(rows[0]["f"]), errs[0], want)
	}
}

// Type prints a shape's type, such as "struct<a list<int>>".
func Type(s *columns.Shape) string {
	var parts []string
	for _, f := range s.Fields {
		parts = append(parts, strings.TrimSpace(f.Name+" "+Type(f)))
	}
	switch {
	case s.Kind == iceberg.Decimal:
		return fmt.Sprintf("decimal(%d,%d)", s.Precision, s.Scale)
	case parts != nil:
		return fmt.Sprintf("%s<%s>", s.Kind, strings.Join(parts, ", "))
	}
	return string(s.Kind)
}
