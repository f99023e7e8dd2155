package segment

import (
	"context"
	"errors"
	"slices"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// After lost disks, a log ends the transactions that are open behind its last segment. If that segment's
// bundle is missing, nobody knows them, and they get no markers. Their records would count as committed
// when the objects come back. So the restore withdraws the bundle: it counts as lost, and the segment is
// not read until healing has given it one that lists these aborts. They need no markers, because a
// restore retires the ids of all transactional producers.

// IsWithdrawn reports whether a restore has withdrawn the bundle of a live segment.
func IsWithdrawn(row *metadata.RemoteSegment) bool { return row.IdxBytes == 0 }

// WithdrawnBundle returns the bundle that row had, nil if the bucket has no sound one.
func WithdrawnBundle(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) (*Bundle, error) {
	was := *row
	info, err := b.Stat(ctx, IdxKey(row))
	if err != nil {
		if errors.Is(err, objstore.ErrNotFound) {
			err = nil
		}
		return nil, err
	}

	was.IdxBytes = info.Size
	left, err := Examine(ctx, b, &was)
	return left.Bundle, err
}

// AbortUncommitted has b, the bundle of row, list the open transactions as aborted that it does not know to be
// committed. It has no producers afterwards, like the log that has begun behind it.
func AbortUncommitted(b *Bundle, row *metadata.RemoteSegment) error {
	open, err := OpenTransactions(row, b)
	var aborted []commitlog.AbortedTxn
	for _, t := range open {
		if !slices.ContainsFunc(b.TxnEnds, func(e commitlog.TxnEnd) bool {
			return e.Commit && e.ProducerID == t.Producer && e.FirstOffset == t.First
		}) {
			aborted = append(aborted,
				commitlog.AbortedTxn{ProducerID: t.Producer, FirstOffset: t.First, LastOffset: row.EndOffset - 1})
		}
	}
	b.TxnIndex = slices.Concat(b.TxnIndex, commitlog.EncodeAborted(aborted))
	b.Producers, b.TxnEnds = nil, nil
	return err
}
