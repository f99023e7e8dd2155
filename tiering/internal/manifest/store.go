package manifest

import (
	"context"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket/compaction"
	"varve/metadata"
)

// Manifest is where uploads are recorded. Implemented by internal/store/postgres; every call is one
// transaction.
type Manifest interface {
	// AddIntent records that an upload begins, fenced by the leader epoch.
	AddIntent(ctx context.Context, seg metadata.RemoteSegment) error
	// CommitSegment makes the segment of an intent live. It fails if the leader epoch is over. It
	// also fails if the live segments end below tiered, where they end as far as the uploader
	// knows: Postgres has lost commits then. It may be repeated, and finds out what became of a
	// commit whose outcome is unknown.
	CommitSegment(ctx context.Context, seg metadata.RemoteSegment, tiered int64) error
	// ReplaceSegments puts the segments by, whose intents were added, in the place of the live
	// segments old, in one transaction fenced by the leader epoch. It refuses to lose an offset,
	// and may be repeated.
	ReplaceSegments(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		old []uuid.UUID, by []metadata.RemoteSegment, reason string) error
	// Unmergeable returns which of the live segments ids must not become part of a larger one.
	Unmergeable(ctx context.Context, ids []uuid.UUID) ([]uuid.UUID, error)
	SegmentLister
}

// SegmentLister lists the live segments of a partition with EndOffset > from by offset, at most
// limit.
type SegmentLister interface {
	LiveSegments(ctx context.Context, tp metadata.TopicPartition, from int64, limit int) ([]metadata.RemoteSegment,
		error)
}

// Ledger is where deletions are recorded before and after they happen. Implemented by
// internal/store/postgres.
type Ledger interface {
	// RaiseLogStart persists a higher log start, fenced by the leader epoch, and returns the one in
	// force.
	RaiseLogStart(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		offset int64) (int64, error)
	// Expire raises log starts and dooms segments below them, in one transaction. It does nothing
	// unless self leads all of the partitions.
	Expire(ctx context.Context, self metadata.BrokerID, expiries ...metadata.Expiry) error
	// DisownSegments dooms live segments whatever the log start is, because the leader's log has
	// other records.
	DisownSegments(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		ids []uuid.UUID, reason string) error
	Deletions
	Requests
}

// Requests are what somebody wants leaders to upload.
type Requests interface {
	Damages
	Wishes
}

// Wishes are the partitions whose newest records somebody wants in the bucket soon, such as varve
// topic fork.
type Wishes interface {
	// WantedUploads lists those whose leaders have yet to answer.
	WantedUploads(ctx context.Context) ([]metadata.TopicPartition, error)
	// PromiseUpload is the leader's answer: all records below end are uploaded, those behind stable
	// when their transactions have ended.
	PromiseUpload(ctx context.Context, tp metadata.TopicPartition, end, stable int64) error
}

// Damages are the live segments whose objects in the bucket are damaged or missing, as far as
// somebody has noticed. All brokers see them, so that the leader can upload them again.
type Damages interface {
	// ReportDamage notes a segment and what is wrong with it. refused is why it could not be
	// uploaded again a short while ago, if that was so.
	ReportDamage(ctx context.Context, segment uuid.UUID, problem string) (refused string, err error)
	// DamagedSegments lists those that may be uploaded again, by offset: at most limit of those
	// that come after the segment after. The zero value comes before all.
	DamagedSegments(ctx context.Context, after metadata.RemoteSegment, limit int) ([]metadata.RemoteSegment, error)
	// SettleDamage notes why a segment cannot be uploaded again, or with an empty text that it is
	// not damaged.
	SettleDamage(ctx context.Context, segment uuid.UUID, refused string) error
}

// Deletions is what there is to delete from the bucket, and what was deleted.
type Deletions interface {
	// SegmentsToDelete claims segments whose objects may go: doomed for longer than grace, and
	// uploads begun longer than intentGrace ago and never finished. more is true if the next call
	// may find further ones, also if this one has found none.
	SegmentsToDelete(ctx context.Context, grace, intentGrace time.Duration,
		limit int) (segments []metadata.RemoteSegment, more bool, err error)
	// UploadedEnd returns where the segments of tp end that are live, or that retention has removed
	// and the bucket still has.
	UploadedEnd(ctx context.Context, tp metadata.TopicPartition) (int64, error)
	// RemovedBefore returns for partitions an offset below which all records were removed more than
	// age ago. Later records may be as old.
	RemovedBefore(ctx context.Context, age time.Duration) (map[metadata.TopicPartition]int64, error)
	// MarkGone records that the objects of doomed segments are deleted.
	MarkGone(ctx context.Context, ids []uuid.UUID) error
	// PruneLedger forgets up to limit segments that have been gone for longer than keep, and
	// returns how many.
	PruneLedger(ctx context.Context, keep time.Duration, limit int) (int, error)
}

// ErasedSegments is what an erasure needs of the manifest, besides its live segments.
type ErasedSegments interface {
	UnreadSegments(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error)
	NamedSegments(ctx context.Context, ids []uuid.UUID) (map[uuid.UUID]bool, error)
	IsShared(ctx context.Context, id uuid.UUID) (bool, error)
	DoomErased(ctx context.Context, id uuid.UUID, self metadata.BrokerID) error
	ReplaceErased(ctx context.Context, old, by metadata.RemoteSegment) error
}

// RestoreLedger knows which segments a restore has not found, and which offsets
// an operator has given up.
type RestoreLedger interface {
	IsMissingSinceRestore(ctx context.Context, segment uuid.UUID) (bool, error)
	IsLossAccepted(ctx context.Context, tp metadata.TopicPartition, from, to int64) (bool, error)
}

// DeletedTopics knows the names which topics had at their deletion.
type DeletedTopics interface {
	FormerNames(ctx context.Context, deleted []metadata.TopicID) (map[metadata.TopicID]string, error)
}

// LeaderStore is what the Publisher of a broker needs beside the Manifest.
type LeaderStore interface {
	Ledger
	DeletedTopics
	Digests
	SkipIndexes
	compaction.Store
}

// ImportStore is what the Publisher of an import needs.
type ImportStore interface {
	Imports
	SkipIndexes
}
