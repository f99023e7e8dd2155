package replica

import (
	"context"
	"fmt"
	"time"

	"varve/commitlog"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
)

// errands runs those of one partition, one after another. REQUIRES: p.work, but for readState,
// which a fetcher runs.
type errands struct {
	m   *Manager
	p   *Partition
	err error // why the last one has no answer, if it does not try again by itself
}

var _ runner = (*errands)(nil)

func (r *errands) handOver(e handOver) event {
	r.p.handOver(r.m.ctx, e.successor)
	return handedOverEvent{}
}

func (r *errands) follow(e follow) event {
	r.m.follow(r.p, e)
	return nil
}

func (r *errands) unfollow(unfollow) event {
	r.m.unfollow(r.p)
	return nil
}

func (r *errands) recordDir(e recordDir) event {
	p := r.p
	if !r.m.retry(p, e.epoch, "recording the log directory", func() error {
		if p.dir().Failure() != nil {
			return nil
		}
		assignment := metadata.DirAssignment{TopicPartition: p.key, Dir: p.dir().ID(), Moved: p.moved}
		return write(r.m.ctx, r.m.writers.dirs, assignment)
	}) {
		return nil
	}

	p.moved = false
	if p.dir().Failure() != nil {
		// It failed before Postgres knew that the log is there. The log is reported lost, so that
		// others lead.
		return failedEvent{lost: true}
	}
	return recordedEvent{e.partitionEpoch}
}

func (r *errands) reportLost(e reportLost) event {
	r.m.retry(r.p, e.epoch, "recording a lost log", func() error {
		return r.m.store.LogLost(r.m.ctx, r.p.key, r.m.cfg.Self, r.m.shownEpoch())
	})
	return nil
}

func (r *errands) reportLacking(e reportLacking) event {
	r.m.cfg.Logger.Error("the disk does not give back what was acknowledged", "topic", r.p.topic,
		"partition", r.p.key.Partition, "offset", e.from,
		"hint", "look at the disk; this replica leaves the in-sync ones and is copied from the others")

	r.m.retry(r.p, e.epoch, "recording that a log lacks records", func() error {
		return r.m.store.LogLacks(r.m.ctx, r.p.key, r.m.cfg.Self, r.m.shownEpoch())
	})
	return nil
}

func (r *errands) raiseEpoch(e raiseEpoch) event {
	r.m.retry(r.p, e.epoch, "raising the leader epoch", func() error {
		return r.m.store.RaiseLeaderEpoch(r.m.ctx, r.p.key, r.m.cfg.Self, e.epoch, e.known)
	})
	return nil
}

func (r *errands) readBucket(e readBucket) event {
	l := r.p.log.Load()
	r.m.cfg.Logger.Info("reading where the bucket ends, to go on from there", "topic", r.p.topic,
		"partition", r.p.key.Partition, "leader_epoch", e.epoch)

	var end rebuilt.End
	fill := func(tail rebuilt.Tail) error { return r.p.fill(e.epoch, tail) }
	if r.m.rebuilder != nil && !r.m.retry(r.p, e.epoch, "reading the bucket's end", func() (err error) {
		end, err = r.m.rebuilder.Rebuild(r.m.ctx, r.p.key, fill)
		return err
	}) {
		return nil
	}

	// Lost markers come before any new record. And once Postgres knows of the log, elections rely on this disk.
	if end.IsPartial && !r.writeLostMarkers(e.epoch, nil) {
		return nil
	}
	if end.Filled && !r.m.retry(r.p, e.epoch, "syncing the rebuilt log", r.p.awaitDurable) {
		return nil
	}
	found := bucketEvent{epoch: e.epoch, end: end.Offset, epochs: end.Epochs, snapshot: end.Producers,
		final: end.Final, filled: end.Filled, isPartial: end.IsPartial}

	// The machine compares what the log has with what the bucket has, and keeps the log if
	// it goes on from there.
	found.logStart = l.LogStart()
	found.localStart = l.LocalStart()
	found.own = l.Epochs()
	return found
}

// OriginStore is a Store that can make topics of segments in the bucket, as for a fork. Implemented
// by internal/store/postgres.
type OriginStore interface {
	// IsFirstEpoch reports whether tp was made so in that leader epoch.
	IsFirstEpoch(ctx context.Context, tp metadata.TopicPartition, epoch int32) (bool, error)
}

// GroupStore is a Store that has the offsets of groups. Implemented by internal/store/postgres.
type GroupStore interface {
	// SetRecoveredAt is SetRecovered, and sets groups back to end where they had read more.
	SetRecoveredAt(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		end int64) error
}

func (r *errands) reportRebuilt(e reportRebuilt) event {
	complete, ok := r.isComplete(e)
	if !ok {
		return nil
	}
	isNew := false
	if !complete && !r.m.retry(r.p, e.epoch, "asking whether the partition is new", func() (err error) {
		isNew, err = r.m.store.IsFirstEpoch(r.m.ctx, r.p.key, e.epoch)
		return err
	}) {
		return nil
	}

	var ends []commitlog.TxnEnd
	if !complete {
		if ends, ok = r.recordRebuildLoss(e); !ok {
			return nil
		}
	}
	if !r.p.TakesWrites() && !r.writeLostMarkers(e.epoch, ends) { // a partial log has got them
		return nil
	}
	if !r.m.retry(r.p, e.epoch, "recording the rebuilt log", func() error {
		log := rebuilt.Log{TopicPartition: r.p.key, LeaderEpoch: e.epoch, End: e.lostFrom}
		return write(r.m.ctx, r.m.writers.recovered, log)
	}) {
		return nil
	}

	if complete {
		r.m.cfg.Logger.Info("partition taken over from the bucket with all its records", "topic", r.p.topic,
			"partition", r.p.key.Partition, "leader_epoch", e.epoch, "offset", e.lostFrom)
		return rebuiltEvent{e.epoch}
	}

	// A new partition has had no records but those in the bucket.
	if isNew {
		r.m.cfg.Logger.Info("a new partition begins with its records in the bucket", "topic", r.p.topic,
			"partition", r.p.key.Partition, "leader_epoch", e.epoch, "offset", e.lostFrom)
		return rebuiltEvent{e.epoch}
	}

	if r.m.image.Load().Topics[r.p.key.TopicID].IsInternal() {
		r.m.cfg.Logger.Info("partition will be written again from Postgres", "topic", r.p.topic,
			"partition", r.p.key.Partition, "leader_epoch", e.epoch, "offset", e.lostFrom)
		return rebuiltEvent{e.epoch}
	}

	r.m.metrics.recoveries.Inc()
	r.m.metrics.unclean.Inc()
	r.m.cfg.Logger.Warn("partition rebuilt from the bucket: it may have had later records", "topic", r.p.topic,
		"partition", r.p.key.Partition, "leader_epoch", e.epoch, "offset", e.lostFrom)
	return rebuiltEvent{e.epoch}
}

// restoreWait is how long the bucket may take to tell the state at an offset before it is asked
// again.
const restoreWait = 30 * time.Second

func (r *errands) readState(e readState) event {
	if r.m.restorer == nil {
		// Without a bucket there is no state of producers and leader epochs to begin with.
		return stateEvent{epoch: e.epoch, at: e.at}
	}

	ctx, cancel := context.WithTimeout(r.m.ctx, restoreWait)
	defer cancel()

	at, epochs, snapshot, err := r.m.restorer.StateAt(ctx, r.p.key, e.at)
	if err != nil {
		r.err = fmt.Errorf("reading producer state and leader epochs at offset %d from the bucket: %w", e.at, err)
		return nil
	}
	return stateEvent{e.epoch, at, epochs, snapshot}
}
