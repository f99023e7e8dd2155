package testtable

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"varve/internal/table/datafile/datafiletest"
	"varve/internal/table/iceberg"
)

// Content returns the bytes of an object, followed by its decoded rows or bounds if it is a data file or a manifest.
func Content(t testing.TB, key string, data []byte) []byte {
	t.Helper()
	var decoded any
	switch name := path.Base(key); {
	case len(data) == 0:
	case strings.HasSuffix(name, ".parquet"):
		decoded = datafiletest.Rows(t, data)
	case strings.HasPrefix(name, "m") && strings.HasSuffix(name, ".avro"):
		var err error
		if decoded, err = iceberg.ReadManifest(data); err != nil {
			t.Fatal(key, err)
		}
	}
	return fmt.Appendf(data, "%s", decoded)
}
