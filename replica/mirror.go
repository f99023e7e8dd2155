package replica

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/cluster/mirrorstate"
)

func (p *Partition) mirrorState() mirrorstate.State {
	return mirrorstate.State(p.want.Load().config.MirrorState)
}

// checkWritable refuses producers and markers until a mirror is led in an epoch after its promotion.
func (p *Partition) checkWritable(epoch int32) error {
	if state := p.mirrorState(); state == mirrorstate.Stopping || state == mirrorstate.FailingOver ||
		state == mirrorstate.Promoted && epoch < p.want.Load().firstEpoch {
		return kerr.NotLeaderForPartition // the server's image may be ahead
	} else if state.IsReadOnly() {
		return mirrorstate.ErrReadOnly
	}
	return nil
}

// WriteMirrored appends what a mirror has copied, without waiting for the disk or the followers. It fails with
// NOT_LEADER_OR_FOLLOWER unless the conditions of w hold.
func (p *Partition) WriteMirrored(w mirrorstate.Write) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	r, l, now := p.role.Load(), p.log.Load(), time.Now()
	if !r.serves() || r.epoch != w.Epoch || p.mirrorState() != w.State || l.End() != w.End || p.removed.Load() {
		return kerr.NotLeaderForPartition
	}
	if need, have := p.minISR(); have < need {
		return kerr.NotEnoughReplicas
	}
	if err := p.checkPath(); err != nil {
		return err
	}

	defer func() {
		if l.End() > w.End && !r.alone {
			p.notifyAppended(now)
		}
	}()
	if len(w.Abort) > 0 {
		if _, err := l.EndTxns(w.Abort, w.Epoch, now); err != nil {
			return err
		}
	}
	if err := beginWith(l, w.Batches); err != nil {
		return err
	}
	return l.AppendReplicated(w.Batches, w.Epoch)
}
