package server

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config/feature"
	"varve/internal/store/postgres"
	"varve/metadata"
)

var _ completeStore = (*postgres.Store)(nil)

// firstAdmin and laterAdmin return the name of the method that was called.
type (
	firstAdmin struct{ Admin }
	laterAdmin struct{ firstAdmin }
)

func (firstAdmin) AddPartitions(context.Context, string, [][]metadata.BrokerID, int, bool) error {
	return errors.New("AddPartitions")
}

func (laterAdmin) AddManualPartitions(context.Context, string, [][]metadata.BrokerID, int, bool) error {
	return errors.New("AddManualPartitions")
}

func (laterAdmin) RaiseFeatureLevel(context.Context, feature.Level, bool) (feature.Level, error) {
	return 1, nil
}

func TestOlderStoresKeepWorking(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		admin Admin
		adds  string
		raise error
	}{{firstAdmin{}, "AddPartitions", kerr.FeatureUpdateFailed}, {laterAdmin{}, "AddManualPartitions", nil}} {
		store := New(Config{Store: c.admin}).store
		store.RememberDecisions(nil)
		if err := store.AddManualPartitions(t.Context(), "t", nil, 1, false); fmt.Sprint(err) != c.adds {
			t.Errorf("%T: partitions are added by %v", c.admin, err)
		}
		if _, err := store.RaiseFeatureLevel(t.Context(), 2, false); !errors.Is(err, c.raise) {
			t.Errorf("%T: raising the level: %v", c.admin, err)
		}
	}
}
