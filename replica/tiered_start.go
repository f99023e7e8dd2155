package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/base/wait"
	"varve/metadata"
)

// An empty follower begins where the bucket ends (KIP-1023), and is then like one that has trimmed
// its log. It decides that alone, with requests that every release serves. In any doubt it copies
// its leader's whole local log.

// tieredHistory is a Restorer that knows what a new replica need not copy. Implemented by tiering.
type tieredHistory interface {
	HasSegmentsFrom(ctx context.Context, tp metadata.TopicPartition, offset int64) (bool, error)
	ReplicaStart(ctx context.Context, tp metadata.TopicPartition, from int64) (at int64,
		epochs []commitlog.EpochEntry, producerSnapshot []byte, err error)
}

const (
	// tieredStartTimeout bounds one lookup in Postgres and the bucket, with its retries. After one
	// has failed, replicas make none for as long: thousands must not time out one after another.
	tieredStartTimeout = 10 * time.Second
	tierAttempts       = 3
	leaderAttempts     = 10 // a leader may learn of its epoch some seconds after its follower
)

// maySkipTiered reports whether skipTiered is worth its queries. The replicas of a new topic are
// empty too, but in sync.
func (x *following) maySkipTiered() bool {
	p, m := x.p, x.p.manager
	return m.restorer != nil && !x.skipped && m.cfg.Broker().FetchLastTiered && p.Config().RemoteStorage &&
		!p.Config().RemoteCopyDisabled && isEmpty(p.Log()) && !slices.Contains(p.want.Load().state.ISR, m.cfg.Self)
}

func isEmpty(l *commitlog.Log) bool { return l.FirstSegment() == l.End() }

// skipTiered has x's empty log begin where the bucket ends, if that is safe. The fetcher must not
// have x meanwhile.
func (f *fetcher) skipTiered(x *following) {
	start, err := f.tieredStart(x)
	if err == nil && start != nil {
		x.skipped = true
		err = x.inTurn(f.m.rewriting, func() error {
			return x.p.whileFollowing(x.epoch, func(l *commitlog.Log) (err error) {
				if isEmpty(l) {
					_, err = x.p.stepLocked(*start)
				}
				return err
			})
		})
	}
	if err != nil && x.p.followsIn(x.epoch) && f.m.ctx.Err() == nil {
		f.m.cfg.Logger.Info("a new replica copies its leader's whole local log", "topic", x.p.topic,
			"partition", x.p.key.Partition, "leader", f.id.leader, "reason", err)
	}
}

// tieredStart returns how x's log may begin, or nil if it has nothing to skip.
func (f *fetcher) tieredStart(x *following) (*stateEvent, error) {
	// This query spares unused partitions a connection each.
	var found bool
	err := x.askTier(func(ctx context.Context, tier tieredHistory) (err error) {
		found, err = tier.HasSegmentsFrom(ctx, x.p.key, x.p.Log().End())
		return err
	})
	if err != nil || !found {
		return nil, err
	}

	var from int64
	err = f.askLeader(x, func(conn Conn) (err error) {
		from, err = askOffset(conn, x.p, x.epoch, earliestLocal)
		return err
	})
	if err != nil {
		return nil, err
	}

	start := &stateEvent{epoch: x.epoch}
	err = x.askTier(func(ctx context.Context, tier tieredHistory) (err error) {
		start.at, start.epochs, start.snapshot, err = tier.ReplicaStart(ctx, x.p.key, from)
		return err
	})
	if err != nil || start.at <= from {
		return nil, err
	}

	// The bucket may have records that the leader has lost, and whose offsets it has given out
	// again. Two logs that have the same leader epoch at an offset are the same up to there.
	epoch := epochAt(start.epochs, start.at-1)
	var told commitlog.EpochEntry
	err = f.askLeader(x, func(conn Conn) (err error) {
		told, err = askEpochEnd(conn, x.p, x.epoch, epoch)
		return err
	})
	if err != nil {
		return nil, err
	}
	if told.Epoch != epoch || told.StartOffset < start.at {
		return nil, fmt.Errorf("below offset %d the bucket has other records than the leader", start.at)
	}
	return start, nil
}

// askTier runs a lookup in Postgres and the bucket, with retries.
func (x *following) askTier(lookup func(context.Context, tieredHistory) error) error {
	m := x.p.manager
	return x.inTurn(m.restoring, func() error {
		if failed := m.tierFailed.Load(); failed != nil && time.Since(*failed) < tieredStartTimeout {
			return errors.New("the bucket or Postgres has just failed for another replica")
		}
		ctx, cancel := context.WithTimeout(m.ctx, tieredStartTimeout)
		defer cancel()
		err := attempt(ctx, tierAttempts, func() error { return lookup(ctx, m.restorer) })
		if err != nil {
			m.tierFailed.Store(new(time.Now()))
		}
		return err
	})
}

// askLeader calls talk with a connection to x's leader, with retries.
func (f *fetcher) askLeader(x *following, talk func(Conn) error) error {
	return attempt(f.m.ctx, leaderAttempts, func() error {
		return x.inTurn(f.asking, func() error {
			ctx, cancel := context.WithTimeout(f.m.ctx, f.m.cfg.Broker().ReplicaSocketTimeout)
			defer cancel()
			return f.m.converse(ctx, f.id.leader, talk)
		})
	})
}

// attempt calls f until it succeeds, at most n times, and returns its last error.
func attempt(ctx context.Context, n int, f func() error) error {
	for pause := leastPause; ; pause = min(2*pause, mostPause) {
		err := f()
		if n--; err == nil || n == 0 || errors.Is(err, errNotFollowing) || ctx.Err() != nil {
			return err
		}
		wait.Sleep(ctx, pause)
	}
}

// askEpochEnd asks the leader of current for its latest epoch up to epoch, and where that ends.
func askEpochEnd(conn Conn, p *Partition, current, epoch int32) (end commitlog.EpochEntry, err error) {
	err = conn.Send(&kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: int32(p.manager.cfg.Self),
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: p.topic,
			Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
				{Partition: p.key.Partition, CurrentLeaderEpoch: current, LeaderEpoch: epoch}}}}})
	if err != nil {
		return end, err
	}
	got, err := conn.Receive()
	if err != nil {
		return end, err
	}
	resp, ok := got.(*kmsg.OffsetForLeaderEpochResponse)
	if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return end, fmt.Errorf("response to OffsetForLeaderEpoch: %+v", got)
	}
	r := resp.Topics[0].Partitions[0]
	return commitlog.EpochEntry{Epoch: r.LeaderEpoch, StartOffset: r.EndOffset}, kerr.ErrorForCode(r.ErrorCode)
}
