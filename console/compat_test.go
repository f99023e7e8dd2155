package console

import (
	"context"
	"testing"

	"varve/metadata"
)

// oneSegment is a TierFacts of a program that knows no summaries.
type oneSegment struct{ TierFacts }

func (oneSegment) Segments(context.Context, metadata.TopicPartition, int64, int) ([]metadata.RemoteSegment, error) {
	return []metadata.RemoteSegment{{EndOffset: 10}}, nil
}

func (oneSegment) Damage(context.Context, metadata.TopicPartition) (map[int64]string, error) {
	return map[int64]string{}, nil
}

func (oneSegment) CachedBytes(*metadata.RemoteSegment) int64 { return 0 }

func TestATierWithoutSummariesIsListed(t *testing.T) {
	t.Parallel()
	v := &visit{ctx: t.Context(), console: New(Config{Tier: oneSegment{}})}

	blocks, err := v.blocksOf(partition{}, nil, 0, 9)
	if err != nil || len(blocks) != 1 {
		t.Errorf("the tier map has %+v: %v", blocks, err)
	}

	sample, err := v.console.cfg.Summaries.SampleSegments(v.ctx, metadata.TopicPartition{}, 0, 10, bars)
	if err != nil || len(sample) != 1 {
		t.Errorf("the timeline has %+v: %v", sample, err)
	}
}
