package tiermove

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/bucket"
	"varve/internal/bucket/objstore"
)

// A listing is a store that lists its keys in the order of compare.
type listing struct {
	objstore.Bucket
	keys    []string
	compare func(a, b string) int
}

func (l listing) List(_ context.Context, prefix, after string, f func(objstore.ObjectInfo) bool) error {
	keys := slices.DeleteFunc(slices.Clone(l.keys),
		func(key string) bool {
			return !strings.HasPrefix(key, prefix) || after != "" && l.compare(key, after) <= 0
		})
	slices.SortFunc(keys, l.compare)
	for _, key := range keys {
		if !f(objstore.ObjectInfo{Key: key}) {
			break
		}
	}
	return nil
}

func byDirectory(a, b string) int {
	return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
}

func TestPagesHaveEveryKeyOnce(t *testing.T) {
	t.Parallel()
	id := uuid.Nil.String()
	keys := []string{"backup/20260101T000000.000Z-" + id + ".json.zst", "backup-drill.json", "schemas/1-1",
		fmt.Sprintf("ba/%s/0/%020d-%020d-0-%[1]s.log", id, 0, 1)}
	for i := range 2*listPage + 7 {
		keys = append(keys, fmt.Sprintf("backup-parts/%s/topic-%d.zst", id, i))
	}
	m := &Move{from: bucket.Of(listing{keys: keys[:1500], compare: byDirectory}),
		to: bucket.Of(listing{keys: append(keys[900:], "backup/notes.txt"), compare: strings.Compare})}

	sorted := append([]string{""}, slices.Sorted(slices.Values(keys))...)
	for _, done := range []int{0, 1, 2, 500, len(keys) - 1, len(keys)} {
		var got []string
		err := m.eachPage(t.Context(), sorted[done], func(page map[string]sizes) error {
			got = append(got, slices.Sorted(maps.Keys(page))...)
			return nil
		})
		if err != nil || !slices.Equal(got, sorted[done+1:]) {
			t.Errorf("after %d of %d keys: %d more, %v", done, len(keys), len(got), err)
		}
	}

	m.to = bucket.Of(listing{keys: keys, compare: func(a, b string) int { return strings.Compare(b, a) }})
	if m.eachPage(t.Context(), "", func(map[string]sizes) error { return nil }) == nil {
		t.Error("a listing out of order is accepted")
	}
}
