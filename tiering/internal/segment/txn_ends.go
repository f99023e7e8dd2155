package segment

import (
	"context"
	"encoding/binary"
	"slices"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// The bucket's log may end inside a transaction, whose marker only the disks have. Most segments are
// uploaded when all of their transactions are decided, and then the bundle says how these have ended.

// txnEndBytes is the size of an entry of sectionTxnEnds.
const txnEndBytes = 8 + 8 + 8 + 1

func encodeTxnEnds(ends []commitlog.TxnEnd) (out []byte) {
	for _, e := range ends {
		out = binary.BigEndian.AppendUint64(out, uint64(e.ProducerID))
		out = binary.BigEndian.AppendUint64(out, uint64(e.FirstOffset))
		out = binary.BigEndian.AppendUint64(out, uint64(e.MarkerTime))
		commit := byte(0)
		if e.Commit {
			commit = 1
		}
		out = append(out, commit)
	}
	return out
}

func decodeTxnEnds(body []byte) (ends []commitlog.TxnEnd, err error) {
	if len(body)%txnEndBytes != 0 {
		return nil, &BundleError{"ends of transactions", errShort}
	}
	for e := range slices.Chunk(body, txnEndBytes) {
		ends = append(ends, commitlog.TxnEnd{ProducerID: int64(binary.BigEndian.Uint64(e)),
			FirstOffset: int64(binary.BigEndian.Uint64(e[8:])), MarkerTime: int64(binary.BigEndian.Uint64(e[16:])),
			Commit: e[24] == 1})
	}
	return ends, nil
}

// CutAt returns the transactions that are open in a log which begins anew behind a live segment.
// The error is ErrUnavailable if the store has not said whether the bundle is sound.
func CutAt(ctx context.Context, b objstore.Bucket,
	row *metadata.RemoteSegment) (cuts []metadata.CutTransaction, err error) {
	producers, ends, err := ProducersAt(ctx, b, row)
	for _, p := range producers {
		if p.TxnStartOffset < 0 {
			continue
		}
		cut := metadata.CutTransaction{TopicPartition: row.TopicPartition,
			Producer: metadata.Producer{ID: p.ProducerID, Epoch: p.Epoch}, First: p.TxnStartOffset}
		for _, e := range ends {
			if e.ProducerID != p.ProducerID || e.FirstOffset != p.TxnStartOffset {
				continue
			}
			cut.Outcome, cut.Whole = metadata.Aborted, e.MarkerTime >= 0
			if e.Commit {
				cut.Outcome = metadata.Committed
			}
		}
		cuts = append(cuts, cut)
	}
	return cuts, err
}

// ProducersAt returns the producers of a log that begins anew behind a live segment, and how their
// open transactions have ended, as far as the bundle says. The errors are those of CutAt.
func ProducersAt(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) ([]commitlog.ProducerInfo,
	[]commitlog.TxnEnd, error) {
	bundle, err := FetchState(ctx, objstore.Classifying{Bucket: b}, row)
	if err != nil {
		return nil, nil, err
	}
	producers, err := commitlog.ReadSnapshot(ProducersOf(row, bundle))
	if err != nil {
		return nil, nil, BrokenIdx(row, err)
	}
	return producers, bundle.TxnEnds, nil
}
