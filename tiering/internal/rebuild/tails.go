package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"varve/internal/base/spill"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/replay"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// A tailReplayer makes segments of the tails of partitions that this broker rebuilds. The first one
// that asks does so for all, which share the objects. It is safe for concurrent use.
type tailReplayer struct {
	*tier.State
	turn chan struct{}                     // held during a pass, and for done
	done map[metadata.TopicPartition]int32 // in which leader epoch

	// leftOut has the partitions whose tails a pass could not use for lost objects, and for each whether these are
	// back.
	leftOut sync.Map
}

func newTailReplayer(s *tier.State) *tailReplayer {
	return &tailReplayer{State: s, turn: make(chan struct{}, 1), done: map[metadata.TopicPartition]int32{}}
}

var errNotRecovering = errors.New("by the newest metadata, this broker does not rebuild the partition")

// replay returns when the live segments of tp have all of its tail that can be used.
func (r *tailReplayer) replay(ctx context.Context, tp metadata.TopicPartition) error {
	if r.Config.Incarnations == nil || r.Config.Bucket == nil || isNew(r.Config.Image(), tp) {
		return nil
	}
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}

	r.leftOut.Range(func(key, back any) bool {
		if back.(bool) {
			r.leftOut.Delete(key)
			delete(r.done, key.(metadata.TopicPartition))
		}
		return true
	})

	im := r.Config.Image()
	switch p := im.Partition(tp); {
	case !r.rebuilds(p):
		return errNotRecovering
	case !r.isDue(im, p):
		return nil
	}
	maps.DeleteFunc(r.done, func(tp metadata.TopicPartition, _ int32) bool { return !r.rebuilds(im.Partition(tp)) })
	failed, err := r.replayAll(ctx, im, tp)
	return errors.Join(err, failed[tp])
}

var errTailDue = errors.New("the newest segment is readable again: the next attempt continues it with the tail")

// checkLeftOut fails if a pass has left out the tail of tp for lost objects, and these are back: a log that began
// behind rows would lose the tail's records. The next replay reads the tail again.
func (r *tailReplayer) checkLeftOut(ctx context.Context, tp metadata.TopicPartition,
	rows []metadata.RemoteSegment) error {
	if _, ok := r.leftOut.Load(tp); !ok {
		return nil
	}

	ends := r.Ends()
	ends.AllOpen = true
	_, err := ends.Read(ctx, rows)
	if errors.Is(err, manifest.ErrNoState) {
		return nil // another pass would leave it out again
	}
	if err != nil {
		return err
	}

	r.leftOut.Store(tp, true)
	return errTailDue
}

// isNew reports whether tp was just made of segments, as a fork is. It has no tail then.
func isNew(im *metadata.Image, tp metadata.TopicPartition) bool {
	p := im.Partition(tp)
	return p != nil && p.LeaderEpoch == im.Topics[tp.TopicID].FirstEpoch(tp.Partition)
}

func (r *tailReplayer) rebuilds(p *metadata.Partition) bool {
	return p != nil && p.Leader == r.Config.Self && p.Recovery == metadata.Recovering
}

func (r *tailReplayer) isDue(im *metadata.Image, p *metadata.Partition) bool {
	if !r.rebuilds(p) || isNew(im, p.TopicPartition) {
		return false
	}
	epoch, done := r.done[p.TopicPartition]
	return !done || epoch != p.LeaderEpoch
}

// replayAll is one pass over first, and as many other due partitions as the disk has room for. failed has the
// errors of single ones.
func (r *tailReplayer) replayAll(ctx context.Context, im *metadata.Image,
	first metadata.TopicPartition) (failed map[metadata.TopicPartition]error, err error) {
	rank, err := r.Config.Incarnations(ctx)
	if err != nil {
		return nil, err
	}
	isFenced, err := r.fence(ctx, im)
	if err != nil {
		return nil, err
	}

	dir, usable := r.scratchDir()
	index, err := replay.ReadIndex(ctx, replay.Config{Bucket: r.Config.Bucket, Cluster: r.Config.ClusterID, Rank: rank,
		Memory: r.Config.TailMemory, Spill: spill.InDir(dir, r.Log),
		Segments: r.Config.Manifest, Restores: r.Store, Suspect: r.Catalog.Suspects.Add,
		Wanted: func(tp metadata.TopicPartition) bool { return r.isDue(im, im.Partition(tp)) },
		Progress: func(step string, done, total int) {
			r.Log.Info("recovering records from tail objects", "step", fmt.Sprintf("%s: %d of %d", step, done, total))
		}})
	if err != nil {
		return nil, err
	}
	own, _ := rank(r.Config.Owner.Restore)
	if isFenced {
		if err := r.storeFinalOffsets(ctx, im, index, own); err != nil {
			return nil, err
		}
	}
	targets, err := r.targets(ctx, im, index, own)
	if err != nil {
		return nil, err
	}

	bytes, err := replay.ScratchBytes(index, targets)
	if err != nil {
		return nil, err
	}
	if usable >= 0 {
		targets = fit(targets, first, usable/2, func(t *replay.Target) int64 { return bytes[t] })
	}

	publish := func(ctx context.Context, t *replay.Target, b *segment.Built) error {
		ctx, cancel := r.UploadTime(ctx)
		defer cancel()
		fence := metadata.Fence{Leader: r.Config.Self, Epoch: im.Partition(t.TopicPartition).LeaderEpoch}
		return r.Publisher.Publish(ctx, metadata.SegmentEdit{Partition: t.TopicPartition, Fence: fence,
			Cause: metadata.CauseUpload, Tiered: manifest.TieredEnd(t.Live), KnownStart: t.LogStart}, b)
	}
	err = index.Replay(ctx, targets, replay.Options{Dir: dir, Publish: publish})
	if err != nil {
		return nil, err
	}

	for _, key := range index.Damaged() {
		r.Log.Warn("a tail object is damaged", "key", key, "hint", "partitions are rebuilt without its records")
	}
	failed = map[metadata.TopicPartition]error{}
	for _, t := range targets {
		if t.StateErr != nil {
			r.leftOut.Store(t.TopicPartition, false)
		}
		if failed[t.TopicPartition] = t.Err; t.Err == nil {
			r.done[t.TopicPartition] = im.Partition(t.TopicPartition).LeaderEpoch
			r.logResult(t)
		}
	}
	return failed, nil
}

// fit returns first, and those other targets that fit into room bytes with it.
func fit(targets []*replay.Target, first metadata.TopicPartition, room int64,
	bytes func(*replay.Target) int64) (chosen []*replay.Target) {
	if i := slices.IndexFunc(targets, func(t *replay.Target) bool { return t.TopicPartition == first }); i > 0 {
		targets[0], targets[i] = targets[i], targets[0]
	}
	for i, t := range targets {
		if n := bytes(t); i == 0 || n <= max(room, 0) {
			chosen, room = append(chosen, t), room-n
		}
	}
	return chosen
}

// targets returns the partitions that are due and have a tail. Those without one are done.
func (r *tailReplayer) targets(ctx context.Context, im *metadata.Image,
	index *replay.Index, rank int) (targets []*replay.Target, err error) {
	finals, err := r.Store.FinalOffsets(ctx, r.Config.Self)
	if err != nil {
		return nil, err
	}

	for _, topic := range im.Topics {
		for _, p := range topic.Partitions {
			tp := p.TopicPartition
			if !r.isDue(im, p) {
				continue
			}
			t, err := index.NewTarget(ctx, topic, p, rank, r.Catalog.LoadLast)
			if err != nil {
				return nil, err
			}
			if t == nil {
				r.done[tp] = p.LeaderEpoch
				continue
			}

			if local, err := r.Config.Partitions.Partition(tp); err == nil && local.Log().Size() > 0 {
				t.Local = &replay.LocalLog{Epochs: local.Log().Epochs(), End: local.Log().End()}
			}
			if final, ok := finals[tp]; ok {
				t.FinalOffset = &final
			}
			targets = append(targets, t)
		}
	}
	return targets, nil
}

// scratchDir returns the log directory with the most free space, and that space in bytes; negative: unknown.
func (r *tailReplayer) scratchDir() (best string, most int64) {
	for _, dir := range r.Config.Dirs {
		if _, usable := r.Config.Space(dir); best == "" || usable > most {
			best, most = dir, usable
		}
	}
	return best, most
}

func (r *tailReplayer) logResult(t *replay.Target) {
	log := r.Log.With("topic", t.Topic, "partition", t.Partition)
	if t.From < t.End {
		log.Info("records are back from tail objects", "first_offset", t.From, "end_offset", t.End)
	}
	if t.End < t.Shipped && t.StateErr != nil {
		log.Warn("the tail of a partition has a gap", "first_offset", t.End, "end_offset", t.Shipped,
			"error", t.StateErr, "hint", "these records need the segment before them: bring its objects back")
	} else if t.End < t.Shipped {
		log.Warn("the tail of a partition has a gap", "first_offset", t.End, "end_offset", t.Shipped,
			"hint", "these records are lost, unless this replica has them")
	}
}
