package txn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

// frozenStore loads empty shards, and responds to no write until it is closed.
type frozenStore struct {
	completeStore
	closed chan struct{}
}

func (frozenStore) LoadTransactions(context.Context, int32, int32) ([]metadata.Transaction, error) {
	return nil, nil
}

func (s frozenStore) SaveTransactions(_ context.Context, shards []metadata.ShardTransactions) ([]error, error) {
	<-s.closed
	return make([]error, len(shards)), nil
}

// TestQueuedWriteTimesOut: a request whose write waits behind one that hangs gets its error, too.
func TestQueuedWriteTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		image := &metadata.Image{}
		for range metadata.GroupShards {
			image.GroupShards = append(image.GroupShards, metadata.Shard{Owner: 1})
		}
		store := frozenStore{closed: make(chan struct{})}
		c := New(Config{Self: 1, Store: store, Image: func() *metadata.Image { return image }})
		defer c.Close()
		defer close(store.closed)
		c.Apply(image)
		synctest.Wait()

		for _, id := range []string{"Aa", "BB", "BB"} { // of one shard; the last is a retry
			ctx, cancel := context.WithTimeout(t.Context(), c.cfg.WriteTimeout+time.Second)
			_, err := c.Initialize(ctx, Initialization{ID: id, Timeout: time.Minute, Known: noProducer,
				FreshID: func(context.Context) (int64, error) { return 1, nil }})
			if err != kerr.CoordinatorNotAvailable || ctx.Err() != nil {
				t.Errorf("%s: %v, and the client's wait ended with %v", id, err, ctx.Err())
			}
			cancel()
		}
	})
}
