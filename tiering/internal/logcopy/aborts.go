package logcopy

import (
	"bytes"
	"context"
	"math"
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/upload"
)

// A replica that copies a compacted log may get the marker of an aborted transaction without its
// records. Its transaction index and its producer snapshots then know nothing of that transaction.
// Another replica may still have the records, and upload them. If they came to lie before that
// marker, consumers would take them for committed ones. These rules prevent that:
//
//   - No segment of such a log is added behind an open transaction (CheckAddable).
//   - A new copy lists the aborts of records in the segments that stay before it (listAborts).
//   - A new copy keeps a live segment only if that tells the same of transactions (tellsTheSame).
//   - A log begins only behind a segment that knows all open transactions (findSeam, StateAt).
//   - Nobody else relies on the snapshot of another segment (FindEnds, ProducersBehind).
//   - A bundle that is made from another one is as unsure of its snapshot (TakeProducers).
//   - Removed records that are still uploaded list the aborts of those before them (CarryOpen).

// tellsTheSame reports whether row, which has the bytes of u, also has the same aborted and open
// transactions. It is false if the bucket does not say.
func (c *Copier) tellsTheSame(ctx context.Context, row *metadata.RemoteSegment, u *upload.Upload) bool {
	live, err := segment.FetchBundle(ctx, c.Config.Bucket, row)
	c.NoteDamage(ctx, row, err)
	if err != nil || !bytes.Equal(live.TxnIndex, u.TxnIndex) {
		return false
	}

	there, err := segment.OpenTransactions(row, live)
	if err != nil {
		return false
	}
	here, err := segment.OpenTransactions(&u.Segment, &u.Bundle)
	return err == nil && len(here) == len(there) &&
		!slices.ContainsFunc(here, func(t segment.Transaction) bool { return !slices.Contains(there, t) })
}

// openBehind returns the transactions that are open at the end of rows, which are live segments
// that stay in the bucket. It returns none if l knows them all.
func (c *Copier) openBehind(ctx context.Context, l *commitlog.Log,
	rows []metadata.RemoteSegment) ([]segment.Transaction, error) {
	if len(rows) == 0 || l.Thinned() <= l.FirstSegment() {
		return nil, nil
	}

	snapshot, err := c.Ends().ProducersBehind(ctx, rows)
	if err != nil && c.Ownership.IsLost(ctx, err) { // uploads have to go on
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return segment.OpenTransactions(&rows[len(rows)-1], &segment.Bundle{Producers: snapshot})
}

// CarryOpen makes the bundle of u right for the transactions that are open at the end of rows, the
// live segments. That is needed if the log start has passed what compaction removed from l: then
// CheckAddable no longer prevents the upload, but the records in rows can still be restored.
func (c *Copier) CarryOpen(ctx context.Context, l *commitlog.Log, rows []metadata.RemoteSegment,
	u *upload.Upload) error {
	// A broker knows all transactions that were open while it led.
	if u.Segment.BaseOffset > ledFrom(l.Epochs()) {
		return nil
	}

	open, err := c.openBehind(ctx, l, rows)
	if err != nil {
		return err
	}
	left, err := listAborts(u, open)
	u.MayLackOpen = len(left) > 0
	return err
}

// listAborts makes the transaction index of u right for the transactions that are open where u
// begins. It returns those that are open at its end, too.
func listAborts(u *upload.Upload, open []segment.Transaction) (left []segment.Transaction, err error) {
	if len(open) == 0 {
		return nil, nil
	}
	index, _ := commitlog.AppendAborted(nil, u.TxnIndex, 0, math.MaxInt64)
	left = slices.Clone(open)

	header := make(record.Batch, record.HeaderSize)
	for at := int64(0); at < u.Segment.LogBytes && len(left) > 0; at += header.Size() {
		if _, err := u.Log.ReadAt(header, at); err != nil {
			return nil, err
		}
		i := slices.IndexFunc(left, func(t segment.Transaction) bool { return t.Producer == header.ProducerID() })
		if i < 0 || !header.Control() {
			continue
		}

		batch := make(record.Batch, header.Size())
		if _, err := u.Log.ReadAt(batch, at); err != nil {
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
			index[i].LastStableOffset = min(index[i].LastStableOffset, t.First)
		}
	}
	u.TxnIndex = commitlog.EncodeAborted(index)
	return left, nil
}

// withAbort returns index with an entry that aborts t by the marker at offset end. The entry takes
// the place of one that knows only the later records of t.
func withAbort(index []commitlog.AbortedTxn, t segment.Transaction, end int64) []commitlog.AbortedTxn {
	index = slices.DeleteFunc(index, func(a commitlog.AbortedTxn) bool { return a.LastOffset == end })
	at := slices.IndexFunc(index, func(a commitlog.AbortedTxn) bool { return a.LastOffset > end })
	if at < 0 {
		at = len(index)
	}
	return slices.Insert(index, at,
		commitlog.AbortedTxn{ProducerID: t.Producer, FirstOffset: t.First, LastOffset: end, LastStableOffset: t.First})
}
