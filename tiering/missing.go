package tiering

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// tellAgain is how often it is said that an object is still missing.
const tellAgain = 10 * time.Minute

// mostMissing bounds how many segments are remembered whose objects are gone.
const mostMissing = 1000

// missing remembers which segments had no object in the bucket, so that this is logged now and then
// and not with every read. The zero value is ready.
type missing struct {
	mu struct {
		sync.Mutex
		toldAt map[uuid.UUID]time.Time // zero: not told yet
	}
}

// again notes that a segment's object was not there. say is true if that is to be logged: the
// second time, and then every ten minutes (tellAgain). The first time proves nothing: another
// leader, of which this process has not heard yet, may have deleted the segment.
func (m *missing) again(segment uuid.UUID, now time.Time) (say bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	told, seen := m.mu.toldAt[segment]
	switch {
	case !seen:
		if m.mu.toldAt == nil || len(m.mu.toldAt) >= mostMissing {
			m.mu.toldAt = map[uuid.UUID]time.Time{}
		}
		m.mu.toldAt[segment] = time.Time{}
		return false
	case now.Sub(told) < tellAgain:
		return false
	}
	m.mu.toldAt[segment] = now
	return true
}

// restoreLedger is a Ledger that knows which segments a restore has not found, and which offsets
// an operator has given up.
type restoreLedger interface {
	IsMissingSinceRestore(ctx context.Context, segment uuid.UUID) (bool, error)
	IsLossAccepted(ctx context.Context, tp metadata.TopicPartition, from, to int64) (bool, error)
}

// stateBehind is fetchState for a log that begins behind row. If a restore has not found the segment,
// the log begins without epochs and producers: nothing else has them, and a restore fences the
// producers of transactions. For any other lost bundle a replica waits.
func (m *Manager) stateBehind(ctx context.Context, row *metadata.RemoteSegment) (*Bundle, error) {
	state, err := fetchState(ctx, m.cfg.Bucket, row)
	ledger, knows := m.cfg.Ledger.(restoreLedger)
	if !knows || !errors.Is(err, ErrNotFound) {
		return state, err
	}
	if missing, failed := ledger.IsMissingSinceRestore(ctx, row.ID); !missing {
		return nil, errors.Join(err, failed)
	}
	return &Bundle{}, nil
}

// stateOfLast is stateBehind for the last one of rows. If only its bundle is lost, the state is made of
// its bytes: healing would do that, but needs a leader.
func (m *Manager) stateOfLast(ctx context.Context, rows []metadata.RemoteSegment) (*Bundle, error) {
	if len(rows) == 0 {
		return &Bundle{}, nil
	}
	row := &rows[len(rows)-1]
	state, err := m.stateBehind(ctx, row)
	if !errors.Is(err, ErrNotFound) {
		return state, err
	}

	own, err := summarizeBytes(ctx, m.cfg.Bucket, row)
	if err != nil {
		return nil, err
	}
	before, err := m.stateOfLast(ctx, rows[:len(rows)-1])
	if err == nil && before.mayLackOpen {
		before.Producers, err = producersBehind(ctx, m.cfg.Bucket, rows[:len(rows)-1])
	}
	if err != nil {
		return nil, err
	}
	m.suspects.add(row.ID, ErrNotFound)
	producers, err := producersAfter(ctx, m.cfg.Bucket, row, row.LogBytes, before.Producers)
	return &Bundle{LeaderEpochs: joinEpochs(before.LeaderEpochs, own.Epochs), Producers: producers}, err
}
