package tiering

import (
	"context"
	"maps"
	"time"

	"varve/internal/bucket/drain"
	"varve/internal/config/feature"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

const (
	fenceProbeTimeout = 10 * time.Second
	// pauseWait is how long PauseShipping waits for the objects on their way, if the store can fence them.
	pauseWait = time.Second
)

// probeFence finds out whether the store can fence before a stop or a takeover needs to know. By then the bucket may
// be away. Clusters without a strict topic send no request.
func (m *Manager) probeFence(ctx context.Context) error {
	im := m.state.Config.Image()
	if im == nil || im.CheckLevel(feature.BucketInSync) != nil || !hasStrictTopic(im) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, fenceProbeTimeout)
	defer cancel()
	canFence, err := m.CanFence(ctx)
	if err == nil { // otherwise it is repeated, and other jobs warn of a bucket that is away
		m.fenceLogged.Do(func() { m.state.Log.Info("the store was probed for fences", "can_fence", canFence) })
	}
	return nil
}

func hasStrictTopic(im *metadata.Image) bool {
	for _, t := range im.Topics {
		if bucketpath.IsStrict(t.Configs) {
			return true
		}
	}
	return false
}

// mayLeaveEnd reports whether a stop may leave the end of tp's log out of the bucket, since it was not acknowledged.
func (m *Manager) mayLeaveEnd(tp metadata.TopicPartition) bool {
	return m.state.Fences.IsKnownToFence() && !m.Evicted() && bucketpath.StaysInSync(m.state.Config.Image(), tp)
}

// PauseShipping ends the acknowledgements of those of tps that need nothing more of this broker's disks, and returns
// how far the bucket has them. Their later writes wait until another broker leads. It is for a broker that stops, and
// may be called once, during Run.
func (m *Manager) PauseShipping(ctx context.Context, tps []metadata.TopicPartition) drain.Results {
	if m.shipper == nil {
		return nil
	}

	candidates := drain.Results{}
	for _, tp := range tps {
		p, err := m.state.Config.Partitions.Partition(tp)
		if err == nil && p.Leading() && m.mayLeaveEnd(tp) {
			candidates[tp] = drain.Result{LeaderEpoch: p.LeaderEpoch()}
		}
	}

	// This may take a query for each partition, so it comes while writes go on.
	m.checkHistories(ctx, candidates)
	maps.DeleteFunc(candidates, func(_ metadata.TopicPartition, r drain.Result) bool { return r.Err != nil })
	if len(candidates) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, pauseWait)
	defer cancel()
	results, _ := m.shipper.Pause(ctx, candidates) // the next leader fences the objects that are late
	return results
}
