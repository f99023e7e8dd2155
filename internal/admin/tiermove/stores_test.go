package tiermove

import (
	"net/url"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/location"
	"varve/internal/bucket/objstore"
	"varve/internal/config"
	"varve/tiering/file"
)

// storeOf returns a directory as a store, and its URL. Its owner object has this text; "": it has none.
func storeOf(t *testing.T, owner string) (*bucket.Handle, string) {
	t.Helper()
	u := &url.URL{Scheme: "file", Path: t.TempDir()}
	directory, err := file.Open(t.Context(), u)
	if err != nil {
		t.Fatal(err)
	}

	if owner != "" {
		if err := buckets.PutAndCompare(t.Context(), directory, objstore.OwnerKey, []byte(owner), false); err != nil {
			t.Fatal(err)
		}
	}
	return bucket.Of(directory), u.String()
}

// TestOnlyAStoreThatWasLeftIsNamed: the command advises deleting the objects in the store that LeftStore names.
func TestOnlyAStoreThatWasLeftIsNamed(t *testing.T) {
	t.Parallel()
	owner := objstore.Owner{Cluster: uuid.UUID{1}}
	own := owner.String()
	movedAway := own + string(objstore.MovedAway)
	another := objstore.Owner{Cluster: uuid.UUID{2}}.String()

	for _, c := range []struct {
		name        string
		old, target string // the texts of their owner objects
		isRepeated  bool   // an earlier run has finished the move
		isNamed     bool
		refusal     string
	}{
		{name: "moved", old: movedAway, target: own, isNamed: true},

		{name: "empty target", old: movedAway, refusal: "delete nothing: the target"},
		{name: "incomplete target", old: movedAway, target: own + string(objstore.Incomplete),
			refusal: "delete nothing: the target"},
		{name: "target of another cluster", old: movedAway, target: another, refusal: "delete nothing: the target"},

		{name: "old store in use", old: own, target: own, refusal: "delete nothing in file://"},
		{name: "old store without owner", target: own, refusal: "delete nothing in file://"},
		{name: "old store of another cluster", old: another + string(objstore.MovedAway), target: own,
			refusal: "delete nothing in file://"},

		{name: "repeated", isRepeated: true, old: movedAway, target: own, isNamed: true},
		{name: "repeated, empty target", isRepeated: true, old: movedAway, refusal: "delete nothing: the target"},
		{name: "repeated, old store emptied", isRepeated: true, target: own},
		{name: "repeated, old store in use", isRepeated: true, old: own, target: own},
		{name: "repeated, old store of another cluster", isRepeated: true, old: another, target: own},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			old, oldURL := storeOf(t, c.old)
			target, targetURL := storeOf(t, c.target)
			m := &Move{
				Options: Options{Settings: &config.Broker{BucketURL: oldURL}, Target: targetURL},
				record:  location.Record{URL: targetURL, Former: []string{buckets.AddressOf(oldURL)}},
				owner:   owner,
				old:     oldURL,
				from:    old,
				to:      target,
			}
			if c.isRepeated { // as Prepare finds it: only the setting still names the old store
				m.arrived = true
				m.old = targetURL
				m.from = target
			}

			var want string
			if c.isNamed {
				want = oldURL
			}
			left, err := m.LeftStore(t.Context())
			if left != want {
				t.Errorf("it names %q, want %q", left, want)
			}
			if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("the error is %v, want %q", err, c.refusal)
			}
		})
	}
}
