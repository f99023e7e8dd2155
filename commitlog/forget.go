package commitlog

import (
	"cmp"
	"slices"
)

// ForgetSequences (W) forgets which batches producers have sent before a leader epoch. They went to
// a topic of another name, and a new batch with the same sequence is no repetition. Open
// transactions stay. A leader calls it after each BecomeLeader, because recovery and followers take
// in all batches.
func (l *Log) ForgetSequences(beforeEpoch int32) {
	if beforeEpoch <= 0 {
		return
	}
	epochs := l.Epochs()
	if i := slices.IndexFunc(epochs, func(e EpochEntry) bool { return e.Epoch >= beforeEpoch }); i >= 0 {
		l.producers.forgetBelow(epochs[i].StartOffset, l.End())
	}
}

// forgetBelow forgets the batches and markers below offset, and the producers of which nothing else is known.
func (s *producers) forgetBelow(offset, logEnd int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, p := range s.mu.byID {
		had := p.n
		p.n = int8(len(slices.DeleteFunc(p.batches[:p.n], func(b batchMeta) bool { return b.lastOffset < offset })))
		oldMarker := cmp.Or(p.markerEnd, logEnd) <= offset
		if oldMarker {
			p.coordinatorEpoch = -1 // of another cluster, perhaps
		}
		if (had > 0 || oldMarker) && p.n == 0 && p.txnStart < 0 {
			delete(s.mu.byID, id)
		}
	}
}
