package changelog

import (
	"context"
	"math"

	"varve/internal/registry/changelog/logstore"
	"varve/metadata"
)

var endOfLog = position{Epoch: math.MaxInt64}

func (l *Log) isCompared(head logstore.Head) bool {
	return l.cfg.Bucket == nil || l.compared.Load() == head.StartedAt.UnixMicro()
}

// compare recovers the log unless the bucket ends where Postgres does. That takes one LIST.
func (l *Log) compare(ctx context.Context, head logstore.Head) error {
	listed, err := list(ctx, l.cfg.Bucket, head.Published)
	if err != nil {
		return err
	}
	now, _, err := l.head(ctx) // other brokers go on writing
	if err != nil {
		return err
	}
	if !listed[head.Published] && head.Published.Seq > 0 || listed.last().After(now.Last) {
		return l.recover(ctx, head)
	}
	l.compared.Store(head.StartedAt.UnixMicro())
	return nil
}

// recover gives Postgres and the bucket each other's entries, and starts an epoch if Postgres may have lost any.
// Several brokers may do so at once, so the caller reads the head again.
func (l *Log) recover(ctx context.Context, before logstore.Head) error {
	if err := l.cfg.Store.Insert(ctx, l.cfg.Store.Remembered()); err != nil {
		return err
	}
	found, err := l.exchange(ctx)
	if err != nil {
		return err
	}

	head, lost, err := l.head(ctx)
	if err != nil || head.History != before.History || !head.StartedAt.Equal(before.StartedAt) {
		return err
	}
	if lost || found.last.After(head.Last) {
		if done, err := l.writeEpoch(ctx, head, found); !done || err != nil {
			return err
		}
	}
	l.compared.Store(head.StartedAt.UnixMicro())
	return nil
}

func (l *Log) exchange(ctx context.Context) (found Fetched, err error) {
	if l.cfg.Bucket == nil {
		return found, nil
	}
	if err := l.proveOwnership(ctx); err != nil {
		return found, err
	}
	if found, err = Fetch(ctx, l.cfg.Store, l.cfg.Bucket); err != nil {
		return found, err
	}
	if len(found.uncopied) > 0 {
		l.cfg.Logger.Info("copying schemas to the bucket", "records", len(found.uncopied))
	}
	return found, upload(ctx, l.cfg.Store, l.cfg.Bucket, found.uncopied)
}

// writeEpoch starts an epoch after all entries. It returns false if the head has changed.
func (l *Log) writeEpoch(ctx context.Context, head logstore.Head, found Fetched) (bool, error) {
	_, entries, err := l.read(ctx, position{}, endOfLog)
	if err != nil {
		return false, err
	}
	complete := l.cfg.Bucket != nil && len(found.Lost) == 0
	if complete && len(entries) == 0 { // the registry was never used
		return l.cfg.Store.Append(ctx, head, nil)
	}

	// The clock separates this epoch, and its ids, from those of which nothing is left.
	epoch := max(head.Now.UnixMilli(), found.last.Epoch+1, head.Last.Epoch+1)
	if len(entries) > 0 {
		epoch = max(epoch, entries[len(entries)-1].Epoch+1)
	}
	var minID int32
	if !complete {
		minID = metadata.EpochFloor(head.Now)
	}
	start := startEpoch(entries, epoch, minID)

	// The epoch of an evicted cluster would supersede the entries of the restored one.
	if l.cfg.Bucket != nil {
		if err := l.proveOwnership(ctx); err != nil {
			return false, err
		}
	}
	done, err := l.write(ctx, head, start)
	if done && len(found.Lost) > 0 {
		l.cfg.Logger.Error("changes of schemas are lost", "example", found.Lost[0],
			"hint", "their objects are missing or damaged, and Postgres lacks them: import the schemas with their ids")
	}
	return done, err
}
