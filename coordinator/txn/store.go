package txn

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// Store keeps transactional ids. Implemented by internal/store/postgres. Errors that mean that it could
// not be reached have a method Unavailable() bool that returns true.
type Store interface {
	// LoadTransactions returns the transactional ids of a shard to its new owner. It fails with
	// NOT_COORDINATOR if epoch is stale.
	LoadTransactions(ctx context.Context, shard, epoch int32) ([]metadata.Transaction, error)

	// SaveTransactions writes rows of several shards in one transaction, and settles the offsets
	// that belong to them. refused has nil for each shard, or NOT_COORDINATOR if its epoch is
	// stale: then nothing of it is written. If err is not nil, nothing is written, unless
	// Postgres did not answer: then all of it may have been written. Writing the same once more
	// does no harm.
	SaveTransactions(ctx context.Context, shards []metadata.ShardTransactions) (refused []error, err error)

	// AwaitsDecision returns true if offsets that a producer has sent wait for the end of its
	// transaction.
	AwaitsDecision(ctx context.Context, producer metadata.Producer) (bool, error)
}

// Peers carries requests to brokers, this one included.
type Peers interface {
	// Ask returns a broker's answer. It fails if the broker cannot be reached.
	Ask(ctx context.Context, broker metadata.BrokerID, request kmsg.Request) (kmsg.Response, error)
}
