package manifest

import (
	"bytes"
	"context"
	"errors"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// A rewritten segment keeps the producer snapshot that its records had at their upload. So that lists a transaction as
// open whose records compaction has removed since, and then its marker in a later segment. Applying that segment's
// records to the snapshot would leave the transaction open for ever, and with it the producer's next one.

// WithoutRemoved returns the producer snapshot before row without the open transactions that have no batch left there.
// The others still have their markers. earlier are the last live segments before row.
func (r EndReader) WithoutRemoved(ctx context.Context, snapshot []byte, earlier []metadata.RemoteSegment,
	row *metadata.RemoteSegment) ([]byte, error) {
	if row.CompactedTo == 0 {
		return snapshot, nil
	}
	producers, err := commitlog.ReadSnapshot(snapshot)
	if err != nil {
		return nil, classify(ctx, err)
	}

	var markers []byte
	for _, p := range producers {
		if p.TxnStartOffset < 0 {
			continue
		}
		isLeft, err := r.hasBatchBefore(ctx, p, earlier, row)
		if err != nil {
			return nil, err
		}
		if !isLeft {
			end := record.Marker{CoordinatorEpoch: p.CoordinatorEpoch}
			marker := record.NewMarker(p.ProducerID, p.Epoch, end, p.LastTimestamp)
			marker.SetBaseOffset(row.BaseOffset)
			markers = append(markers, marker...)
		}
	}
	if markers == nil {
		return snapshot, nil
	}

	size := int64(len(markers))
	x, err := commitlog.MakeIndexes(bytes.NewReader(markers), size, row.BaseOffset, snapshot, size)
	return x.ProducerSnapshot, err
}

var errFound = errors.New("the batch is found")

// hasBatchBefore reports whether a live segment before row has a batch of p's open transaction.
func (r EndReader) hasBatchBefore(ctx context.Context, p commitlog.ProducerInfo, earlier []metadata.RemoteSegment,
	row *metadata.RemoteSegment) (bool, error) {
	find := func(b record.Batch) error {
		if b.ProducerID() == p.ProducerID && b.LastOffset() >= p.TxnStartOffset && !b.Control() {
			return errFound
		}
		return nil
	}

	for next := p.TxnStartOffset; next < row.BaseOffset; {
		rows, err := r.segmentsFrom(ctx, row.TopicPartition, next, earlier)
		if err != nil || len(rows) == 0 || rows[0].EndOffset > row.BaseOffset {
			return false, err
		}
		err = segment.EachBatch(ctx, r.objects(), &rows[0], find)
		if errors.Is(err, errFound) {
			return true, nil
		}
		if err != nil {
			return false, classify(ctx, err)
		}
		next = rows[0].EndOffset
	}
	return false, nil
}

// segmentsFrom returns live segments that end above offset: those of known, unless they begin later.
func (r EndReader) segmentsFrom(ctx context.Context, tp metadata.TopicPartition, offset int64,
	known []metadata.RemoteSegment) ([]metadata.RemoteSegment, error) {
	if r.Segments == nil || len(known) > 0 && known[0].BaseOffset <= offset {
		return known[SegmentOf(known, offset):], nil
	}
	return r.Segments.LiveSegments(ctx, tp, offset, 1)
}
