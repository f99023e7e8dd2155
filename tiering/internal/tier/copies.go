package tier

import (
	"context"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// Copies is what the jobs tell and ask about logs that are or were compacted on a disk. Package logcopy implements it,
// and documents the methods. It is safe for concurrent use.
type Copies interface {
	EndPause(tp metadata.TopicPartition)
	NoteDamage(tp metadata.TopicPartition, segment uuid.UUID) (first bool)
	Spare(tp metadata.TopicPartition, segment uuid.UUID, now time.Time) (since time.Time)
	RetainOnly(wanted func(metadata.TopicPartition) bool)
	FindSeam(ctx context.Context, p Partition, rows []metadata.RemoteSegment, has Coverage) Seam
}

// A Seam says where a log that was compacted may begin once its topic is not compacted any more.
//
// The log may have been copied from one that had lost the records of an aborted transaction. Then
// its index does not list that transaction, although the bucket may have the records. Readers of
// the bucket learn from the log of every marker behind its beginning. So the log must not begin
// within such a transaction.
type Seam struct {
	Thinned int64     // the log's Thinned for which this holds; 0: no seam is known
	From    int64     // all transactions in the bucket that began below thinned have ended here
	Witness uuid.UUID // the segment that ends at from
}
