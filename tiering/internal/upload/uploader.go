package upload

import (
	"context"
	"errors"

	"golang.org/x/time/rate"

	"varve/internal/base/jobs"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/tier"
)

// An Uploader brings the sealed segments of led partitions into the bucket.
type Uploader struct {
	*tier.State
	Copier // set before the first use

	// Followers have slots of their own: what they may trim is found out however long uploads take.
	followerSlots *jobs.Limit
	throttle      *objstore.Throttle

	backlogSamples rate.Sometimes

	requested     jobs.Signal
	requestedEnds requestedEnds

	repairPartition func(context.Context, *replica.Partition) error
	updateFollower  func(context.Context, tier.Partition) error
}

// NewUploader returns an Uploader. In each partition's turn it calls repair first, and for a follower
// it calls follow in place of the upload.
func NewUploader(s *tier.State, repair func(context.Context, *replica.Partition) error,
	follow func(context.Context, tier.Partition) error) *Uploader {
	return &Uploader{State: s, followerSlots: jobs.NewLimit(s.Config.Uploads),
		throttle: &objstore.Throttle{Rate: s.Config.CopyRate}, repairPartition: repair, updateFollower: follow,
		backlogSamples: rate.Sometimes{Interval: s.Deferral.Interval / 2}, requested: jobs.NewSignal()}
}

// UploadPass serves the partitions that are led here (leading), or the others, as many at a time as
// there are slots. The next pass may begin as soon as the last of them has a slot.
func (up *Uploader) UploadPass(ctx context.Context, leading bool) error {
	if !up.Ownership.Confirm(ctx) {
		return jobs.ErrSkipped
	}
	slots := up.followerSlots
	if leading {
		slots = up.LeaderSlots
		up.Flush(ctx)
	}

	round := up.Uploads.Round()
	here := map[metadata.TopicPartition]bool{}
	led := map[metadata.TopicPartition]bool{}
	up.Config.Partitions.All(func(p *replica.Partition) {
		tp := p.Key()
		here[tp] = true
		led[tp] = p.Leading()
		if led[tp] == leading && !p.Log().Untouched() {
			round.Go(ctx, slots, tp, p.LeaderEpoch(), func() error { return up.serve(ctx, p) })
		}
	})

	// Another leader changes its segments without telling this broker. So the catalog
	// keeps only partitions that are led here.
	up.Catalog.RetainOnly(func(tp metadata.TopicPartition) bool { return led[tp] })
	up.requestedEnds.retainOnly(up.Leads)
	up.Coverages.RetainOnly(func(tp metadata.TopicPartition) bool { return here[tp] })
	up.Uploads.RetainOnly(func(tp metadata.TopicPartition) bool { return here[tp] })
	up.Copies.RetainOnly(func(tp metadata.TopicPartition) bool { return here[tp] })

	err := round.Wait(ctx)
	up.Metrics.Failing.Set(float64(up.Uploads.Failing()))
	return err
}

// serve does for one partition what needs the bucket: it repairs damaged segments, and a leader
// uploads new ones. If a full disk has no room to seal the active segment, the sealed ones are
// uploaded all the same, because the disk gets space when their local copies go.
func (up *Uploader) serve(ctx context.Context, p *replica.Partition) error {
	epoch := p.LeaderEpoch()
	leading := p.Leading()
	work := up.UploadSealed
	if !leading {
		work = up.updateFollower
	}

	// Each step is tried even if the one before it fails.
	err := errors.Join(up.repairPartition(ctx, p), up.Rehydrate(ctx, p), sealQuiet(p), work(ctx, p))
	if err == nil || ctx.Err() != nil {
		return nil
	}

	// After a change of leaders Postgres refuses the old one. The new leader uploads the segment.
	if leading && tier.Overtaken(p, epoch, err) {
		up.Log.Debug("an upload was overtaken by a change of leaders", "topic", p.Topic(), "partition",
			p.Key().Partition, "error", err)
		return nil
	}

	up.Metrics.Errors.WithLabelValues("copy").Inc()
	up.Metrics.Activities.Add(p.Key(), tier.Activity{FailedCopies: 1})
	return err
}
