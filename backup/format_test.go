package backup_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// unpack returns the size of a file, and what it has without zstd.
func unpack(t *testing.T, path string) (size int, content []byte) {
	t.Helper()
	packed, err := os.ReadFile(path)
	if err == nil {
		content, err = zstd.DecodeTo(nil, packed)
	}
	must(t, err)
	return len(packed), content
}

// TestACheckpointIsAsThePageSays: a program that knows only docs/internals/format/checkpoint.md finds the
// index, knows each of its fields, and can check the rows.
func TestACheckpointIsAsThePageSays(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.upload(t, 0, 100) // more than an index holds itself
	r.save(t)
	page, err := os.ReadFile("../docs/internals/format/checkpoint.md")
	must(t, err)
	indexes, err := filepath.Glob(filepath.Join(r.dir, "backup", "????????T??????.???Z-*.json.zst"))
	if err != nil || len(indexes) != 1 {
		t.Fatal(indexes, err)
	}

	_, text := unpack(t, indexes[0])
	for _, field := range regexp.MustCompile(`[{,]"(\w+)":`).FindAllSubmatch(text, -1) {
		if !bytes.Contains(page, fmt.Appendf(nil, "%s`", field[1])) {
			t.Errorf("the page does not name the field %s", field[1])
		}
	}

	var index struct {
		Format int
		Tables []struct {
			Parts []struct {
				Key, Sum    string
				Bytes, Rows int
			}
		}
	}
	if err := json.Unmarshal(text, &index); err != nil || index.Format != 1 {
		t.Fatalf("format %d, %v", index.Format, err)
	}
	checked := 0
	for _, table := range index.Tables {
		for _, part := range table.Parts {
			size, rows := unpack(t, filepath.Join(r.dir, part.Key))
			if size != part.Bytes || bytes.Count(rows, []byte("\n")) != part.Rows ||
				fmt.Sprintf("%x", sha256.Sum256(rows)) != part.Sum {
				t.Errorf("%+v has %d bytes, and these rows:\n%s", part, size, rows)
			}
			checked++
		}
	}
	if checked == 0 {
		t.Error("the checkpoint has no parts")
	}
}
