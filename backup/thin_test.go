package backup

import (
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
	"varve/tiering/file"
)

// TestWhatThinningDeletes: an old checkpoint goes, and the parts that only it refers to. What a
// newer one shares with it stays, and so do the parts of one that is being written.
func TestWhatThinningDeletes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	bucket, err := file.Open(t.Context(), &url.URL{Scheme: "file", Path: dir})
	if err != nil {
		t.Fatal(err)
	}

	now := time.Now()
	month := now.AddDate(0, 0, -31)
	ages := map[string]time.Time{"old": month, "shared": month, "new": now, "unfinished": now.Add(-unfinished / 2)}
	for name, at := range ages {
		if err := put(t.Context(), bucket, partsPrefix+name, []byte(name)); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(filepath.Join(dir, partsPrefix, name), at, at); err != nil {
			t.Fatal(err)
		}
	}

	for at, parts := range map[time.Time][]string{month: {"old", "shared"}, now: {"shared", "new"}} {
		c := Checkpoint{Moment: metadata.Moment{ClusterID: uuid.New(), TakenAt: at}, Tables: []Table{{Name: "topic"}}}
		for _, name := range parts {
			c.Tables[0].Parts = append(c.Tables[0].Parts, Part{Key: partsPrefix + name})
		}
		if _, err := c.write(t.Context(), bucket); err != nil {
			t.Fatal(err)
		}
	}

	w := New(Config{Bucket: bucket})
	w.last = &Checkpoint{}
	if _, err := w.thin(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := w.sweepParts(t.Context()); err != nil {
		t.Fatal(err)
	}
	keys, err := list(t.Context(), bucket)
	if err != nil || len(keys) != 1 {
		t.Errorf("%v, %v: the new checkpoint is left", keys, err)
	}
	for name := range ages {
		_, err := bucket.Stat(t.Context(), partsPrefix+name)
		if gone := errors.Is(err, tiering.ErrNotFound); gone != slices.Contains([]string{"old"}, name) {
			t.Errorf("part %s: %v", name, err)
		}
	}
}
