package rebuild

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"varve/internal/base/spill"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/replay"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
	"varve/tiering/internal/tier"
)

// fewObjects is up to how many tail objects a partition does not wait for those that need more. Both may read the same.
const fewObjects = 32

// A pass replays the tails of some partitions from one listing, and releases each as soon as it has its records.
type pass struct {
	*tailReplayer
	image *metadata.Image
	due   map[metadata.TopicPartition]*attempt

	// These do not change once the batches run.
	ranking  replay.Ranking
	rank     int  // of this incarnation
	isFenced bool // see fence
	survey   *replay.Survey
	reported map[metadata.TopicPartition]tier.ReportedEnd
}

// A member is a partition of a batch, which reads each of its objects once for all members.
type member struct {
	*attempt
	live    []metadata.RemoteSegment // the last ones
	start   int64                    // the lowest offset that it takes from the tail
	objects int                      // how many it needs
	state   *tail.State              // from which it goes on; nil: from its segments
}

// run finishes all attempts, unless it returns an error.
func (p *pass) run(ctx context.Context) error {
	if len(p.due) == 0 {
		return nil
	}
	if err := p.readSegmentEnds(ctx); err != nil {
		return err
	}
	if err := p.raiseFence(ctx); err != nil {
		return err
	}

	err := p.resume(ctx)
	if err != nil && ctx.Err() == nil {
		p.Log.Info(readsAllFirst, "reason", err)
	}
	maps.DeleteFunc(p.due, func(_ metadata.TopicPartition, a *attempt) bool { return a.isDone() })
	if len(p.due) == 0 {
		return nil
	}

	isDue := func(tp metadata.TopicPartition) bool { return p.due[tp] != nil }
	p.survey, err = replay.NewSurvey(ctx, p.replayConfig(isDue))
	if err != nil {
		return err
	}
	batches, err := p.batches(ctx, p.members(ctx))
	if err != nil {
		return err
	}

	var running sync.WaitGroup
	defer running.Wait()
	for _, batch := range batches {
		running.Go(func() {
			err := p.replayBatch(ctx, batch)
			for _, m := range batch {
				m.finish(err)
			}
		})
	}
	return nil
}

// raiseFence has to come before any listing of the tail.
func (p *pass) raiseFence(ctx context.Context) (err error) {
	p.ranking, err = p.Config.Incarnations(ctx)
	if err != nil {
		return err
	}
	p.rank, _ = p.ranking(p.Config.Owner.Restore)

	p.isFenced, err = p.fence(ctx, p.image)
	if err == nil && p.isFenced && p.ReportedEnds != nil {
		p.reported, err = p.ReportedEnds(ctx)
	}
	return err
}

func (p *pass) replayConfig(wanted func(metadata.TopicPartition) bool) replay.Config {
	dir, _ := p.scratchDir()
	return replay.Config{Bucket: p.Config.Bucket, Cluster: p.Config.ClusterID,
		Rank: p.ranking, Memory: p.Config.TailMemory, Spill: spill.InDir(dir, p.Log),
		Segments: p.Config.Manifest, Restores: p.Store, Suspect: p.Catalog.Suspects.Add, Wanted: wanted,
		Progress: func(step string, done, total int) {
			p.Log.Info("recovering records from tail objects", "step", fmt.Sprintf("%s: %d of %d", step, done, total))
		}}
}

// members returns the due partitions. It finishes those whose segments it cannot look up.
func (p *pass) members(ctx context.Context) (all []*member) {
	var lookups errgroup.Group
	lookups.SetLimit(rebuildsAtOnce)
	for _, a := range p.due {
		m := &member{attempt: a}
		all = append(all, m)
		lookups.Go(func() error {
			if err := p.locate(ctx, m); err != nil {
				m.finish(err)
			}
			return nil
		})
	}
	_ = lookups.Wait() // the errors are in the attempts
	return slices.DeleteFunc(all, (*member).hasFailed)
}

// locate finds out where the segments of m end, and what it needs behind them.
func (p *pass) locate(ctx context.Context, m *member) (err error) {
	tp := m.TopicPartition
	if p.survey.Count(tp, 0) == 0 {
		return nil
	}
	if m.segments != nil {
		m.live = m.segments.rows()
	} else if m.live, err = p.Catalog.LoadLast(ctx, tp); err != nil {
		return err
	}

	tiered, logStart := manifest.TieredEnd(m.live), p.image.Partition(tp).LogStartOffset
	m.start = max(tiered, logStart)
	if tiered < logStart && p.Config.Undelete() > 0 { // only the tail may have removed records
		uploaded, err := p.uploadedEnd(ctx, m)
		if err != nil {
			return err
		}
		m.start = min(max(tiered, uploaded), logStart)
	}
	m.objects = p.survey.Count(tp, m.start)
	return nil
}

func (p *pass) uploadedEnd(ctx context.Context, m *member) (int64, error) {
	if m.segments != nil {
		return m.segments.Uploaded, nil
	}
	return p.Store.UploadedEnd(ctx, m.TopicPartition)
}

// batches divides partitions into those that need no object, a few, and many.
func (p *pass) batches(ctx context.Context, all []*member) ([][]*member, error) {
	finals, err := p.Store.FinalOffsets(ctx, p.Config.Self)
	if err != nil {
		return nil, err
	}

	// A tail that may lack markers is searched for them together with all others.
	together := slices.ContainsFunc(all, func(m *member) bool {
		_, isFinal := finals[m.TopicPartition]
		isWhole := isFinal || p.isFenced && p.image.Partition(m.TopicPartition).BucketInSync
		return m.objects > 0 && !isWhole && !p.image.Topics[m.TopicID].IsInternal()
	})

	var none, few, many []*member
	for _, m := range all {
		switch {
		case m.objects == 0:
			none = append(none, m)
		case m.objects <= fewObjects && !together:
			few = append(few, m)
		default:
			many = append(many, m)
		}
	}
	return slices.DeleteFunc([][]*member{none, few, many}, func(batch []*member) bool { return len(batch) == 0 }), nil
}

// replayBatch finishes all members, unless it returns an error. That is errPostponed if the disk lacks room for some.
func (p *pass) replayBatch(ctx context.Context, batch []*member) error {
	starts := map[metadata.TopicPartition]int64{}
	for _, m := range batch {
		starts[m.TopicPartition] = m.start
	}
	index, err := p.survey.ReadIndex(ctx, starts)
	if err != nil {
		return err
	}

	// Each partition is compared with its final offset once it is released.
	if err := p.storeFinalOffsets(ctx, batch, index); err != nil {
		return err
	}
	targets, err := p.targets(ctx, batch, index)
	if err != nil || len(targets) == 0 {
		return err
	}

	room, err := p.takeRoom(index, targets)
	if err != nil {
		return err
	}
	defer room.Release()

	err = index.Replay(ctx, room.targets, p.options(ctx, room, p.publish, p.release))
	for _, key := range index.Damaged() {
		p.Log.Warn("a tail object is damaged", "key", key, "hint", "partitions are rebuilt without its records")
	}
	if err == nil && len(room.targets) < len(targets) {
		return errPostponed
	}
	return err
}

// options returns those of a replay in room.
func (p *pass) options(ctx context.Context, room room,
	publish func(context.Context, *replay.Target, *segment.Built) error, release func(*replay.Target)) replay.Options {
	o := replay.Leading(room.dir, room.Reservation, publish, release)
	if !room.hasLogs {
		return o
	}
	return replay.Filling(o, func(t *replay.Target, tail rebuilt.Tail) error { return p.offer(ctx, t, tail) })
}

// targets returns the members that have a tail, and finishes the others.
func (p *pass) targets(ctx context.Context, batch []*member, index *replay.Index) (targets []*replay.Target, _ error) {
	finals, err := p.Store.FinalOffsets(ctx, p.Config.Self)
	if err != nil {
		return nil, err
	}

	for _, m := range batch {
		if final, ok := finals[m.TopicPartition]; ok {
			m.final = &final
		}
		t, err := p.target(ctx, m, index)
		if t == nil {
			m.finish(err)
			continue
		}
		targets = append(targets, t)
	}
	return targets, nil
}

// target returns nil if m has no tail.
func (p *pass) target(ctx context.Context, m *member, index *replay.Index) (*replay.Target, error) {
	tp := m.TopicPartition
	last := func(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error) {
		if m.segments != nil && m.knownState() == nil {
			return p.Catalog.LoadLast(ctx, tp)
		}
		return m.live, nil
	}
	t, err := index.NewTarget(ctx, p.image, p.image.Partition(tp), p.rank, last)
	if t == nil {
		return nil, err
	}

	t.Local = p.localLog(tp)
	t.FinalOffset = m.final
	if m.below > 0 {
		t.Below, t.FinalOffset = m.below, &m.below // the partial log has the rest, with its markers
	}
	if m.state != nil && m.state.Offset > manifest.TieredEnd(m.live) {
		t.Resume = &rebuilt.State{Offset: m.state.Offset, Producers: m.state.Producers}
	}
	t.Base = m.knownState()
	if t.Base != nil {
		t.LoadLive = func(ctx context.Context) ([]metadata.RemoteSegment, error) { return p.Catalog.LoadLast(ctx, tp) }
	}
	return t, nil
}

// localLog returns nil unless a disk here has records of tp. Those of a partial log do not count.
func (r *tailReplayer) localLog(tp metadata.TopicPartition) *replay.LocalLog {
	if r.Config.Partitions == nil {
		return nil
	}
	local, err := r.Config.Partitions.Partition(tp)
	if err != nil || local.Log().Size() == 0 || local.Log().IsPartial() {
		return nil
	}
	return &replay.LocalLog{Epochs: local.Log().Epochs(), End: local.Log().End()}
}

func (p *pass) publish(ctx context.Context, t *replay.Target, b *segment.Built) error {
	ctx, cancel := p.UploadTime(ctx)
	defer cancel()
	fence := metadata.Fence{Leader: p.Config.Self, Epoch: p.due[t.TopicPartition].epoch}
	return p.Publisher.Publish(ctx, metadata.SegmentEdit{Partition: t.TopicPartition, Fence: fence,
		Cause: metadata.CauseUpload, Tiered: manifest.TieredEnd(t.Live), KnownStart: t.LogStart}, b)
}

// release finishes the attempt of a target that has its result.
func (p *pass) release(t *replay.Target) {
	if t.StateErr != nil {
		p.leftOut.Store(t.TopicPartition, true)
	}
	if t.Err == nil {
		p.logResult(t)
	}

	a := p.attemptOf(t.TopicPartition)
	if t.Filled {
		a.filled = &rebuilt.End{State: rebuilt.State{Offset: t.End}, Final: t.FinalOffset, Filled: true}
	}
	if len(t.Segments) > 0 {
		a.segments = nil
	}
	a.finish(t.Err)
}

func (r *tailReplayer) logResult(t *replay.Target) {
	log := r.Log.With("topic", t.Topic, "partition", t.Partition)
	if t.From < t.End {
		log.Info("records are back from tail objects", "first_offset", t.From, "end_offset", t.End)
	}

	// Objects arrive in any order. Those behind a missing one were not acknowledged.
	if t.FinalOffset != nil && t.End >= *t.FinalOffset && t.StateErr == nil {
		return
	}
	if t.End < t.Shipped && t.StateErr != nil {
		log.Warn("the tail of a partition has a gap", "first_offset", t.End, "end_offset", t.Shipped,
			"error", t.StateErr, "hint", "these records need the segment before them: bring its objects back")
	} else if t.End < t.Shipped {
		log.Warn("the tail of a partition has a gap", "first_offset", t.End, "end_offset", t.Shipped,
			"hint", "these records are lost, unless this replica has them")
	}
}
