package replica

import (
	"errors"

	"varve/commitlog"
	"varve/internal/replication/rebuilt"
)

// A takeover writes the records that only tail objects have into the local log, and leaves them to the usual uploads.

var errNotRebuilding = errors.New("the partition has another leader epoch")

// fill is a rebuilt.FillFunc for a leader epoch. It takes a tail only into an empty or partial log, so
// it destroys no record.
func (p *Partition) fill(epoch int32, tail rebuilt.Tail) error {
	// A log that is never synced may lose the records in a crash. On the direct path, its leader would then cut them
	// off in the bucket, too.
	mayForget := p.manager.cfg.Broker().Durability == "async" && !p.viaBucket()
	l := p.log.Load()
	if mayForget || l.Size() > 0 && !l.IsPartial() || tail.Earlier != nil {
		return rebuilt.ErrDeclined
	}

	err := p.whileRebuilding(epoch, func(l *commitlog.Log) error {
		_, err := p.stepLocked(tailEvent{epoch: epoch, start: tail.Start, isPartial: tail.IsPartial})
		if err != nil {
			return err
		}
		return l.SetLogStart(p.want.Load().state.LogStartOffset) // the tail may begin with removed records
	})
	if err != nil {
		return err
	}

	for batches, err := range tail.Batches {
		if err != nil {
			return err
		}
		err = p.whileRebuilding(epoch, func(l *commitlog.Log) error { return l.AppendReplicated(batches, epoch) })
		if err != nil {
			return err
		}
	}
	return nil
}

// whileRebuilding calls f with the partition's mutex, unless the rebuild of a leader epoch is over.
func (p *Partition) whileRebuilding(epoch int32, f func(*commitlog.Log) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	role := p.role.Load()
	if role.mode != modeRebuilding || role.epoch != epoch || p.want.Load().state.LeaderEpoch != epoch {
		return errNotRebuilding
	}
	return f(p.log.Load())
}
