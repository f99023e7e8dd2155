package replica

import (
	"context"
	"errors"
	"time"

	"varve/commitlog"
	"varve/metadata"
)

// TxnRestorer is a Restorer that knows how the transactions have ended in which the bucket's log
// ends. Implemented by tiering.
type TxnRestorer interface {
	RestoredTxnEnds(ctx context.Context, tp metadata.TopicPartition) ([]commitlog.TxnEnd, error)
}

// markerSyncWait is how long one attempt waits until markers are durable.
const markerSyncWait = 30 * time.Second

// writeLostMarkers ends the transactions of a rebuilt log whose markers were lost with the disks, as
// they had ended there. Otherwise the next marker of each producer would decide them. The markers are
// durable on return, and so before the partition takes any record. REQUIRES: p.work.
func (m *Manager) writeLostMarkers(p *Partition, epoch int32) error {
	l := p.log.Load()
	restorer, ok := m.cfg.Restorer.(TxnRestorer)
	if _, open := l.FirstUnstable(); ok && open {
		ends, err := restorer.RestoredTxnEnds(m.ctx, p.key)
		if err != nil {
			return err
		}
		p.mu.Lock()
		n, err := l.EndTxns(ends, epoch, time.Now())
		p.mu.Unlock()
		if err != nil {
			return err
		}
		if n > 0 {
			m.cfg.Logger.Info("lost markers of transactions are written again", "topic", p.topic,
				"partition", p.key.Partition, "end_offset", l.End())
		}
	}

	isDurable := func() bool { return l.Durable() >= l.End() }
	if !m.waiters.Await(m.ctx, markerSyncWait, []metadata.TopicPartition{p.key}, isDurable) {
		return errors.New("the log is not durable yet")
	}
	return nil
}
