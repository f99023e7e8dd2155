package kafkaops

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/wait"
)

const (
	// newLeaderTimeout is how long a command waits for new leaders to learn where their logs end.
	newLeaderTimeout = 5 * time.Second
	// newLeaderPause is the time between two questions to such leaders.
	newLeaderPause = 100 * time.Millisecond
)

// An offsetLister asks the leaders of topics for one offset of each partition, as the methods of
// kadm.Client do.
type offsetLister func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error)

// ListWithRetry calls list, and calls it again while a leader answers OFFSET_NOT_AVAILABLE, for up
// to newLeaderTimeout. A new leader gives that answer until its followers have fetched (KIP-207), and
// kadm does not ask again by itself.
func ListWithRetry(ctx context.Context, list offsetLister, topics ...string) (kadm.ListedOffsets, error) {
	giveUp := time.Now().Add(newLeaderTimeout)
	for {
		offsets, err := list(ctx, topics...)
		if !hasNewLeader(offsets) || time.Now().After(giveUp) || ctx.Err() != nil {
			return offsets, err
		}
		wait.Sleep(ctx, newLeaderPause)
	}
}

func hasNewLeader(offsets kadm.ListedOffsets) (found bool) {
	offsets.Each(func(o kadm.ListedOffset) { found = found || errors.Is(o.Err, kerr.OffsetNotAvailable) })
	return found
}

// listerAfter returns a lister of the first offsets whose records are not older than moment.
func listerAfter(admin *kadm.Client, moment time.Time) offsetLister {
	return func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
		return admin.ListOffsetsAfterMilli(ctx, moment.UnixMilli(), topics...)
	}
}

// KnownOffset returns an offset of a partition, or why it is not known. listErr is the error of the
// whole list.
func KnownOffset(offsets kadm.ListedOffsets, listErr error, topic string, partition int32) (*int64, error) {
	o, found := offsets.Lookup(topic, partition)
	switch {
	case found && o.Err == nil:
		return &o.Offset, nil
	case found:
		return nil, o.Err
	case listErr != nil:
		return nil, listErr
	}
	return nil, kerr.LeaderNotAvailable
}
