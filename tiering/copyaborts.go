package tiering

import (
	"bytes"
	"context"
	"math"
	"slices"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
)

// A replica that copies a compacted log may get the marker of an aborted transaction without its
// records. Its transaction index and its producer snapshots then know nothing of that transaction.
// Another replica may still have the records, and upload them. If they came to lie before that
// marker, consumers would take them for committed ones. These rules prevent that:
//
//   - No segment of such a log is added behind an open transaction (checkAddable).
//   - A new copy lists the aborts of records in the segments that stay before it (listAborts).
//   - A new copy keeps a live segment only if that tells the same of transactions (tellsTheSame).
//   - A log begins only behind a segment that knows all open transactions (findSeam, StateAt).
//   - Nobody else relies on the snapshot of another segment (FindEnds, producersBehind).
//   - A bundle that is made from another one is as unsure of its snapshot (takeProducers).
//   - Removed records that are still uploaded list the aborts of those before them (carryOpen).

// knowsAllOpen reports whether the producer snapshot of rows[i] has every transaction that is open
// at its end. rows are the live segments, and epochs are those of a log with the same history.
//
// What the uploader did not know had ended when it began to lead. The last segment always reaches
// that far (see planOf).
func knowsAllOpen(rows []metadata.RemoteSegment, i int, epochs []commitlog.EpochEntry) bool {
	led := slices.IndexFunc(epochs, func(e commitlog.EpochEntry) bool { return e.Epoch >= rows[i].LeaderEpoch })
	return i == len(rows)-1 || led >= 0 && epochs[led].StartOffset <= rows[i].EndOffset
}

// isInsideCopy reports whether a segment whose bundle has that section of Copy is not the last one
// of its copy. Its producer snapshot may lack a transaction then.
func isInsideCopy(section []byte, segment uuid.UUID) bool {
	return !bytes.HasSuffix(section, segment[:])
}

// takeProducers gives b the producer state of from, the bundle of the segment old. b is that of a
// segment which takes the place of old, and ends at the same offset.
func (b *Bundle) takeProducers(old *metadata.RemoteSegment, from *Bundle) {
	// A fork gets no producers, and so loses the open transactions that the snapshot lists.
	losesOpen := old.Shares != nil && isOpenBelow(from.Producers, old.EndOffset)
	b.mayLackOpen = from.mayLackOpen || losesOpen
	b.Producers = producersOf(old, from)
	b.txnEnds = from.txnEnds
}

// tellsTheSame reports whether row, which has the bytes of u, also has the same aborted and open
// transactions. It is false if the bucket does not say.
func (m *Manager) tellsTheSame(ctx context.Context, row *metadata.RemoteSegment, u *upload) bool {
	live, err := fetchBundle(ctx, m.cfg.Bucket, row)
	if err != nil || !bytes.Equal(live.TxnIndex, u.TxnIndex) {
		return false
	}

	there, err := openTransactions(row, live)
	if err != nil {
		return false
	}
	here, err := openTransactions(&u.Segment, &u.Bundle)
	return err == nil && len(here) == len(there) &&
		!slices.ContainsFunc(here, func(t transaction) bool { return !slices.Contains(there, t) })
}

// openBehind returns the transactions that are open at the end of rows, which are live segments
// that stay in the bucket. It returns none if l knows them all.
func (m *Manager) openBehind(ctx context.Context, l *commitlog.Log,
	rows []metadata.RemoteSegment) ([]transaction, error) {
	if len(rows) == 0 || l.Thinned() <= l.FirstSegment() {
		return nil, nil
	}

	snapshot, err := producersBehind(ctx, m.cfg.Bucket, rows)
	if err != nil && m.lost(ctx, err) { // uploads have to go on
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return openTransactions(&rows[len(rows)-1], &Bundle{Producers: snapshot})
}

// carryOpen makes the bundle of u right for the transactions that are open at the end of rows, the
// live segments. That is needed if the log start has passed what compaction removed from l: then
// checkAddable no longer prevents the upload, but the records in rows can still be restored.
func (m *Manager) carryOpen(ctx context.Context, l *commitlog.Log, rows []metadata.RemoteSegment, u *upload) error {
	// A broker knows all transactions that were open while it led.
	if u.Segment.BaseOffset > ledFrom(l.Epochs()) {
		return nil
	}

	open, err := m.openBehind(ctx, l, rows)
	if err != nil {
		return err
	}
	left, err := u.listAborts(open)
	u.mayLackOpen = len(left) > 0
	return err
}

// listAborts makes the transaction index of u right for the transactions that are open where u
// begins. It returns those that are open at its end, too.
func (u *upload) listAborts(open []transaction) (left []transaction, err error) {
	if len(open) == 0 {
		return nil, nil
	}
	index, _ := commitlog.AppendAborted(nil, u.TxnIndex, 0, math.MaxInt64)
	left = slices.Clone(open)

	header := make(record.Batch, record.HeaderSize)
	for at := int64(0); at < u.Segment.LogBytes && len(left) > 0; at += header.Size() {
		if _, err := u.log.ReadAt(header, at); err != nil {
			return nil, err
		}
		i := slices.IndexFunc(left, func(t transaction) bool { return t.producer == header.ProducerID() })
		if i < 0 || !header.Control() {
			continue
		}

		batch := make(record.Batch, header.Size())
		if _, err := u.log.ReadAt(batch, at); err != nil {
			return nil, err
		}
		marker, isMarker, err := record.ParseMarker(batch)
		if err != nil {
			return nil, err
		}
		if isMarker && !marker.Commit {
			index = withAbort(index, left[i], batch.LastOffset())
		}
		left = slices.Delete(left, i, i+1)
	}

	// A reader stops at the first entry whose last stable offset lies behind its records.
	for i := range index {
		for _, t := range open {
			index[i].LastStableOffset = min(index[i].LastStableOffset, t.first)
		}
	}
	u.TxnIndex = commitlog.EncodeAborted(index)
	return left, nil
}

// withAbort returns index with an entry that aborts t by the marker at offset end. The entry takes
// the place of one that knows only the later records of t.
func withAbort(index []commitlog.AbortedTxn, t transaction, end int64) []commitlog.AbortedTxn {
	index = slices.DeleteFunc(index, func(a commitlog.AbortedTxn) bool { return a.LastOffset == end })
	at := slices.IndexFunc(index, func(a commitlog.AbortedTxn) bool { return a.LastOffset > end })
	if at < 0 {
		at = len(index)
	}
	return slices.Insert(index, at,
		commitlog.AbortedTxn{ProducerID: t.producer, FirstOffset: t.first, LastOffset: end, LastStableOffset: t.first})
}
