package rebuild

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// rebuildsAtOnce is for how many partitions behindSegments works at a time. A broker that has lost
// its disk asks for thousands at once, which would wait longer for Postgres than a query may.
const rebuildsAtOnce = 32

// A Restorer tells a replica the state with which its log goes on behind the bucket's segments. It is
// safe for concurrent use.
type Restorer struct {
	*tier.State
	rebuilds   chan struct{} // one for each partition whose end is being read from the bucket
	savePassed SaveFunc
	tails      *tailReplayer
}

// A SaveFunc uploads what only the local log has, before that log is given up. It gets the last live
// segments and their leader epochs.
type SaveFunc func(context.Context, metadata.TopicPartition, []metadata.RemoteSegment, []commitlog.EpochEntry) error

// NewRestorer returns the Restorer of a broker.
func NewRestorer(s *tier.State, save SaveFunc) *Restorer {
	return &Restorer{State: s, rebuilds: make(chan struct{}, rebuildsAtOnce), savePassed: save,
		tails: newTailReplayer(s)}
}

// RestoredTxnEnds implements replica.TxnRestorer, from the newest bundle.
func (r *Restorer) RestoredTxnEnds(ctx context.Context, tp metadata.TopicPartition) ([]commitlog.TxnEnd, error) {
	rows, err := r.Catalog.LoadLast(ctx, tp)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	state, err := r.Ends().Read(ctx, rows)
	return state.TxnEnds, err
}

// Restored implements replica.Restorer. It is Rebuild for a caller that takes no tail.
func (r *Restorer) Restored(ctx context.Context, tp metadata.TopicPartition) (int64, []commitlog.EpochEntry, []byte,
	error) {
	end, err := r.Rebuild(ctx, tp, decline)
	return end.Offset, end.Epochs, end.Producers, err
}

// Rebuild returns where the bucket's records of tp end. Its tail goes to fill, or else becomes segments.
func (r *Restorer) Rebuild(ctx context.Context, tp metadata.TopicPartition, fill rebuilt.FillFunc) (end rebuilt.End,
	_ error) {
	a, err := r.tails.replay(ctx, tp, fill)
	if err != nil {
		return end, err
	}

	if a != nil {
		if a.filled != nil {
			return *a.filled, nil
		}
		end.Final = a.final

		// A log with records may have some to save, which takes more of the segments.
		if state := a.knownState(); state != nil && r.tails.localLog(tp) == nil {
			r.tails.leftOut.Delete(tp)
			end.State = stateOf(*state)
			return end, nil
		}
	}

	end.State, err = r.behindSegments(ctx, tp)
	return end, err
}

func stateOf(s manifest.EndState) rebuilt.State {
	return rebuilt.State{Offset: s.Offset, Epochs: s.Epochs, Producers: s.OwnProducers()}
}

// behindSegments returns the state where the live segments of tp end, by manifest.EndReader. A state that cannot be had
// is an error: starting lower would give out offsets again that the bucket holds. Before the log may go, it uploads
// what that has of passed gaps (SavePassed).
func (r *Restorer) behindSegments(ctx context.Context, tp metadata.TopicPartition) (none rebuilt.State, _ error) {
	select {
	case r.rebuilds <- struct{}{}:
		defer func() { <-r.rebuilds }()
	case <-ctx.Done():
		return none, ctx.Err()
	}

	rows, err := r.Catalog.LoadLast(ctx, tp)
	if err != nil || len(rows) == 0 {
		return none, err
	}

	last := &rows[len(rows)-1]
	state, err := r.Ends().Read(ctx, rows)
	if err != nil {
		return none, fmt.Errorf("the newest segment of %s, [%d, %d): %w", tp, last.BaseOffset, last.EndOffset, err)
	}

	if err := r.tails.checkLeftOut(ctx, tp, rows); err != nil {
		return none, err
	}
	if err := r.savePassed(ctx, tp, rows, state.Epochs); err != nil {
		return none, err
	}
	return stateOf(state), nil
}

// StateAt implements replica.Restorer. It finds the live segment that has the record before offset,
// and returns where that ends, with the leader epochs and the producer state there. The end may be
// above offset, for the bucket's segments need not end where the leader's do. If the segment
// may not list all open transactions, StateAt takes the last live one before any passed gap.
//
// If Postgres has lost the row of that segment, StateAt returns offset without any state, as if
// there were no bucket: a replica has to begin somewhere.
func (r *Restorer) StateAt(ctx context.Context, tp metadata.TopicPartition,
	offset int64) (int64, []commitlog.EpochEntry, []byte, error) {
	rows, err := r.Catalog.ReadFrom(ctx, tp, offset-1)
	if err != nil {
		return 0, nil, nil, err
	}

	i := manifest.SegmentOf(rows, offset-1)
	if i == len(rows) || rows[i].BaseOffset >= offset {
		if r.Config.Refused() { // the row may come back with the right database
			return 0, nil, nil, kafkaerr.New(kerr.KafkaStorageError,
				"no live segment of %s has offset %d, but the metadata database went back in time", tp, offset-1)
		}
		r.Log.Warn("no segment in the bucket reaches a leader's local log", "topic", r.TopicName(tp),
			"partition", tp.Partition, "offset", offset,
			"hint", "the replica begins without the state of idempotent producers")
		return offset, nil, nil, nil
	}

	// A bundle has the state at the end of its segment only, so the replica begins there.
	state, err := r.Ends().Read(ctx, rows[:i+1])
	if err == nil && state.MayLackOpen {
		// The replica has to copy a passed gap from its leader. A copy of a compacted log has none.
		for i+1 < len(rows) && (rows[i+1].BaseOffset == rows[i].EndOffset || rows[i+1].IsOfCopy()) {
			i++
		}
		state, err = r.Ends().Read(ctx, rows[:i+1])
	}
	if err != nil {
		return 0, nil, nil, err
	}

	// A follower that overlooks an open transaction would not index its abort. It can wait for the leader's repair.
	if state.Computed && state.MayLackOpen {
		return 0, nil, nil, fmt.Errorf("%w: the index of the segment before offset %d awaits its repair",
			manifest.ErrNoState, state.Offset)
	}
	return state.Offset, state.Epochs, state.OwnProducers(), nil
}
