package reader

import (
	"context"
	"errors"
	"slices"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// abortsBeforeGap returns a transaction index of the aborted transactions that are open at the end of row.
// Their markers may be in the gap behind it, which a restore leaves for an upload that it has not found.
//
// The entries end with row: a consumer behind a lost marker would drop the producer's later records.
func (r *Reader) abortsBeforeGap(rows *manifest.Index, row *metadata.RemoteSegment) ([]byte, <-chan struct{}, error) {
	key := uuid.NewSHA1(row.ID, []byte("gap")) // beside the segment's own table

	// A gap that the local log has is not lost, and neither are its markers.
	var next *metadata.RemoteSegment
	if r.host.BoundsOf(row.TopicPartition).First > row.EndOffset {
		later, wait, err := orWait(rows.Next(r.loader(rows), row.EndOffset))
		if len(later) == 0 {
			return nil, wait, err
		}
		next = &later[0]
		key = uuid.NewSHA1(row.ID, next.ID[:])
	}
	if t, ok := r.tables.Get(key); ok {
		return t.TxnIndex, nil, nil
	}

	wait, err := r.tableGets.start(key, func(ctx context.Context) error {
		b, err := r.fetchBundle(ctx, r.cfg.Bucket, row, segment.FetchState)
		if errors.Is(err, objstore.ErrNotFound) && !segment.IsWithdrawn(row) {
			r.catalog.Suspects.Add(row.ID, err)
			b, err = &segment.Bundle{}, nil // a segment stays readable without its index
		}
		if err != nil {
			return r.failed(row, err)
		}

		var aborted []commitlog.AbortedTxn
		for _, end := range b.TxnEnds {
			if !end.Commit {
				aborted = append(aborted, commitlog.AbortedTxn{ProducerID: end.ProducerID, FirstOffset: end.FirstOffset,
					LastOffset: row.EndOffset - 1})
			}
		}
		if b.Undecided && next != nil {
			ended, err := r.endedUnseen(ctx, row, b, next)
			if err != nil {
				return err
			}
			for _, t := range ended {
				aborted = append(aborted,
					commitlog.AbortedTxn{ProducerID: t.Producer, FirstOffset: t.First, LastOffset: row.EndOffset - 1})
			}
		}
		index := commitlog.EncodeAborted(aborted)
		r.tables.Put(key, &segment.Bundle{TxnIndex: index}, int64(512+len(index)))
		return nil
	})
	return nil, wait, err
}

// endedUnseen returns the transactions that were undecided when row was uploaded, and are not open behind next, the
// segment after the gap. Their markers may be lost, so they count as aborted. b is the bundle of row.
func (r *Reader) endedUnseen(ctx context.Context, row *metadata.RemoteSegment, b *segment.Bundle,
	next *metadata.RemoteSegment) ([]segment.Transaction, error) {
	undecided, err := segment.WithoutOutcome(row, b)
	if err != nil {
		return nil, r.failed(row, err)
	}
	behind, err := r.fetchBundle(ctx, r.cfg.Bucket, next, segment.FetchState)
	if err != nil {
		return nil, r.failed(next, err)
	}
	open, err := segment.OpenTransactions(next, behind)
	if err != nil {
		return nil, r.failed(next, err)
	}
	return slices.DeleteFunc(undecided, func(t segment.Transaction) bool { return slices.Contains(open, t) }), nil
}
