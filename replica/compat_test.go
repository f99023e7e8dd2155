package replica

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// internal/broker checks the tier against TieredRestorer.
var _, _ completeStore = (*postgres.Store)(nil), (*ledger)(nil)

// firstStore has the methods of Store, and one of the optional ones.
type firstStore struct {
	Store
	LackStore
	recovered atomic.Bool
}

func (s *firstStore) SetRecovered(context.Context, metadata.TopicPartition, metadata.BrokerID, int32) error {
	s.recovered.Store(true)
	return nil
}

func TestOlderStoresKeepWorking(t *testing.T) {
	t.Parallel()
	d, id, inner := openDir(t, t.TempDir()), uuid.New(), &ledger{}
	defer d.Close()
	store := &firstStore{Store: inner, LackStore: inner}
	m := configured(t, nil, Config{Store: store, Dirs: []*commitlog.Dir{d}, Restorer: struct{ Restorer }{bucket{8, 1}}})
	defer m.Close()

	m.Apply(image(id, 3, uuid.Nil, func(p *metadata.Partition) { p.Recovery = metadata.Recovering }))
	p := leading(t, m, id, 3)
	if end := p.Log().End(); end != 8 || !store.recovered.Load() {
		t.Errorf("rebuilt up to %d, recorded: %t", end, store.recovered.Load())
	}

	if err := m.store.LogLacks(t.Context(), p.key, self, 0); err != nil || inner.lacking.Load() != 1 {
		t.Errorf("the store's own method was not called: %v", err)
	}
	if err := m.store.RenewLeaderEpoch(t.Context(), p.key, self, 3); err == nil {
		t.Error("a follower would cut its log in the old epoch")
	}
}
