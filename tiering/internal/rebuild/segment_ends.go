package rebuild

import (
	"context"
	"maps"
	"slices"
	"sync"

	"varve/internal/replication/rebuilt"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// stateReads is how many indexes a broker reads at a time for the partitions that it takes over.
const stateReads = 64

// A segmentEnd is the last segment of a partition, with the state behind it. That is all that most takeovers need of
// the segments.
type segmentEnd struct {
	rebuilt.SegmentEnd
	// state waits for the segment's index. It returns nil unless that alone tells the state.
	state func() *manifest.EndState
}

// rows returns the last live segment, if there is any.
func (e *segmentEnd) rows() []metadata.RemoteSegment {
	if e.Last == nil {
		return nil
	}
	return []metadata.RemoteSegment{*e.Last}
}

// readSegmentEnds gives each due partition its segmentEnd by one query, unless the store cannot tell. The indexes are
// read in the background, while the pass reads the tail.
func (p *pass) readSegmentEnds(ctx context.Context) error {
	ends, err := p.Store.SegmentEnds(ctx, slices.Collect(maps.Keys(p.due)))
	if err != nil {
		return err
	}

	for tp, stored := range ends {
		end := &segmentEnd{SegmentEnd: stored}
		end.state = sync.OnceValue(func() *manifest.EndState { return p.readState(ctx, end.rows()) })
		p.due[tp].segments = end
		go end.state()
	}
	return nil
}

// readState leaves failures to the callers, which then try with more segments.
func (r *tailReplayer) readState(ctx context.Context, rows []metadata.RemoteSegment) *manifest.EndState {
	r.stateReads <- struct{}{}
	defer func() { <-r.stateReads }()

	reader := r.Ends()
	reader.IndexOnly = true
	reader.Suspect = nil
	state, err := reader.Read(ctx, rows)
	if err != nil || state.MayLackOpen {
		return nil
	}
	return &state
}

// knownState waits for the state behind the segments of a. It returns nil if they have to be looked up.
func (a *attempt) knownState() *manifest.EndState {
	if a.segments == nil {
		return nil
	}
	return a.segments.state()
}
