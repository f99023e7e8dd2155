package rebuild

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// rebuildsAtOnce is for how many partitions Restored works at a time. A broker that has lost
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
	return &Restorer{s, make(chan struct{}, rebuildsAtOnce), save, newTailReplayer(s)}
}

// RestoredTxnEnds implements replica.TxnRestorer, from the newest bundle.
func (r *Restorer) RestoredTxnEnds(ctx context.Context, tp metadata.TopicPartition) ([]commitlog.TxnEnd, error) {
	rows, err := r.Catalog.LoadLast(ctx, tp)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	bundle, err := r.stateOfLast(ctx, rows)
	if err != nil {
		return nil, err
	}
	return bundle.TxnEnds, nil
}

// stateBehind is FetchState for a log that begins behind row. If a restore has not found the segment,
// the log begins without epochs and producers: nothing else has them, and a restore fences the
// producers of transactions. For any other lost bundle a replica waits.
func (r *Restorer) stateBehind(ctx context.Context, row *metadata.RemoteSegment) (*segment.Bundle, error) {
	state, err := segment.FetchState(ctx, r.Config.Bucket, row)
	if errors.Is(err, objstore.ErrNotFound) && r.Bucket.Source() != nil && !segment.IsWithdrawn(row) {
		state, err = segment.StateInSource(ctx, r.Bucket.Source(), row)
	}
	if !errors.Is(err, objstore.ErrNotFound) {
		return state, err
	}
	if missing, failed := r.Store.IsMissingSinceRestore(ctx, row.ID); !missing {
		return nil, errors.Join(err, failed)
	}
	return &segment.Bundle{}, nil
}

// stateOfLast is stateBehind for the last one of rows. If only its bundle is lost, the state is made of
// its bytes: healing would do that, but needs a leader.
func (r *Restorer) stateOfLast(ctx context.Context, rows []metadata.RemoteSegment) (*segment.Bundle, error) {
	if len(rows) == 0 {
		return &segment.Bundle{}, nil
	}
	row := &rows[len(rows)-1]
	state, err := r.stateBehind(ctx, row)
	if !errors.Is(err, objstore.ErrNotFound) {
		return state, err
	}

	own, err := segment.SummarizeBytes(ctx, r.Config.Bucket, row)
	if err != nil {
		return nil, err
	}
	before, err := r.stateOfLast(ctx, rows[:len(rows)-1])
	if err == nil && before.MayLackOpen {
		before.Producers, err = segment.ProducersBehind(ctx, r.Config.Bucket, rows[:len(rows)-1])
	}
	if err != nil {
		return nil, err
	}
	r.Catalog.Suspects.Add(row.ID, objstore.ErrNotFound)
	producers, err := segment.ProducersAfter(ctx, r.Config.Bucket, row, row.LogBytes, before.Producers)
	return &segment.Bundle{LeaderEpochs: segment.JoinEpochs(before.LeaderEpochs, own.Epochs), Producers: producers}, err
}

// Restored implements replica.Restorer: where the live segments of tp end, and the leader epochs
// and producer state there, from the newest bundle. A bundle that is broken is an error:
// starting lower would give out offsets again that the bucket holds. Before the log may go,
// Restored uploads what it has of passed gaps (SavePassed). The tail objects of tp become segments first.
func (r *Restorer) Restored(ctx context.Context, tp metadata.TopicPartition) (int64, []commitlog.EpochEntry, []byte,
	error) {
	if err := r.tails.replay(ctx, tp); err != nil {
		return 0, nil, nil, err
	}
	select {
	case r.rebuilds <- struct{}{}:
		defer func() { <-r.rebuilds }()
	case <-ctx.Done():
		return 0, nil, nil, ctx.Err()
	}

	rows, err := r.Catalog.LoadLast(ctx, tp)
	if err != nil || len(rows) == 0 {
		return 0, nil, nil, err
	}

	last := &rows[len(rows)-1]
	bundle, err := r.stateOfLast(ctx, rows)
	if err != nil {
		return 0, nil, nil, fmt.Errorf("the newest segment of %s, [%d, %d): %w", tp, last.BaseOffset, last.EndOffset,
			err)
	}
	if err := r.savePassed(ctx, tp, rows, bundle.LeaderEpochs); err != nil {
		return 0, nil, nil, err
	}
	return last.EndOffset, bundle.LeaderEpochs, segment.ProducersOf(last, bundle), nil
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
	bundle, err := r.stateBehind(ctx, &rows[i])
	if err == nil && bundle.MayLackOpen {
		// The replica has to copy a passed gap from its leader. A copy of a compacted log has none.
		for i+1 < len(rows) && (rows[i+1].BaseOffset == rows[i].EndOffset || rows[i+1].IsOfCopy()) {
			i++
		}
		bundle, err = r.stateBehind(ctx, &rows[i])
	}
	if err != nil {
		return 0, nil, nil, err
	}
	return rows[i].EndOffset, bundle.LeaderEpochs, segment.ProducersOf(&rows[i], bundle), nil
}
