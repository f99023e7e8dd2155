package offline

import (
	"context"
	"errors"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/internal/replication/txnrow"
	"varve/metadata"
	"varve/tiering"
)

// A restore aborts a transaction that is undecided, or of which the bucket has only a part. Here it counts as open:
// its cluster may run, and a reader that had passed over its records would never come back for them.
// With Config.SkipsOpen, readers go on behind it.

const (
	indexesAtOnce = 32
	// maxLostIndexes is how many of the last segments are asked for the open transactions.
	maxLostIndexes = 8
)

// decideTransactions fills in what the logs say of transactions.
func (s *state) decideTransactions(ctx context.Context) error {
	partitions := slices.Collect(maps.Keys(s.logs))
	open := make([][]metadata.CutTransaction, len(partitions))
	readers, reading := errgroup.WithContext(ctx)
	readers.SetLimit(indexesAtOnce)
	for i, tp := range partitions {
		readers.Go(func() (err error) {
			if open[i], err = s.openAtEnd(reading, tp); err != nil {
				return err
			}
			return s.stopAtPartial(reading, tp)
		})
	}
	if err := readers.Wait(); err != nil {
		return err
	}
	return s.decide(ctx, slices.Concat(open...))
}

// openAtEnd returns the transactions whose markers the bucket lacks. Where the last indexes are lost, it notes from
// where on nobody can tell.
func (s *state) openAtEnd(ctx context.Context, tp metadata.TopicPartition) ([]metadata.CutTransaction, error) {
	l := s.logs[tp]
	from, err := s.view.Store.StartOfLastSegments(ctx, tp, maxLostIndexes)
	if err != nil {
		return nil, err
	}
	rows, err := s.view.Store.LiveSegments(ctx, tp, max(from, l.start), maxLostIndexes)
	if err != nil {
		return nil, err
	}

	for i := len(rows) - 1; i >= 0; i-- {
		open, err := tiering.CutAt(ctx, s.view.Bucket, &rows[i])
		switch {
		case errors.Is(err, objstore.ErrUnavailable) || ctx.Err() != nil:
			return nil, errors.Join(err, ctx.Err())
		case err != nil:
			l.unknown, l.unknownErr = span{l.start, l.tiered.to}, err
			continue
		case l.unknownErr == nil:
			return open, nil
		}

		l.unknown.from = rows[i].EndOffset
		for _, t := range open {
			l.unknown.from = min(l.unknown.from, t.First)
		}
		break
	}
	return nil, nil
}

// stopAtPartial has a log be stable only up to the committed transactions that the bucket has a part of. Their markers
// are aborts in the view.
func (s *state) stopAtPartial(ctx context.Context, tp metadata.TopicPartition) error {
	l := s.logs[tp]
	for _, marker := range s.view.Recovery.Changed[tp] {
		if marker < l.start {
			continue
		}
		aborted, loading, err := s.reader.Aborted(tp, marker, marker+1, marker)
		for ; loading != nil; aborted, loading, err = s.reader.Aborted(tp, marker, marker+1, marker) {
			select {
			case <-loading:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err != nil {
			return err
		}
		for _, t := range aborted {
			if t.LastOffset == marker {
				l.stopAt(t.FirstOffset)
			}
		}
	}
	return nil
}

func (l *log) stopAt(offset int64) { l.firstOpen = max(min(l.firstOpen, offset), l.start) }

// abort hides the records of a transaction without a marker from readers who get there.
func (l *log) abort(t metadata.CutTransaction) {
	l.aborted = append(l.aborted,
		commitlog.AbortedTxn{ProducerID: t.Producer.ID, FirstOffset: t.First, LastOffset: l.end - 1})
}

// decide deals with the transactions that have no marker.
func (s *state) decide(ctx context.Context, open []metadata.CutTransaction) error {
	isPartial := map[int64]bool{}
	for _, t := range s.view.Recovery.Transactions() {
		isPartial[t.Producer] = isPartial[t.Producer] || t.Aborted
	}
	rows, err := s.rowsOfUndecided(ctx, open)
	if err != nil {
		return err
	}

	for _, t := range open {
		l, row := s.logs[t.TopicPartition], rows[t.Producer.ID]
		switch {
		case t.Outcome == metadata.Committed:
		case isPartial[t.Producer.ID]:
			l.stopAt(t.First)
			l.abort(t)
		case t.Outcome == metadata.Aborted:
			l.abort(t)
		case row == nil || !txnrow.ProvesCommit(row, t.Producer):
			l.stopAt(t.First)
			l.abort(t)
		}
	}
	return nil
}

// rowsOfUndecided returns what the backup has of the producers whose outcomes no segment states, by their ids.
func (s *state) rowsOfUndecided(ctx context.Context,
	open []metadata.CutTransaction) (map[int64]*metadata.Transaction, error) {
	producers := map[int64]bool{}
	for _, t := range open {
		if t.Outcome == metadata.NoTransaction {
			producers[t.Producer.ID] = true
		}
	}
	if len(producers) == 0 {
		return nil, nil
	}

	all, err := s.view.Store.Transactions(ctx, producers)
	rows := map[int64]*metadata.Transaction{}
	for i := range all {
		rows[all[i].Producer.ID] = &all[i]
	}
	return rows, err
}
