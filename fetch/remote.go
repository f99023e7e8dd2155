package fetch

import (
	"context"

	"varve/commitlog"
	"varve/metadata"
)

// RemoteReader reads what local files no longer hold. Implemented by tiering.Reader.
type RemoteReader interface {
	RemoteTimes

	// Read returns batches of tp from the one that contains offset, below upTo: at most maxBytes,
	// but one whole batch in any case with minOne.
	//
	// It never waits for the bucket. If the bytes are not in the cache it begins to load them, for
	// all who ask for them, and returns a channel that closes when a retry may succeed. err is for
	// the client: KAFKA_STORAGE_ERROR (retriable) for a broken object, OFFSET_OUT_OF_RANGE only if
	// the manifest says that there is no such offset.
	Read(tp metadata.TopicPartition, offset, upTo int64, maxBytes int, minOne bool) (s commitlog.Slice,
		wait <-chan struct{}, err error)
	// Aborted returns the aborted transactions in the bucket that overlap [from, upTo). The log
	// lists those that ended in its own files, which begin at offset local. All others have to be
	// here. It does not wait either, and returns a channel as Read does.
	Aborted(tp metadata.TopicPartition, from, upTo, local int64) (txns []commitlog.AbortedTxn, wait <-chan struct{},
		err error)
	// Tiered returns the first offset in the bucket and one past the highest, 0 and 0 if there is
	// none. If the bucket lacks records that the log has, to is the first of these. It may have to
	// ask the manifest, until ctx ends.
	Tiered(ctx context.Context, tp metadata.TopicPartition) (from, to int64, err error)
}

// RemoteTimes looks records up by time in the bucket.
type RemoteTimes interface {
	// OffsetForTimestamp finds the first record in the bucket with a timestamp at or after ts, at
	// or above offset from. It waits for the bucket until ctx ends.
	OffsetForTimestamp(ctx context.Context, tp metadata.TopicPartition, ts, from int64) (commitlog.TimestampOffset,
		bool, error)
	// MaxTimestamp finds the record in the bucket with the greatest timestamp, at or above offset
	// from. It waits for the bucket until ctx ends.
	MaxTimestamp(ctx context.Context, tp metadata.TopicPartition, from int64) (commitlog.TimestampOffset, bool, error)
	// NewestTime returns the greatest timestamp of the segments in the bucket that overlap
	// [from, upTo), or -1 if there is none. It reads no object, but may have to ask the manifest,
	// until ctx ends.
	NewestTime(ctx context.Context, tp metadata.TopicPartition, from, upTo int64) (int64, error)
}
