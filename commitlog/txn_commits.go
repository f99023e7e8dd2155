package commitlog

import (
	"errors"
	"slices"
	"time"
)

// firstSearchSpan is how many offsets at the end of a segment HasCommit reads first.
const firstSearchSpan = 256

// HasCommit reports whether the local log proves that a producer has committed the transaction of an
// epoch: its last batch of that epoch has records, and its next batch is a commit marker of the next epoch
// (KIP-890). A marker of the same epoch proves nothing, for it may be that of any transaction in it.
//
// The log may have forgotten a producer that was last active at since. Then it reads no older segments.
func (l *Log) HasCommit(producerID int64, epoch int16, since time.Time) (bool, error) {
	current, known := l.producers.epochOf(producerID)
	if known && current <= epoch || !known && time.Since(since) < l.cfg.Load().ProducerIDExpiration {
		return false, nil
	}

	// The marker is near the end, so the search goes backwards in growing spans.
	search := commitSearch{producerID: producerID, epoch: epoch}
	v := l.view.Load()
	for i, s := range slices.Backward(v.segments) {
		if !known && v.info(i).Modified.Before(since) {
			break
		}
		for to, span := v.endOf(i), int64(firstSearchSpan); to > s.base; to, span = to-span, 2*span {
			err := search.scan(s, max(s.base, to-span), to)
			if _, damaged := errors.AsType[*CorruptionError](err); damaged {
				return false, nil // no retry would read more
			}
			if err != nil || search.reached {
				return err == nil && search.wasOpen && search.commitFollows, err
			}
		}
	}
	return false, nil
}

// A commitSearch is one call of HasCommit.
type commitSearch struct {
	producerID int64
	epoch      int16

	reached       bool // the producer's last batch that is of no later epoch
	wasOpen       bool // that batch has records of the transaction
	commitFollows bool // its earliest batch of a later epoch is the commit marker
}

// scan reads the batches that begin in [from, to), which is before all that it has read.
func (c *commitSearch) scan(s *segment, from, to int64) error {
	pos, err := s.floor(from)
	if err != nil {
		return err
	}
	h := headerScan{s: s, pos: pos, end: s.size()}
	defer h.close()
	for h.next() && h.batch.BaseOffset() < to {
		switch b := h.batch; {
		case b.BaseOffset() < from || b.ProducerID() != c.producerID:
		case b.ProducerEpoch() <= c.epoch:
			c.reached, c.wasOpen = true, b.ProducerEpoch() == c.epoch && b.Transactional() && !b.Control()
		case b.ProducerEpoch() == c.epoch+1 && b.Control():
			marker, isMarker, err := s.markerAt(h.at, b.Size())
			c.commitFollows = isMarker && marker.Commit
			return err
		default:
			c.commitFollows = false
			return nil
		}
	}
	return h.err
}

// HasCommitAt reports whether the local log has a commit marker of a producer with exactly this timestamp, in ms.
// Damaged bytes count as no marker.
func (l *Log) HasCommitAt(producerID, timestamp int64) (bool, error) {
	for _, s := range slices.Backward(l.view.Load().segments) {
		if s.maxTs.Load() < timestamp {
			continue
		}
		found, err := s.hasCommitAt(producerID, timestamp)
		if _, damaged := errors.AsType[*CorruptionError](err); damaged {
			continue // no retry would read more
		}
		if found || err != nil {
			return found, err
		}
	}
	return false, nil
}

func (s *segment) hasCommitAt(producerID, timestamp int64) (bool, error) {
	from, err := s.timeFloor(timestamp)
	if err != nil {
		return false, err
	}
	pos, err := s.floor(from)
	if err != nil {
		return false, err
	}

	h := headerScan{s: s, pos: pos, end: s.size()}
	defer h.close()
	for h.next() {
		if b := h.batch; !b.Control() || b.ProducerID() != producerID || b.MaxTimestamp() != timestamp {
			continue
		}
		marker, isMarker, err := s.markerAt(h.at, h.batch.Size())
		if err != nil || isMarker && marker.Commit {
			return err == nil, err
		}
	}
	return false, h.err
}

// epochOf returns the latest epoch of a producer, unless it is unknown or has expired.
func (s *producers) epochOf(id int64) (epoch int16, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.mu.byID[id]; p != nil {
		return p.epoch, true
	}
	return 0, false
}
