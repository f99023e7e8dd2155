package changelog

import (
	"context"

	"varve/internal/registry/catalog"
	"varve/internal/registry/changelog/logstore"
)

// ReadState returns what Postgres has published, as a State that belongs to the caller. It writes nothing.
func ReadState(ctx context.Context, store logstore.Store) (*catalog.State, error) {
	head, err := store.Head(ctx)
	if err != nil {
		return nil, err
	}
	_, entries, err := New(Config{Store: store}).read(ctx, position{}, head.Published)
	if err != nil {
		return nil, err
	}
	v, _ := replay(entries)
	return v.state, nil
}
