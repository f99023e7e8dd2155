package retention

import (
	"context"
	"errors"
	"maps"
	"time"

	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/tier"
)

// An uploadRequest asks the leader of an epoch for the records below end.
type uploadRequest struct {
	epoch int32
	end   int64
}

// An Expediter does the part of the space budget that needs Postgres. One goroutine calls Pass.
type Expediter struct {
	*Trimmer
	requestUpload tier.RequestUpload

	requested map[metadata.TopicPartition]uploadRequest
	retried   time.Time // when backoff was last ended
	ends      int64     // the sum of the end offsets of led logs
	appended  time.Time // when it last changed
}

// NewExpediter returns the Expediter of a broker.
func NewExpediter(t *Trimmer, requestUpload tier.RequestUpload) *Expediter {
	return &Expediter{Trimmer: t, requestUpload: requestUpload, requested: map[metadata.TopicPartition]uploadRequest{}}
}

// Pass has uploads begin now, here and at other leaders, if a log directory here or at a follower
// cannot wait for the task interval.
func (e *Expediter) Pass(ctx context.Context) (err error) {
	for dir, partitions := range e.byDir() {
		total, usable := e.Config.Space(dir)
		if total < 0 || hasPlenty(logBytes(partitions), usable) {
			continue
		}
		logs := e.usages(partitions)
		plan := planSpace(logs, usable)

		// After an outage of the bucket, partitions would back off for minutes.
		if plan.lagging && time.Since(e.retried) >= retryInterval {
			e.retried = time.Now()
			e.Uploads.EndBackoff()
		}
		if plan.upload {
			err = errors.Join(err, e.requestSealed(plan.early, true), e.requestSealed(logs, false))
		}
		if plan.lagging || e.LowOnSpace.Load() {
			err = errors.Join(err, e.updateFollowers(ctx, partitions))
			_, usable = e.Config.Space(dir)
			err = errors.Join(err, e.request(ctx, planSpace(e.usages(partitions), usable).request))
		}
	}
	return errors.Join(err, e.pollRequests(ctx))
}

// requestSealed asks for the uploads of the sealed segments of those logs that are led here.
func (e *Expediter) requestSealed(logs []logUsage, passOpen bool) (failed error) {
	for _, l := range logs {
		if !l.leading || l.sealed == 0 {
			continue
		}
		request := tier.UploadRequest{End: l.sealedEnd, PassOpen: passOpen, Reason: "disk space"}
		failed = errors.Join(failed, e.requestIfLed(l.partition, request))
	}
	return failed
}

func (e *Expediter) requestIfLed(tp metadata.TopicPartition, r tier.UploadRequest) error {
	p, err := e.Config.Partitions.Partition(tp)
	if err != nil || !p.Leading() {
		return nil // the next leader decides for itself
	}
	return e.requestUpload(p, r)
}

// updateFollowers finds out which sealed segments of followers the bucket has by now.
func (e *Expediter) updateFollowers(ctx context.Context, partitions []*replica.Partition) error {
	round := e.Uploads.Round()
	for _, p := range partitions {
		if !p.Leading() && e.usageOf(p).sealed > 0 {
			epoch := p.LeaderEpoch()
			round.Do(ctx, p.Key(), epoch, func() error { return e.loadCoverage(ctx, p, epoch) })
		}
	}
	return round.Wait(ctx)
}

// request asks the leaders of logs to seal and upload, except those that have yet to serve the last request.
func (e *Expediter) request(ctx context.Context, logs []logUsage) error {
	maps.DeleteFunc(e.requested, func(tp metadata.TopicPartition, r uploadRequest) bool {
		p, err := e.Config.Partitions.Partition(tp)
		return err != nil || p.LeaderEpoch() != r.epoch || max(e.Covered(p).To, p.Log().FirstSegment()) >= r.end
	})

	byTopic := map[metadata.TopicID][]int32{}
	added := map[metadata.TopicPartition]uploadRequest{}
	for _, l := range logs {
		tp := l.partition
		_, pending := e.requested[tp]
		if p, err := e.Config.Partitions.Partition(tp); err == nil && !pending {
			byTopic[tp.TopicID] = append(byTopic[tp.TopicID], tp.Partition)
			added[tp] = uploadRequest{p.LeaderEpoch(), l.sealedEnd}
		}
	}
	for topic, partitions := range byTopic {
		if err := e.Store.WantUploads(ctx, topic, partitions); err != nil {
			return err
		}
	}
	maps.Copy(e.requested, added)
	return nil
}

// pollRequests wakes the uploads if a follower has asked for one. An idle broker does not ask Postgres.
func (e *Expediter) pollRequests(ctx context.Context) error {
	var ends int64
	e.Config.Partitions.All(func(p *replica.Partition) {
		if p.Leading() && p.Config().Offloads() && p.Log().Size() >= minSegment {
			ends += p.Log().End()
		}
	})
	if ends != e.ends {
		e.ends, e.appended = ends, time.Now()
	}
	if time.Since(e.appended) > e.Config.TaskInterval {
		return nil
	}
	wanted, err := e.Store.WantedUploads(ctx)
	for _, tp := range wanted {
		// Nothing is sealed here: the upload job does that when it answers the follower.
		err = errors.Join(err, e.requestIfLed(tp, tier.UploadRequest{Reason: "a follower"}))
	}
	return err
}
