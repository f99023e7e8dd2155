package membership

import (
	"testing"

	"varve/internal/store/postgres"
)

type completeStore interface {
	completeLogDirs
	Controllers
	troubled
}

var _ completeStore = (*postgres.Store)(nil)

func TestANodeUsesWhatItsStoreHas(t *testing.T) {
	t.Parallel()
	type olderStore interface {
		LogDirs
		Controllers
	}
	for store, want := range map[olderStore]bool{struct{ olderStore }{}: false, struct{ completeStore }{}: true} {
		n := NewNode(NodeConfig{LogDirs: store, Controllers: store, Publisher: NewPublisher(nil, nil, nil)})
		if records, watches := n.dirStore != nil, n.controller.watched != nil; records != want || watches != want {
			t.Errorf("%T records directories: %t, is watched: %t", store, records, watches)
		}
	}
}
