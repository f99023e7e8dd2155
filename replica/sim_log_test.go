package replica

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
)

// simRecord is one record: which one, and the leader epoch in which it was appended.
type simRecord struct {
	epoch int32
	id    int
	txn   simPart // zero: it belongs to no transaction
}

// simLog does what commitlog.Log does, in memory: every batch has one record, and nothing is
// compacted or trimmed.
type simLog struct {
	records []simRecord
	epochs  []commitlog.EpochEntry
	durable int64 // offsets below are said to be on the disk
	safe    int64 // and are: fewer when nobody waits for the disk (varve.durability=async)
	agreed  int64 // offsets below are known to hold what was acknowledged there, see simChecker

	isPartial bool // it is empty when it is opened again

	// producers and aborted are nil before the first record of a transaction.
	producers *commitlog.ProducerState
	aborted   []commitlog.AbortedTxn
}

func (l *simLog) end() int64 { return int64(len(l.records)) }

func (l *simLog) lastEpoch() int32 {
	if len(l.epochs) == 0 {
		return -1
	}
	return l.epochs[len(l.epochs)-1].Epoch
}

// assign is epochCache.assign.
func (l *simLog) assign(epoch int32, offset int64) {
	e := l.epochs
	if n := len(e); n > 0 && e[n-1].Epoch == epoch && offset >= e[n-1].StartOffset {
		return
	}
	for len(e) > 0 && (e[len(e)-1].Epoch >= epoch || e[len(e)-1].StartOffset >= offset) {
		e = e[:len(e)-1]
	}
	l.epochs = append(slices.Clip(e), commitlog.EpochEntry{Epoch: epoch, StartOffset: offset})
}

// epochEnd is commitlog.Log.EpochEnd: the greatest epoch at or below the one asked for, and where
// it ends.
func (l *simLog) epochEnd(epoch int32) (int32, int64) {
	if epoch < 0 || len(l.epochs) == 0 {
		return -1, -1
	}
	if l.lastEpoch() == epoch {
		return epoch, l.end()
	}
	higher := slices.IndexFunc(l.epochs, func(e commitlog.EpochEntry) bool { return e.Epoch > epoch })
	switch {
	case higher < 0:
		return -1, -1
	case higher == 0:
		return epoch, l.epochs[0].StartOffset
	}
	return l.epochs[higher-1].Epoch, l.epochs[higher].StartOffset
}

func (l *simLog) becomeLeader(epoch int32) error {
	if epoch < l.lastEpoch() {
		return kerr.FencedLeaderEpoch
	}
	l.assign(epoch, l.end())
	return nil
}

func (l *simLog) append(r simRecord) {
	l.assign(r.epoch, l.end())
	l.records = append(l.records, r)
	l.takeIn(r, l.end()-1)
}

// appendReplicated takes what a leader of leaderEpoch sent, up to the first record that it refuses.
func (l *simLog) appendReplicated(records []simRecord, leaderEpoch int32) error {
	for _, r := range records {
		switch {
		case r.epoch > leaderEpoch:
			return kerr.UnknownLeaderEpoch
		case r.epoch < l.lastEpoch():
			return kerr.FencedLeaderEpoch
		}
		l.append(r)
	}
	return nil
}

// truncateTo removes every offset from offset on, for good.
func (l *simLog) truncateTo(offset int64) {
	offset = min(offset, l.end())
	l.records = l.records[:offset:offset] // an answer that is under way may share them
	l.learnProducers()
	l.durable = min(l.durable, offset)
	l.safe = min(l.safe, offset)
	l.agreed = min(l.agreed, offset)
	for len(l.epochs) > 0 && l.epochs[len(l.epochs)-1].StartOffset >= offset {
		l.epochs = l.epochs[:len(l.epochs)-1]
	}
}

func (l *simLog) sync() {
	l.durable = l.end()
	l.safe = l.end()
}

// recover is what the next process finds when only the first records are still there: leader epochs
// that no record shows are forgotten.
func (l *simLog) recover(left int64) {
	l.truncateTo(left)
	records := l.records
	l.records = nil
	l.epochs = nil
	l.producers = nil
	l.aborted = nil
	for _, r := range records {
		l.append(r)
	}
	l.sync()
}

func (l *simLog) clone() *simLog {
	c := *l
	c.records = slices.Clone(l.records)
	c.epochs = slices.Clone(l.epochs)
	c.learnProducers()
	return &c
}

func (l *simLog) String() string {
	if l == nil {
		return "no log"
	}
	ids := make([]int, 0, len(l.records))
	for _, r := range l.records {
		ids = append(ids, r.id)
	}
	return fmt.Sprintf("records %v", ids)
}
