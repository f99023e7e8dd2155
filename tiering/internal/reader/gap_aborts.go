package reader

import (
	"context"
	"errors"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// abortsBeforeGap returns a transaction index of the aborted transactions that are open at the end of row.
// Their markers may be in the gap behind it, which a restore leaves for an upload that it has not found.
//
// The entries end with row: a consumer behind a lost marker would drop the producer's later records.
func (r *Reader) abortsBeforeGap(row *metadata.RemoteSegment) ([]byte, <-chan struct{}, error) {
	key := uuid.NewSHA1(row.ID, []byte("gap")) // beside the segment's own table
	if t, ok := r.tables.Get(key); ok {
		return t.TxnIndex, nil, nil
	}

	wait, err := r.tableGets.start(key, func(ctx context.Context) error {
		b, err := segment.FetchState(ctx, r.cfg.Bucket, row)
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
		index := commitlog.EncodeAborted(aborted)
		r.tables.Put(key, &segment.Bundle{TxnIndex: index}, int64(512+len(index)))
		return nil
	})
	return nil, wait, err
}
