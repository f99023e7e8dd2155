package rebuild

import (
	"context"
	"errors"
	"time"

	"varve/internal/replication/rebuilt"
	"varve/tiering/internal/replay"
)

// offerTimeout is how long a tail waits for its replica to ask. One whose disk hangs never does.
const offerTimeout = 10 * time.Second

// An offer is a tail on its way from a pass to the replica that waits for it.
type offer struct {
	tail   rebuilt.Tail
	result chan error // capacity 1
}

// offer has the replica write a tail into its log, and returns when that has ended.
func (p *pass) offer(ctx context.Context, t *replay.Target, tail rebuilt.Tail) error {
	// Segments of the compacted offsets are missing, which only new ones can replace.
	if t.Local != nil || p.image.Partition(t.TopicPartition).CompactedOffset > max(t.From, t.LogStart) {
		return rebuilt.ErrDeclined
	}

	o := offer{tail: tail, result: make(chan error, 1)}
	select {
	case p.attemptOf(t.TopicPartition).offers <- o:
	case <-time.After(offerTimeout):
		return rebuilt.ErrDeclined
	case <-ctx.Done():
		return ctx.Err()
	}

	err := <-o.result // the replica reads the scratch file until then
	if err != nil && !errors.Is(err, rebuilt.ErrDeclined) {
		p.Log.Info("a tail becomes segments before its partition is led", "topic", t.Topic, "partition", t.Partition,
			"reason", err)
	}
	return err
}

// await returns when a has finished. Meanwhile fill gets its tail, if the pass offers that.
func (a *attempt) await(ctx context.Context, fill rebuilt.FillFunc) error {
	for {
		select {
		case o := <-a.offers:
			o.result <- fill(o.tail)
		case <-a.done:
			return a.err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// decline is a rebuilt.FillFunc for a caller that needs segments.
func decline(rebuilt.Tail) error { return rebuilt.ErrDeclined }
