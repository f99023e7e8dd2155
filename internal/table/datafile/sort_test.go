package datafile

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"varve/internal/table/datafile/datafiletest"
	"varve/internal/table/iceberg"
)

func TestSortMergesManyRuns(t *testing.T) {
	t.Parallel()
	schema := schemaWith(iceberg.Field{ID: 20, Name: "name", Kind: iceberg.String},
		iceberg.Field{ID: 21, Name: "n", Kind: iceberg.Long})
	r := rand.New(rand.NewPCG(1, 2))
	file := write(t, schema, 2000, func(w *Writer, _ int) {
		w.groupBytes = 4 << 10
		if w.Column(21).SetLong(r.Int64N(9) - 4); r.IntN(9) > 0 {
			w.Column(20).SetString(fmt.Sprint("c", r.IntN(20)))
		}
	})
	order, err := ParseOrder(schema, "Name asc, kafka_headers, n  DESC")
	if !strings.Contains(fmt.Sprint(err), "kafka_headers") {
		t.Errorf("a list is taken: %v", err)
	}
	scratch, err := os.Create(filepath.Join(t.TempDir(), "runs"))
	check(t, err)
	defer scratch.Close()

	var sorted bytes.Buffer
	s := sorter{schema: schema, order: order, scratch: scratch, runBytes: 8 << 10}
	_, err = s.sort(t.Context(), &sorted, io.NewSectionReader(bytes.NewReader(file), 0, int64(len(file))))
	check(t, err)
	want := datafiletest.Rows(t, file)
	slices.SortStableFunc(want, func(a, b map[string]any) int {
		return cmp.Or(cmp.Compare(fmt.Sprint(a["name"]), fmt.Sprint(b["name"])), int(b["n"].(int64)-a["n"].(int64)))
	})
	if !reflect.DeepEqual(datafiletest.Rows(t, sorted.Bytes()), want) {
		t.Error("the rows differ from those of a stable sort")
	}
}
