package tiering

import (
	"context"

	"varve/commitlog"
	"varve/metadata"
)

// CutAt returns the transactions that are open in a log which begins anew behind a live segment.
// The error is ErrUnavailable if the store has not said whether the bundle is sound.
func CutAt(ctx context.Context, b Bucket, row *metadata.RemoteSegment) (cuts []metadata.CutTransaction, err error) {
	bundle, err := fetchState(ctx, judge{b}, row)
	if err != nil {
		return nil, err
	}
	producers, err := commitlog.ReadSnapshot(producersOf(row, bundle))
	if err != nil {
		return nil, brokenIdx(row, err)
	}

	for _, p := range producers {
		if p.TxnStartOffset >= 0 {
			cuts = append(cuts, metadata.CutTransaction{TopicPartition: row.TopicPartition,
				Producer: metadata.Producer{ID: p.ProducerID, Epoch: p.Epoch}, First: p.TxnStartOffset})
		}
	}
	return cuts, nil
}
