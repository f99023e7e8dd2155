package tiering

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket/compaction"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// compactions is what a cloud knows of compaction in the bucket. The tests in compact_test.go hold Postgres to the
// same.
type compactions struct {
	clock           func() time.Time // nil: times do not matter
	ticks           time.Duration
	compactedOffset int64
	state           compaction.State
	// unmixable are the objects that no restore puts beside the live ones: those from before the last copy or handover,
	// and those of another history.
	unmixable map[uuid.UUID]bool
}

// tick returns another time at each call.
func (c *cloud) tick() time.Time {
	if c.clock == nil {
		return time.Time{}
	}
	c.ticks += time.Millisecond
	return c.clock().Add(c.ticks)
}

// noteEdit follows an edit that has made the segments by live.
func (c *cloud) noteEdit(by []metadata.RemoteSegment, reason string) {
	if reason == metadata.ReasonCompacted || reason == metadata.ReasonNewCopy {
		c.compactedOffset = max(c.compactedOffset, by[0].CompactedTo)
	}
	if reason == metadata.ReasonNewCopy {
		c.state = compaction.State{Generation: c.state.Generation + 1}
		c.mixOnlyLive()
	}
}

func (c *cloud) mixOnlyLive() {
	c.unmixable = map[uuid.UUID]bool{}
	for id, row := range c.rows {
		c.unmixable[id] = row.State != metadata.SegmentLive
	}
}

func (c *cloud) exists(row *metadata.RemoteSegment) bool { return c.objects[IdxKey(row)] != nil }

func (c *cloud) CommitCompaction(ctx context.Context, e metadata.SegmentEdit) error {
	live := manifest.SetOf(manifest.IDsOf(c.live()))
	for _, id := range e.Remove {
		if !live[id] {
			return fmt.Errorf("segment %s is not live", id)
		}
	}
	return c.ReplaceSegments(ctx, e.Partition, 0, 0, e.Remove, e.Add, e.Cause.Reason())
}

func (c *cloud) CompactionState(context.Context, metadata.TopicPartition) (compaction.State, time.Time, error) {
	return c.state, c.tick(), nil
}

func (c *cloud) SaveCompactionState(_ context.Context, _ metadata.TopicPartition, _ metadata.Fence,
	s compaction.State) error {
	if err := c.ask(); err != nil {
		return err
	}
	if s.Pending.Offset > 0 && s.Pending.At.IsZero() {
		s.Pending.At = c.tick()
	}
	c.state = s
	c.compactedOffset = max(c.compactedOffset, s.CleanOffset)
	return nil
}

func (c *cloud) CompactionLeftovers(_ context.Context, _ metadata.TopicPartition, _,
	upTo time.Time) (l compaction.Leftovers, _ error) {
	for _, row := range c.rows {
		l.Undeleted = l.Undeleted || row.State != metadata.SegmentLive && !row.ChangedAt.After(upTo) && c.exists(&row)
	}
	return l, nil
}

func (c *cloud) IsBeingErased(context.Context, metadata.TopicID) (bool, error) { return false, nil }
