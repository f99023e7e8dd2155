package replay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/tail"
)

// maxRecent is up to how many objects ReadRecent reads of a stream. With more, the report that names them is outdated.
const maxRecent = 160

var errTooManyRecent = errors.New("the last leader has shipped many objects since its last report")

// ReadRecent returns the Index of the newest objects of some streams, which begin at firsts. For each partition that
// has a state there, it has all records that those streams have behind that state (Index.State).
func ReadRecent(ctx context.Context, cfg Config, firsts []tail.Key) (*Index, error) {
	cfg.Bucket = objstore.Hedging{Bucket: cfg.Bucket} // producers wait for the slowest request
	x := newIndex(cfg)
	x.states, x.firsts = map[metadata.TopicPartition]*tail.State{}, map[tail.Stream]int64{}

	var mu sync.Mutex
	var objects []tail.Info
	err := each(ctx, Config{}, "", maxRequests, firsts, func(ctx context.Context, first tail.Key) error {
		listed, err := tail.ListFrom(ctx, cfg.Bucket, first)
		if err != nil {
			return err
		}
		if len(listed) > maxRecent {
			return errTooManyRecent
		}

		mu.Lock()
		defer mu.Unlock()
		x.firsts[first.Stream] = first.Sequence
		objects = append(objects, current(cfg, listed)...)
		return nil
	})
	if err != nil {
		return nil, err
	}

	err = each(ctx, Config{}, "", 2*maxRequests, objects, x.load)
	return x, err
}

// addStates keeps the latest state of each partition. Each also counts as an empty slice, because a quiet partition
// has no other among the newest objects. REQUIRES: mu.
func (x *Index) addStates(at tail.Info, rank int, summary *tail.Summary) {
	if x.states == nil || summary == nil || summary.StatesFrom < x.firsts[at.Stream] {
		return
	}

	for i := range summary.States {
		s := &summary.States[i]
		if !x.cfg.Wanted(s.Key()) {
			continue
		}
		known := x.states[s.Key()]
		if known == nil ||
			cmp.Or(cmp.Compare(s.LeaderEpoch, known.LeaderEpoch), cmp.Compare(s.Offset, known.Offset)) > 0 {
			x.states[s.Key()] = s
		}

		x.addTopic(tail.Topic{ID: s.TopicID}, Version{})
		x.addLeader(x.logOf(s.Key()), rank, &tail.Slice{LeaderEpoch: s.LeaderEpoch, EndOffset: s.Offset,
			Committed: s.Offset, Epochs: slices.Clip(s.Epochs)})
	}
}

// State returns the latest state that the leader of an epoch has shipped of tp. It is nil if there is none, or if a
// later leader has shipped anything.
func (x *Index) State(tp metadata.TopicPartition, leaderEpoch int32) *tail.State {
	s := x.states[tp]
	if s == nil || s.LeaderEpoch != leaderEpoch || x.LastLeader(tp).Epoch != leaderEpoch || x.missesObject {
		return nil
	}
	return s
}
