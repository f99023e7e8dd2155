//go:build e2e

package upgrade

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/table/datafile/datafiletest"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/tiering/file"
)

// awaitTable waits until the rows of the only table, as describe gives them, are those of want in any order.
func (d *deployment) awaitTable(want []string, describe func(row map[string]any) string) {
	d.t.Helper()
	want = slices.Sorted(slices.Values(want))
	testcluster.Eventually(d.t, wait, func() error {
		rows, err := d.tableRows()
		if err != nil {
			return err
		}

		var got []string
		for _, row := range rows {
			got = append(got, describe(row))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("the table has %q, want %q", got, want)
		}
		return nil
	})
}

// tableRows reads the only table as an engine does. It uses no store, which would need the newest schema.
func (d *deployment) tableRows() (rows []map[string]any, _ error) {
	d.t.Helper()
	dir := filepath.Join(d.Dir, "bucket")
	bucket, err := file.OpenExisting(d.t.Context(), &url.URL{Scheme: "file", Path: dir})
	d.must(err)

	key := testpg.Value[string](d.t, d.sql, `SELECT coalesce(max(metadata_key), '') FROM iceberg_table`)
	files, err := commit.ReadFiles(d.t.Context(), bucket, key, 0)
	if err != nil {
		return nil, err
	}

	var positions []string // of rows
	deleted := map[string]bool{}
	for _, name := range files {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}

		for i, row := range datafiletest.Rows(d.t, data) {
			if table.IsMetadata(name) { // position deletes
				deleted[filepath.Base(fmt.Sprint(row["file_path"], row["pos"]))] = true
			} else {
				rows = append(rows, row)
				positions = append(positions, filepath.Base(fmt.Sprint(name, i)))
			}
		}
	}

	var live []map[string]any
	for i, row := range rows {
		if !deleted[positions[i]] {
			live = append(live, row)
		}
	}
	return live, nil
}
