package group

import (
	"context"

	"varve/internal/share/sharestate"
	"varve/metadata"
)

// Store persists groups and offsets. Implemented by internal/store/postgres. Every write carries the
// epoch of the shard's owner, and fails with NOT_COORDINATOR when that is stale. An error with a
// method Unavailable() bool that returns true says that Postgres could not be reached.
type Store interface {
	OffsetStore
	TransactionStore
	// LoadShard returns all groups of a shard.
	LoadShard(ctx context.Context, shard, epoch int32) ([]metadata.GroupState, error)
	// SaveGroup replaces what is stored of a group.
	SaveGroup(ctx context.Context, epoch int32, g metadata.GroupState) error
	// DeleteGroups deletes groups and their offsets. Absent ones are no error.
	DeleteGroups(ctx context.Context, epoch, shard int32, groups []string) error
}

// OffsetStore is the part of Store for committed offsets.
type OffsetStore interface {
	// CommitOffsets stores the commits of several shards in one transaction, all of a shard or
	// none: refused has nil for each shard, or NOT_COORDINATOR if its epoch is stale. Of two
	// commits of one partition the later one wins. Offsets for topics that have been deleted are
	// left out, and gone names these topics.
	//
	// If err is set nothing is stored. Unless Postgres is away it may be about one of the shards:
	// then each is to be tried by itself.
	CommitOffsets(ctx context.Context, shards []metadata.ShardCommits) (refused []error,
		gone map[metadata.TopicID]bool, err error)

	// FetchOffsets returns the committed offsets of partitions, or all of the group's if tps is
	// nil. Partitions without one are left out.
	FetchOffsets(ctx context.Context, group string, tps []metadata.TopicPartition) ([]metadata.Offset, error)

	// DeleteOffsets deletes offsets of a group by topic and partition. One with a CommittedAt is
	// deleted only if it was not committed again since. Absent ones are no error.
	DeleteOffsets(ctx context.Context, shard, epoch int32, group string, offsets []metadata.Offset) error
}

// TransactionStore is the part of Store for offsets that producers send in transactions.
type TransactionStore interface {
	// CommitTransactionOffsets takes offsets of one group, which it sees when the transaction is
	// committed. It fails with INVALID_PRODUCER_EPOCH if the producer has been replaced.
	CommitTransactionOffsets(ctx context.Context, shard, epoch int32, producer metadata.Producer,
		commits []metadata.OffsetCommit) error

	// PendingOffsets returns the partitions for which a group has offsets in transactions that are
	// not decided.
	PendingOffsets(ctx context.Context, group string) ([]metadata.TopicPartition, error)
}

// completeStore is a Store that also keeps the state of share partitions. Its DeleteGroups deletes that,
// too. Deleted topics are left out everywhere.
type completeStore interface {
	Store

	// CreateShareStates adds the rows that are missing.
	CreateShareStates(ctx context.Context, shard, epoch int32, group string, tps []metadata.TopicPartition) error
	// ResetShareStates sets start offsets, and creates the group and rows if they are missing.
	ResetShareStates(ctx context.Context, shard, epoch int32, group string,
		offsets map[metadata.TopicPartition]int64) error
	DeleteShareStates(ctx context.Context, shard, epoch int32, group string, topics []metadata.TopicID) error
	ShareStates(ctx context.Context, group string) ([]sharestate.State, error)
}
