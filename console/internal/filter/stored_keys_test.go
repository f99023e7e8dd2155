package filter

import (
	"slices"
	"testing"

	"varve/console/internal/display"
)

// TestStoredKeys: a search for a key as it is shown never skips that key.
func TestStoredKeys(t *testing.T) {
	t.Parallel()
	for stored, isListed := range map[string]bool{"k-7": true, "0x00ff": true, "\x00\xff": true, "a\rb": false,
		` {"a":"\` + `u00e9"}`: false} {
		f, err := New(Query{Key: display.Text([]byte(stored))})
		if err != nil {
			t.Fatal(err)
		}
		keys := f.StoredKeys()
		has := slices.ContainsFunc(keys, func(key []byte) bool { return string(key) == stored })
		if has != isListed || !isListed && keys != nil {
			t.Errorf("%q: %q", stored, keys)
		}
	}
}
