package txn

import (
	"testing"

	"varve/internal/store/postgres"
)

var _ completeStore = (*postgres.Store)(nil)

func TestOnlyACompleteStoreDescribesCommits(t *testing.T) {
	t.Parallel()
	for store, want := range map[Store]bool{struct{ Store }{}: false, struct{ completeStore }{}: true} {
		if got := asComplete(store) != nil; got != want {
			t.Errorf("%T describes commits: %t", store, got)
		}
	}
}
