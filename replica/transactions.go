package replica

import (
	"errors"
	"time"

	"varve/commitlog"
	"varve/commitlog/record"
)

// ErrPass says that a marker of the producer was appended after the coordinator was asked. It has
// to be asked again.
var ErrPass = errors.New("the transaction has ended meanwhile")

// gates knows where transactions are open. Implemented by commitlog.Log.
type gates interface {
	Gate(producerID int64, epoch int16) (commitlog.Gate, commitlog.Pass)
}

// mayBegin returns true if a producer may append the first batch of a transaction: the coordinator
// has said that it runs, and no marker of the producer has come since the pass was taken.
//
// Nor may an earlier transaction have begun meanwhile, with a batch that was just as late: the
// marker of one would end both.
func mayBegin(l gates, producerID int64, epoch int16, pass commitlog.Pass) bool {
	gate, current := l.Gate(producerID, epoch)
	return gate == commitlog.GateOpen || gate.Begins() && current == pass
}

// AppendFirst is Append for the first batch of a transaction in this partition. The coordinator has
// said that the transaction runs, after the pass was taken (see commitlog.Gate). It fails with
// ErrPass if that may not be true any more.
func (p *Partition) AppendFirst(b record.Batch, acks int16, pass commitlog.Pass, now time.Time) (commitlog.Appended,
	error) {
	return p.AppendFirstScanned(b, -1, acks, pass, now)
}

// AppendFirstScanned is AppendFirst with the minTimestamp of commitlog.Log.AppendScanned.
func (p *Partition) AppendFirstScanned(b record.Batch, minTimestamp int64, acks int16, pass commitlog.Pass,
	now time.Time) (commitlog.Appended, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !mayBegin(p.log.Load(), b.ProducerID(), b.ProducerEpoch(), pass) {
		return commitlog.Appended{}, ErrPass
	}
	return p.appendLocked(b, minTimestamp, acks, now)
}

// AppendMarker appends the marker that ends a producer's transaction, unless it would change
// nothing or comes late. It returns the offset below which everything has to be acknowledged before
// the coordinator may forget the marker. The errors are those of Append.
func (p *Partition) AppendMarker(producerID int64, epoch int16, fences bool, m record.Marker,
	order commitlog.MarkerOrder, now time.Time) (end int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.checkWritable(p.LeaderEpoch()); err != nil {
		return 0, err
	}
	log := p.log.Load()
	if end, repeated := log.Repeated(producerID, order); repeated {
		return end, nil
	}
	if log.Concluded(producerID, epoch, fences) {
		return log.End(), nil
	}
	const noTimestamp, allAcks = -1, -1
	done, err := p.appendLocked(record.NewMarker(producerID, epoch, m, now.UnixMilli()), noTimestamp, allAcks, now)
	end = done.LastOffset + 1
	if err == nil {
		log.TookMarker(producerID, order, end)
	}
	return end, err
}
