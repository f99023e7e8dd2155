package scenario

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/zstd"

	"varve/commitlog/record"
	"varve/internal/inventory"
	"varve/internal/test/testpg"
	"varve/internal/test/testtable"
	"varve/tiering/buckettest"
)

// search returns all that has text once it is decoded: versions of objects, SQL tables as sql/NAME, and the broker's
// files, with its log and audit log.
func (c *stateCluster) search(text string) (places []string) {
	look := func(place string, data []byte) {
		for _, form := range []string{text, hex.EncodeToString([]byte(text)),
			base64.StdEncoding.EncodeToString([]byte(text))} {
			if bytes.Contains(data, []byte(form)) {
				places = append(places, place)
			}
		}
	}

	versions, err := c.bucket.ListVersions(c.t.Context(), "")
	c.check(err)
	for _, v := range versions {
		look(v.Key, c.decode(v.Key, c.read(c.bucket.GetVersion(c.t.Context(), v.Key, v.ID))))
	}
	for _, name := range c.tables() {
		look("sql/"+name, fmt.Append(nil, testpg.Value[[]string](c.t, c.sql,
			"SELECT array_agg(t::text) FROM "+name+" AS t")))
	}
	c.walk(c.Broker(1).Dir, func(path string) {
		data, err := os.ReadFile(filepath.Join(c.Broker(1).Dir, path))
		if !errors.Is(err, fs.ErrNotExist) {
			c.check(err)
		}
		look(path, c.withRecords(data))
	})
	return places
}

// decode returns an object with all that it has in compressed form.
func (c *stateCluster) decode(key string, data []byte) []byte {
	switch kind := inventory.OfKey(key); kind {
	case inventory.Segments:
		return c.withRecords(buckettest.Content(data))
	case inventory.Tails:
		const header = 16
		return append(c.withRecords(data), c.read(flate.NewReader(bytes.NewReader(data[header:])), nil)...)
	case inventory.Tables:
		return testtable.Content(c.t, key, data)
	case inventory.Backups:
		if strings.HasSuffix(key, ".zst") {
			r, err := zstd.NewReader(bytes.NewReader(data))
			return c.read(r.IOReadCloser(), err)
		} else if strings.HasSuffix(key, ".gz") {
			return c.read(gzip.NewReader(bytes.NewReader(data)))
		}
	case inventory.CatalogKey: // random
	case inventory.Schemas, inventory.Erasures, inventory.Probes, inventory.Restores, inventory.Fences,
		inventory.Owner: // text
	default:
		c.t.Errorf("the search cannot decode %s, of kind %q", key, kind)
	}
	return data
}

// withRecords appends the records of all compressed batches in data, whatever framing they have.
func (c *stateCluster) withRecords(data []byte) []byte {
	const magicAt, magic = 16, 2
	all := data
	for i := 0; i+record.HeaderSize <= len(data); i++ {
		if data[i+magicAt] != magic {
			continue
		}
		if b, _, err := record.Split(data[i:]); err == nil && b.Codec() != 0 && b.CheckCRC() {
			c.check(b.Walk(0, func(r *record.Record) error {
				all = fmt.Appendf(all, "%s %s", r.Key, r.Value)
				return nil
			}))
		}
	}
	return all
}

func (c *stateCluster) read(body io.ReadCloser, err error) []byte {
	c.t.Helper()
	c.check(err)
	data, err := io.ReadAll(body)
	c.check(errors.Join(err, body.Close()))
	return data
}

func (c *stateCluster) tables() []string {
	return testpg.Value[[]string](c.t, c.sql, `SELECT array_agg(format('%I.%I', schemaname, tablename)::regclass::text)
		FROM pg_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema')`)
}

// walk visits the files below dir by their relative paths. They may vanish meanwhile.
func (c *stateCluster) walk(dir string, visit func(path string)) {
	c.check(fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil && !entry.IsDir() {
			visit(path)
		}
		return err
	}))
}

func (c *stateCluster) noteFiles() { c.walk(c.LogDir(1), func(path string) { c.files[path] = true }) }
