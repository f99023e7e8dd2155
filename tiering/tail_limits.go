package tiering

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"varve/metadata"
	"varve/tiering/internal/ship"
	"varve/tiering/internal/tier"
)

const (
	// minStopBacklog is from how many bytes on uploads at a stop shorten a takeover by more than they take.
	minStopBacklog = 16 << 20
	stopUploads    = 32 // partitions at a time
)

// limitTail uploads segments early, so that a takeover has no more to read than Config.TailLimits allow. That
// costs requests, so it is only for partitions with one replica. The others need a takeover only if all their disks go.
// What a takeover has read goes first, whatever the limits.
func (m *Manager) limitTail(ctx context.Context) error {
	if m.state.Config.TailLimits == nil || m.state.Ownership.Evicted() {
		return nil
	}

	maxBytes, maxObjects := m.state.Config.TailLimits()
	backlogs := slices.DeleteFunc(m.shipper.Backlogs(), func(b ship.Backlog) bool { return !m.isAlone(b.Key()) })

	round := m.state.Uploads.Round()
	for _, b := range slices.Concat(m.shipper.Inherited(), ship.Excess(backlogs, maxBytes, maxObjects)) {
		epoch := b.LeaderEpoch()
		round.Go(ctx, m.state.LeaderSlots, b.Key(), epoch, func() error {
			err := m.uploadBacklog(ctx, b)
			if ctx.Err() != nil || tier.Overtaken(b.Partition, epoch, err) {
				return nil
			}
			return err
		})
	}
	return round.Wait(ctx)
}

func (m *Manager) isAlone(tp metadata.TopicPartition) bool {
	p := m.state.Config.Image().Partition(tp)
	return p != nil && p.ReplicationFactor() == 1
}

// uploadBacklog seals only a log whose sealed segments are uploaded. Otherwise one whose uploads are held up would get
// another tiny segment with each call. A segment waits for its transactions until the next call.
func (m *Manager) uploadBacklog(ctx context.Context, b ship.Backlog) error {
	request := tier.UploadRequest{End: b.Log().End(), Reason: "the tail's limit"}
	local := b.Log().Segments()
	if active := local[len(local)-1]; b.From < active.BaseOffset {
		request.End = active.BaseOffset
		request.PassOpen = true
	}
	return m.uploader.Await(ctx, b.Partition, request)
}

// UploadBacklogs makes segments of what only tail objects have of led partitions that replicate through the bucket,
// unless that is little. It is for a broker that stops, and ends with ctx. What fails is left to the takeover.
//
// Deprecated: A broker that stops leaves the tail to the next leaders.
func (m *Manager) UploadBacklogs(ctx context.Context) {
	if m.shipper == nil {
		return
	}
	backlogs := m.shipper.Backlogs()
	if len(ship.Excess(backlogs, minStopBacklog, 0)) == 0 {
		return
	}

	var uploads errgroup.Group
	uploads.SetLimit(stopUploads)
	for _, b := range backlogs {
		uploads.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			request := tier.UploadRequest{End: b.Log().End(), PassOpen: true, Reason: "a stop"}
			return m.uploader.Await(ctx, b.Partition, request)
		})
	}
	if err := uploads.Wait(); err != nil {
		m.state.Log.Info("not all of the tail has become segments before the stop", "reason", err)
	}
}
