package manifest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/bucket"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// ErrNoState says that the bucket has responded, and lacks readable objects from which to make an EndState. Any other
// error of an EndReader says nothing about the objects, and must not make a caller give up records.
var ErrNoState = errors.New("the bucket lacks the state of producers and leader epochs")

// An EndState is what a log needs to continue behind a live segment.
type EndState struct {
	Offset    int64                  // where the segment ends
	Epochs    []commitlog.EpochEntry // of the records below Offset
	Producers []byte                 // a producer snapshot; a log takes OwnProducers
	TxnEnds   []commitlog.TxnEnd     // how the open transactions have ended, as far as that is known

	// MayLackOpen says that Producers may lack a transaction that is open at Offset.
	MayLackOpen bool
	// Computed says that the index is lost, and the state was made of the records. It has no TxnEnds then.
	Computed bool
	// Reset says that a restore has not found the segment, and the log has continued without epochs and producers.
	Reset bool

	shared bool // the segment's objects are another topic's
}

// OwnProducers returns the snapshot with which the log continues. A fork has none behind a shared segment: what
// producers sent to the other topic says nothing of what they send to this one.
func (s EndState) OwnProducers() []byte {
	if s.shared {
		return nil
	}
	return s.Producers
}

// An EndReader reads EndStates. It is safe for concurrent use. Only Bucket is required.
type EndReader struct {
	Bucket objstore.Bucket
	// Segments finds earlier segments than the caller has. Without it, a state that needs these cannot be had.
	Segments SegmentLister
	// Restores knows behind which segments a log has continued without state.
	Restores RestoreLedger
	// Suspect is told of each segment whose index needs a repair.
	Suspect func(segment uuid.UUID, problem error)

	// IndexOnly turns the fallbacks off, for a caller that has the records elsewhere.
	IndexOnly bool
	// AllOpen has the records read where an index may lack open transactions. Producers then lists each open
	// transaction that has records in the caller's segments.
	AllOpen bool
}

// Read returns the state behind the last one of rows, which are consecutive live segments of a partition. Without
// rows it is zero. The state comes from the first of these that has it:
//
//  1. the segment's index;
//  2. a segment into which the source of a clone has merged it;
//  3. the note of a restore that has not found it (EndState.Reset);
//  4. its records, applied to the state behind the segment before. A repair would do the same, but needs a leader.
//
// It takes the next step only if the bucket has responded that an object is missing, damaged or archived.
func (r EndReader) Read(ctx context.Context, rows []metadata.RemoteSegment) (EndState, error) {
	if len(rows) == 0 {
		return EndState{}, nil
	}
	row := &rows[len(rows)-1]

	state, err := r.fromIndex(ctx, row)
	if errors.Is(err, ErrNoState) && !r.IndexOnly {
		state, err = r.withoutIndex(ctx, rows, err)
	} else if errors.Is(err, ErrNoState) {
		r.suspect(row, err)
	}
	if err == nil && r.AllOpen && state.MayLackOpen && !state.Computed {
		state.Producers, err = r.allProducers(ctx, rows)
	}
	if err != nil {
		return EndState{}, err
	}

	state.Offset = row.EndOffset
	state.Epochs = segment.EpochsBelow(state.Epochs, row.EndOffset)
	state.shared = row.Shares != nil
	return state, nil
}

// ProducersBehind returns a producer snapshot at the end of rows. It lists every transaction that is open there and
// has records in rows. It is for leaders, which repair a lost index instead of doing without it.
func (r EndReader) ProducersBehind(ctx context.Context, rows []metadata.RemoteSegment) ([]byte, error) {
	r.IndexOnly = true
	r.AllOpen = true
	state, err := r.Read(ctx, rows)
	return state.Producers, err
}

// suspect has the lost index of row repaired. An archived one is the operator's to restore.
func (r EndReader) suspect(row *metadata.RemoteSegment, lost error) {
	if r.Suspect != nil && !objstore.IsArchived(lost) {
		r.Suspect(row.ID, lost)
	}
}

func (r EndReader) objects() objstore.Bucket { return objstore.Classifying{Bucket: r.Bucket} }

// classify adds ErrNoState to the error of a read through objstore.Classifying, unless the bucket has not responded.
func classify(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil || errors.Is(err, objstore.ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNoState, err)
}

func stateOf(b *segment.Bundle) EndState {
	return EndState{Epochs: b.LeaderEpochs, Producers: b.Producers, TxnEnds: b.TxnEnds, MayLackOpen: b.MayLackOpen}
}

func (r EndReader) fromIndex(ctx context.Context, row *metadata.RemoteSegment) (EndState, error) {
	bundle, err := segment.FetchState(ctx, r.objects(), row)
	if err != nil && !errors.Is(err, objstore.ErrUnavailable) && !errors.Is(err, objstore.ErrNotFound) {
		// The damage may have happened in transit, and only the index knows how open transactions have ended.
		bundle, err = segment.FetchState(ctx, r.objects(), row)
	}
	if err != nil {
		return EndState{}, classify(ctx, err)
	}
	return stateOf(bundle), nil
}

// allProducers applies the records of the last one of rows to the producers behind the others.
func (r EndReader) allProducers(ctx context.Context, rows []metadata.RemoteSegment) ([]byte, error) {
	before, err := r.Read(ctx, rows[:len(rows)-1])
	if err != nil {
		return nil, err
	}

	return r.producersAfter(ctx, before.Producers, rows[:len(rows)-1], &rows[len(rows)-1])
}

// producersAfter applies the records of row to the snapshot behind earlier.
func (r EndReader) producersAfter(ctx context.Context, snapshot []byte, earlier []metadata.RemoteSegment,
	row *metadata.RemoteSegment) ([]byte, error) {
	snapshot, err := r.WithoutRemoved(ctx, snapshot, earlier, row)
	if err != nil {
		return nil, err
	}
	producers, err := segment.ProducersAfter(ctx, r.objects(), row, row.LogBytes, snapshot)
	return producers, classify(ctx, err)
}

// withoutIndex takes steps 2 to 4 of Read. lost is why the index cannot be read.
func (r EndReader) withoutIndex(ctx context.Context, rows []metadata.RemoteSegment, lost error) (EndState, error) {
	row := &rows[len(rows)-1]
	missing, archived := errors.Is(lost, objstore.ErrNotFound), objstore.IsArchived(lost)

	if source := bucket.Of(r.Bucket).Source(); missing && source != nil && !segment.IsWithdrawn(row) {
		bundle, err := segment.StateInSource(ctx, source, row)
		if err == nil {
			return stateOf(bundle), nil
		}
		if !segment.SaysDamaged(err) && !objstore.IsArchived(err) {
			return EndState{}, err
		}
	}

	// The records must not bring back transactions that the restored log has never known, and will never end.
	if missing && r.Restores != nil {
		reset, err := r.Restores.IsMissingSinceRestore(ctx, row.ID)
		if err != nil || reset {
			return EndState{Reset: reset}, err
		}
	} else if segment.IsWithdrawn(row) {
		return EndState{}, lost
	}

	// This comes first, so that a caller whose time is too short for the records finds a repaired index later.
	r.suspect(row, lost)

	state, err := r.fromRecords(ctx, rows)
	if errors.Is(err, ErrNoState) {
		return EndState{}, errors.Join(lost, err)
	}

	// An operator can restore an archived index. It may prove the commit of a transaction that would be aborted now.
	if err == nil && archived && segment.IsOpenBelow(state.Producers, row.EndOffset) {
		return EndState{}, lost
	}
	return state, err
}

// fromRecords computes the state behind the last one of rows.
func (r EndReader) fromRecords(ctx context.Context, rows []metadata.RemoteSegment) (EndState, error) {
	row := &rows[len(rows)-1]
	own, err := segment.SummarizeBytes(ctx, r.objects(), row)
	if err != nil {
		return EndState{}, classify(ctx, err)
	}

	// Callers have only the last segments, and a transaction or a producer's last batch may lie before these.
	earlier := rows[:len(rows)-1]
	if len(earlier) == 0 && row.BaseOffset > 0 {
		earlier, err = r.segmentsBefore(ctx, row)
		if err != nil {
			return EndState{}, err
		}
	}
	r.AllOpen = true
	before, err := r.Read(ctx, earlier)
	if err != nil {
		return EndState{}, err
	}

	gap := len(earlier) > 0 && before.Offset < row.BaseOffset && !row.IsOfCopy()
	switch open := segment.IsOpenBelow(before.Producers, row.BaseOffset); {
	case open && gap:
		// The marker may be in the gap. A later abort of that producer would then hide committed records.
		before.Producers = nil
	case !open && row.Shares == nil:
		before.Producers = before.OwnProducers()
	}

	producers, err := r.producersAfter(ctx, before.Producers, earlier, row)
	return EndState{Epochs: segment.JoinEpochs(before.Epochs, own.Epochs), Producers: producers, Computed: true,
		MayLackOpen: gap || !own.Whole || before.MayLackOpen}, err
}

// segmentsBefore returns the last live segments before row: at least CatalogPage, if there are so many.
func (r EndReader) segmentsBefore(ctx context.Context, row *metadata.RemoteSegment) ([]metadata.RemoteSegment, error) {
	if r.Segments == nil {
		return nil, fmt.Errorf("%w: the segments before offset %d are not known", ErrNoState, row.BaseOffset)
	}

	var last []metadata.RemoteSegment
	for {
		page, err := r.Segments.LiveSegments(ctx, row.TopicPartition, TieredEnd(last), CatalogPage)
		if err != nil {
			return nil, err
		}

		n := SegmentOf(page, row.BaseOffset)
		if n < len(page) && page[n].BaseOffset < row.BaseOffset {
			return nil, fmt.Errorf("the segment at offset %d was merged meanwhile", row.BaseOffset)
		}
		if n < CatalogPage {
			return slices.Concat(last, page[:n]), nil
		}
		last = page
	}
}
