package replica

import (
	"context"

	"varve/internal/replication/rebuilt"
	"varve/metadata"
)

// completeStore is all that a Manager needs of the metadata. compat.go makes one of an older Store.
type completeStore interface {
	Store
	LackStore
	YieldStore
	RenewStore
	OriginStore
	recoveredStore
	takeoverStore
	lossStore
	rebuildStore
}

// recoveredStore is a GroupStore that ends many rebuilds at once. internal/store/cluster documents the method.
type recoveredStore interface {
	SetAllRecovered(ctx context.Context, self metadata.BrokerID, logs []rebuilt.Log) ([]error, error)
}

// takeoverStore is a Store that knows final offsets. internal/store/cluster documents the methods.
type takeoverStore interface {
	ReachesFinalOffset(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		end int64) (bool, error)
	TakeoverEpochs(ctx context.Context) (map[metadata.TopicPartition]int32, error)
}

// lossStore is a Store that keeps losses, and aborts the transactions that they concern. internal/store/cluster
// documents the methods.
type lossStore interface {
	RecordRebuildLoss(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		end int64, open []metadata.CutTransaction) error
	RecordShortLog(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		end, highWatermark int64, open []metadata.CutTransaction) error
}

// rebuildStore is a Store that lets a leader rebuild its log from the bucket. internal/store/cluster documents it.
type rebuildStore interface {
	BeginRebuild(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32) error
}

// TieredRestorer is all that a Manager uses of Config.Restorer. Implemented by tiering. With a plain Restorer, new
// replicas copy their leader's whole local log, and moves wait for no upload.
type TieredRestorer interface {
	Restorer
	TxnRestorer
	tieredHistory
	removedUploader
}

// rebuilder is a Restorer that can put a tail into the local log. Implemented by tiering, which documents the method.
type rebuilder interface {
	Rebuild(ctx context.Context, tp metadata.TopicPartition, fill rebuilt.FillFunc) (rebuilt.End, error)
}
