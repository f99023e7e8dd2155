package rebuild

import (
	"context"
	"errors"
	"maps"
	"slices"

	"varve/internal/replication/bucketisr"
	"varve/internal/replication/bucketpath"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/replay"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
)

// A pass begins with the newest objects of the last leaders. A partition that has a state there takes writes as soon as
// its log has the records behind that state. The rest of the pass brings the earlier ones.

// noSegments keeps the newest records from becoming a segment, which might not continue the others.
func noSegments(context.Context, *replay.Target, *segment.Built) error { return errNoState }

// errNoState ends the replay of a partition from its state, and leaves it to the rest of the pass.
var errNoState = errors.New("the partition cannot go on from its last state")

const readsAllFirst = "a takeover reads all records before it takes writes"

// resume finishes the attempts that can go on from a state. It leaves the others as they are, also if it fails.
func (p *pass) resume(ctx context.Context) error {
	candidates, firsts, err := p.resumable(ctx)
	if err != nil || len(candidates) == 0 {
		return err
	}

	cfg := p.replayConfig(func(tp metadata.TopicPartition) bool { return candidates[tp] != nil })
	index, err := replay.ReadRecent(ctx, cfg, firsts)
	if err != nil {
		return err
	}

	var batch []*member
	for tp, a := range candidates {
		state := index.State(tp, bucketisr.LastLed(a.epoch))
		if state != nil && p.canResume(a, state) {
			batch = append(batch, &member{attempt: a, live: a.segments.rows(), state: state})
		}
	}
	if waiting := len(candidates) - len(batch); waiting > 0 {
		p.Log.Info(readsAllFirst, "partitions", waiting, "reason", errNoState)
	}
	if len(batch) == 0 {
		return nil
	}
	return p.replayRecent(ctx, batch, index)
}

// resumable returns the attempts whose last leader is known, and where the newest objects of these leaders begin.
func (p *pass) resumable(ctx context.Context) (candidates map[metadata.TopicPartition]*attempt, firsts []tail.Key,
	_ error) {
	candidates = maps.Clone(p.due)
	maps.DeleteFunc(candidates, func(tp metadata.TopicPartition, a *attempt) bool {
		state := p.image.Partition(tp)
		return !p.isFenced || a.below > 0 || a.segments == nil || !state.BucketInSync || len(state.Replicas) > 1 ||
			!bucketpath.Uses(p.image, tp) || p.localLog(tp) != nil
	})
	if len(candidates) == 0 {
		return nil, nil, nil
	}

	takeovers, err := p.Store.Takeovers(ctx, p.Config.Self)
	if err != nil {
		return nil, nil, err
	}
	seen := map[tail.Key]bool{}
	for tp, a := range candidates {
		epoch, isTakeover := takeovers[tp]
		last, isReported := p.reported[tp]
		if !isTakeover || epoch != a.epoch || !isReported || last.LeaderEpoch != bucketisr.LastLed(epoch) {
			delete(candidates, tp)
			continue
		}
		for _, first := range last.Recent {
			seen[first] = true
		}
	}
	return candidates, slices.Collect(maps.Keys(seen)), nil
}

// canResume reports whether the tail begins where the segments of a end, as far as that can be told without reading it.
func (p *pass) canResume(a *attempt, state *tail.State) bool {
	partition := p.image.Partition(a.TopicPartition)
	tiered := manifest.TieredEnd(a.segments.rows())
	start := max(tiered, partition.LogStartOffset)

	// Only the whole tail has the removed records that were not uploaded.
	onlyRemoved := tiered < partition.LogStartOffset && state.Offset <= partition.LogStartOffset
	return state.Covered <= start && partition.CompactedOffset <= start && !onlyRemoved && a.knownState() != nil
}

// replayRecent is replayBatch for members with a state.
func (p *pass) replayRecent(ctx context.Context, batch []*member, index *replay.Index) error {
	if err := p.storeFinalOffsets(ctx, batch, index); err != nil {
		return err
	}
	targets, err := p.targets(ctx, batch, index)
	if err != nil {
		return err
	}
	room, err := p.takeRoom(index, targets)
	if err != nil {
		return err
	}
	defer room.Release()

	if !room.hasLogs {
		return nil
	}
	return index.Replay(ctx, room.targets, p.options(ctx, room, noSegments, p.releaseResumed))
}

// releaseResumed finishes the attempt of a target whose log has taken the newest records. If that lacks earlier ones,
// another attempt takes its place.
func (p *pass) releaseResumed(t *replay.Target) {
	isWhole := t.Err == nil && t.FinalOffset != nil && t.End >= *t.FinalOffset
	if !isWhole || t.Resume != nil && !t.Filled {
		return
	}
	if t.Resume == nil {
		p.release(t)
		return
	}

	first := p.attemptOf(t.TopicPartition)
	first.filled = &rebuilt.End{State: rebuilt.State{Offset: t.End}, Final: t.FinalOffset, Filled: true,
		IsPartial: true}

	rest := newAttempt(first.TopicPartition, first.epoch)
	rest.below, rest.segments = t.Resume.Offset, first.segments
	p.replace(first, rest)
	first.finish(nil)
}

// replace has later requests, and the rest of the pass, go by next.
func (p *pass) replace(old, next *attempt) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.attempts[old.TopicPartition] == old {
		p.mu.attempts[old.TopicPartition] = next
	}
	p.due[old.TopicPartition] = next
}

// attemptOf returns the due attempt of tp, while replace may be called.
func (p *pass) attemptOf(tp metadata.TopicPartition) *attempt {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.due[tp]
}
