package clone

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// A topic that is made of copies ends where transactions of the original may be open. Their markers
// are in later segments, which are not copied.

// laterPage is how many later segments are looked up at a time. Mostly the first one has the
// markers.
const laterPage = 100

// ErrUndecided says that the bucket does not tell yet how a transaction has ended.
var ErrUndecided = errors.New("a transaction has its end in no segment in the bucket yet")

// An Original is where the copies of a partition come from.
type Original struct {
	Later    manifest.SegmentLister // the segments that the bucket has behind the copied ones
	LogStart int64                  // what lies below it and is not in the bucket never comes there
}

// OpenEnds says how transactions ended that are open where copies end.
type OpenEnds struct {
	Aborted []commitlog.AbortedTxn // by first offset
	// Unknown is the first offset of those among them whose end never reached the bucket. They
	// count as aborted. -1: there are none.
	Unknown int64
}

// FindEnds finds out how the transactions ended that are open at the end of row. It fails with
// ErrUndecided if the bucket may yet get the end of one.
func FindEnds(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment, o Original) (OpenEnds, error) {
	ends := OpenEnds{Unknown: -1}
	bundle, err := segment.FetchBundle(ctx, b, row)
	if err != nil {
		return ends, err
	}
	if segment.IsPart(row) {
		if err := ends.abortBehindPart(ctx, b, row, o.Later); err != nil {
			return ends, err
		}
	}
	open, err := segment.OpenTransactions(row, bundle) // none in a part
	if err != nil {
		return ends, err
	}

	// A segment may not list all open transactions. Then their aborts are in the later segments, up
	// to the first one that does. Those of a part were found above.
	unsure := bundle.MayLackOpen && !segment.IsPart(row)
	known := row.EndOffset // the end of the last segment that could be read
	for from := row.EndOffset; len(open) > 0 || unsure; {
		rows, err := o.Later.LiveSegments(ctx, row.TopicPartition, from, laterPage)
		if err != nil {
			return ends, err
		}
		if len(rows) == 0 && len(open) > 0 && o.LogStart <= from {
			return ends, ErrUndecided
		}
		if len(rows) == 0 {
			ends.giveUp(row, open)
			break
		}
		from = rows[len(rows)-1].EndOffset

		for i := 0; i < len(rows) && (len(open) > 0 || unsure); i++ {
			bundle, err := segment.FetchBundle(ctx, b, &rows[i])
			if segment.IsLost(err) {
				continue
			}
			if err != nil {
				return ends, err
			}
			still, err := segment.OpenTransactions(&rows[i], bundle)
			if err != nil {
				return ends, err
			}

			if unsure {
				open = withAborted(open, bundle.TxnIndex, row.EndOffset)
			}
			open = ends.learnFrom(row, open, still, bundle, rows[i].BaseOffset > known)
			unsure = unsure && bundle.MayLackOpen
			known = rows[i].EndOffset
		}
	}

	slices.SortFunc(ends.Aborted,
		func(a, b commitlog.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return ends, nil
}

// AbortOpen is FindEnds for the last one of rows if no later segment can tell: all transactions
// that are open there count as aborted. rows are the copied segments of a partition.
func AbortOpen(ctx context.Context, b objstore.Bucket, rows []metadata.RemoteSegment) (OpenEnds, error) {
	ends := OpenEnds{Unknown: -1}
	last := &rows[len(rows)-1]
	bundle, err := segment.FetchBundle(ctx, b, last)
	if err != nil {
		return ends, err
	}

	open, err := segment.OpenTransactions(last, bundle)
	if bundle.MayLackOpen {
		open, err = openInBatches(ctx, b, rows)
	}
	slices.SortFunc(open, func(a, b segment.Transaction) int { return cmp.Compare(a.First, b.First) })
	ends.giveUp(last, open)
	return ends, err
}

// openInBatches reads all of rows, and returns the transactions that have records there, but no
// marker.
func openInBatches(ctx context.Context, b objstore.Bucket,
	rows []metadata.RemoteSegment) (open []segment.Transaction, err error) {
	note := func(batch record.Batch) error {
		i := slices.IndexFunc(open, func(t segment.Transaction) bool { return t.Producer == batch.ProducerID() })
		switch {
		case batch.Control() && i >= 0:
			open = slices.Delete(open, i, i+1)
		case !batch.Control() && i < 0 && batch.Transactional() && batch.Count() > 0:
			open = append(open, segment.Transaction{Producer: batch.ProducerID(), First: batch.BaseOffset()})
		}
		return nil
	}

	for i := range rows {
		if err := segment.EachBatch(ctx, b, &rows[i], note); err != nil {
			return nil, err
		}
	}
	return open, nil
}

// withAborted returns open and those transactions of a later segment's index that began below end.
func withAborted(open []segment.Transaction, index []byte, end int64) []segment.Transaction {
	aborted, _ := commitlog.AppendAborted(nil, index, end, end)
	for _, a := range aborted {
		if t := (segment.Transaction{Producer: a.ProducerID, First: a.FirstOffset}); !slices.Contains(open, t) {
			open = append(open, t)
		}
	}
	return open
}

// learnFrom notes what a later segment tells of the open transactions of row, and returns those
// that are open at its end, too. still and later are that segment's. With a gap before it, the end
// of a transaction may have been there.
func (e *OpenEnds) learnFrom(row *metadata.RemoteSegment, open, still []segment.Transaction, later *segment.Bundle,
	gap bool) (left []segment.Transaction) {
	aborted, _ := commitlog.AppendAborted(nil, later.TxnIndex, row.EndOffset, row.EndOffset)
	var unknown []segment.Transaction
	for _, t := range open {
		switch {
		case slices.Contains(still, t):
			left = append(left, t)
		case slices.ContainsFunc(aborted, func(a commitlog.AbortedTxn) bool { return a.FirstOffset == t.First }):
			e.abort(row, t)
		case gap:
			unknown = append(unknown, t)
		case later.MayLackOpen: // it may be open all the same
			left = append(left, t)
		}
	}
	e.giveUp(row, unknown)
	return left
}

// giveUp has transactions count as aborted whose ends are gone.
func (e *OpenEnds) giveUp(row *metadata.RemoteSegment, gone []segment.Transaction) {
	for _, t := range gone {
		e.abort(row, t)
		if e.Unknown < 0 || t.First < e.Unknown {
			e.Unknown = t.First
		}
	}
}

// abort adds a transaction that ends with row, which is the last segment. Its own marker is at an
// offset that has another record in the new topic. The last stable offset is so low that readers
// look for further transactions, here and in later segments.
func (e *OpenEnds) abort(row *metadata.RemoteSegment, t segment.Transaction) {
	e.Aborted = append(e.Aborted, commitlog.AbortedTxn{ProducerID: t.Producer, FirstOffset: t.First,
		LastOffset: row.EndOffset - 1, LastStableOffset: t.First})
}

// abortBehindPart is for a segment that has a part of an object, which does not tell what is open
// there. The ending of its fork aborts all such transactions (Forker.Branch). In the fork of a
// fork, other parts may lie before that.
func (e *OpenEnds) abortBehindPart(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment,
	later manifest.SegmentLister) error {
	for from := row.EndOffset; ; {
		rows, err := later.LiveSegments(ctx, row.TopicPartition, from, 1)
		if err != nil || len(rows) == 0 {
			return err
		}
		next, err := segment.FetchBundle(ctx, b, &rows[0])
		if err != nil {
			return err
		}

		aborted, _ := commitlog.AppendAborted(nil, next.TxnIndex, row.EndOffset, row.EndOffset)
		for _, a := range aborted {
			if a.FirstOffset < row.EndOffset {
				e.abort(row, segment.Transaction{Producer: a.ProducerID, First: a.FirstOffset})
			}
		}
		if !next.MayLackOpen {
			return nil
		}
		from = rows[0].EndOffset
	}
}

// EndCopies makes c.To the last segment of its partition, and returns it as it is then: consumers
// see all committed records, and no aborted ones. c.To has been copied (CopySegment), and ends are
// those of c.From.
//
// The new partition knows no producers: what they sent to the original says nothing of what they
// send to this one, and no marker will come for their transactions.
func (p *Publisher) EndCopies(ctx context.Context, c metadata.SegmentCopy, ends OpenEnds) (metadata.RemoteSegment,
	error) {
	to := c.To
	bundle, err := segment.FetchBundle(ctx, p.bucket, &to)
	if err != nil {
		return to, err
	}

	bundle.Producers = nil
	bundle.MayLackOpen = false
	bundle.TxnIndex = append(bundle.TxnIndex, commitlog.EncodeAborted(ends.Aborted)...)
	bundle.Segment = to
	return p.stageClone(ctx, &segment.Built{Bundle: *bundle, Parent: &to}, c.LogStart)
}
