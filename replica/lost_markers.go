package replica

import (
	"context"
	"errors"
	"slices"
	"time"

	"varve/commitlog"
	"varve/metadata"
)

// A log may have missed markers of transactions: it was rebuilt after an unclean election, its disk has lost its end,
// or it was closed while its topic was archived or the cluster was restored. Its leader ends these transactions before
// it takes any record. Otherwise they would stay open, or the next marker of each producer would decide them.
//
// A leader never ends a transaction that its coordinator still runs. Where records may be lost, the store aborts those
// first (recordLoss).

// TxnRestorer is a Restorer that knows how the transactions have ended in which the bucket's log
// ends. Implemented by tiering.
type TxnRestorer interface {
	RestoredTxnEnds(ctx context.Context, tp metadata.TopicPartition) ([]commitlog.TxnEnd, error)
}

// markerSyncWait is how long one attempt waits until markers are durable.
const markerSyncWait = 30 * time.Second

// suspectFrom returns from which leader epoch on a log that was just opened may have missed markers,
// -1: in none. Epochs rise by metadata.EpochGap after a restore, and for an archived topic.
func suspectFrom(l *commitlog.Log) int32 {
	if _, open := l.FirstUnstable(); !open {
		return -1
	}
	return max(l.LastEpoch(), 0) + metadata.EpochGap/2
}

func (r *errands) endOrphans(e endOrphans) event {
	// A replica that has followed meanwhile has the markers that its leader has written.
	if from := suspectFrom(r.p.log.Load()); from >= 0 && from <= e.epoch && !r.writeLostMarkers(e.epoch, nil) {
		return nil
	}
	return orphansEndedEvent{}
}

// recordRebuildLoss is recordLoss for a log that goes on from the bucket, whose last segment may tell how transactions
// have ended.
func (r *errands) recordRebuildLoss(e reportRebuilt) (ends []commitlog.TxnEnd, ok bool) {
	m, p := r.m, r.p
	if m.restorer != nil && len(openIn(p)) > 0 {
		ok = m.retry(p, e.epoch, "reading how transactions have ended", func() (err error) {
			ends, err = m.restorer.RestoredTxnEnds(m.ctx, p.key)
			return err
		})
		if !ok {
			return nil, false
		}
	}

	return r.recordLoss(e.epoch, ends, func(open []metadata.CutTransaction) error {
		return m.store.RecordRebuildLoss(m.ctx, p.key, m.cfg.Self, e.epoch, e.lostFrom, open)
	})
}

// recordLoss has record store a loss, and decide the open transactions whose ends are not known. It returns known with
// their ends. It must come before any marker: after a crash, nothing would show what the markers have aborted. ok is
// false if it gives up (Manager.retry).
func (r *errands) recordLoss(epoch int32, known []commitlog.TxnEnd,
	record func(open []metadata.CutTransaction) error) (ends []commitlog.TxnEnd, ok bool) {
	open := slices.DeleteFunc(openIn(r.p), func(t metadata.CutTransaction) bool {
		return slices.ContainsFunc(known, func(e commitlog.TxnEnd) bool {
			return e.ProducerID == t.Producer.ID && e.FirstOffset == t.First
		})
	})
	if !r.m.retry(r.p, epoch, "recording a loss", func() error { return record(open) }) {
		return nil, false
	}
	return slices.Concat(known, r.m.endsOf(r.p, open)), true
}

// writeLostMarkers ends the open transactions that no coordinator will end as it should, as the leader of an epoch:
// first those of known, and then the others by their rows. The markers are durable on return. It returns false if it
// gives up (Manager.retry).
func (r *errands) writeLostMarkers(epoch int32, known []commitlog.TxnEnd) bool {
	m, p, l := r.m, r.p, r.p.log.Load()
	if p.mirrorState().IsReadOnly() {
		return true
	}
	written := lastWrite(l) // by others
	return m.retry(p, epoch, "writing lost markers", func() error {
		if err := p.endTxns(known, epoch); err != nil {
			return err
		}
		if err := m.endByRows(p, epoch, time.Since(written)); err != nil {
			return err
		}
		return p.awaitDurable()
	})
}

// awaitDurable waits for up to markerSyncWait until the disk has all of the log.
func (p *Partition) awaitDurable() error {
	m, l := p.manager, p.log.Load()
	isDurable := func() bool { return l.Durable() >= l.End() }
	if !m.waiters.Await(m.ctx, markerSyncWait, []metadata.TopicPartition{p.key}, isDurable) {
		return errors.New("the log is not durable yet")
	}
	return nil
}

// endByRows ends the open transactions of p that Config.EndOrphans decides.
func (m *Manager) endByRows(p *Partition, epoch int32, idle time.Duration) error {
	open := openIn(p)
	if len(open) == 0 || m.cfg.EndOrphans == nil {
		return nil
	}
	if err := m.cfg.EndOrphans(m.ctx, open, idle); err != nil {
		return err
	}
	return p.endTxns(m.endsOf(p, open), epoch)
}

// endsOf returns the ends of those of open that are decided, and warns of each abort.
func (m *Manager) endsOf(p *Partition, open []metadata.CutTransaction) (ends []commitlog.TxnEnd) {
	for _, t := range open {
		if t.Outcome == metadata.Aborted {
			m.cfg.Logger.Warn("a transaction whose marker is lost counts as aborted", "topic", p.topic,
				"partition", p.key.Partition, "producer", t.Producer.ID, "first_offset", t.First,
				"hint", "it may have been committed; consumers with isolation.level=read_uncommitted see its records")
		}
		if t.Outcome == metadata.Aborted || t.Outcome == metadata.Committed {
			ends = append(ends, commitlog.TxnEnd{ProducerID: t.Producer.ID, FirstOffset: t.First,
				Commit: t.Outcome == metadata.Committed})
		}
	}
	return ends
}

func (p *Partition) endTxns(ends []commitlog.TxnEnd, epoch int32) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, err := p.log.Load().EndTxns(ends, epoch, time.Now())
	return err
}

// openIn lists the transactions that are open in the log of p. It leaves out those of a mirror, whose source has the
// markers, and their offsets.
func openIn(p *Partition) (open []metadata.CutTransaction) {
	if p.mirrorState().IsReadOnly() {
		return nil
	}
	for _, producer := range p.log.Load().Producers() {
		if producer.TxnStartOffset >= 0 {
			open = append(open, metadata.CutTransaction{TopicPartition: p.key, First: producer.TxnStartOffset,
				Producer: metadata.Producer{ID: producer.ProducerID, Epoch: producer.Epoch}})
		}
	}
	return open
}

// lastWrite returns when l took its last batch. A log without any counts as written now.
func lastWrite(l *commitlog.Log) time.Time {
	at := time.Now()
	for _, s := range l.Segments() {
		if s.Bytes > 0 {
			at = s.Modified
		}
	}
	return at
}
