package commitlog

import (
	"varve/commitlog/record"
)

// lastRecord is what compaction keeps for a producer: its last data batch, by which its next
// sequence is known; without one the last marker of its epoch.
type lastRecord struct {
	offset int64 // of the last data, -1: none is known
	epoch  int16
}

// lastRecords returns the last records of all active producers, by id.
func (s *producers) lastRecords() map[int64]lastRecord {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[int64]lastRecord, len(s.mu.byID))
	for id, p := range s.mu.byID {
		last, _ := p.last()
		out[id] = lastRecord{last.lastOffset, p.epoch}
	}
	return out
}

// of reports whether b is that last record.
func (r lastRecord) of(b record.Batch) bool {
	if r.offset >= 0 {
		return b.LastOffset() == r.offset
	}
	return b.Control() && b.ProducerEpoch() == r.epoch
}

// filter returns what stays of a batch, nil for nothing, and what the transaction index has to say
// of it (Kafka's Cleaner.cleanInto and MemoryRecords.filterTo).
func (p *cleanPass) filter(b record.Batch) (out record.Batch, aborted *AbortedTxn, err error) {
	now := p.o.Now.UnixMilli()
	expiring := p.history == 0 && !p.o.Now.IsZero() // tombstones and markers grow older in this pass
	horizon, counting := p.horizonOf(b)
	needed := p.o.KeepTombstones || p.o.KeepTombstonesFrom != nil && b.LastOffset() >= *p.o.KeepTombstonesFrom
	passed := counting && horizon <= now && expiring && !needed

	discard := false
	emptyTxn := false
	if b.Control() {
		emptyTxn, aborted, err = p.txns.marker(b)
		discard = emptyTxn && passed
		if discard {
			p.purged = b.LastOffset() + 1
		}
	} else {
		discard = p.txns.data(b)
	}
	if err != nil {
		return nil, nil, err
	}
	if discard && p.history > 0 { // an aborted batch: see Clean
		p.count(b, b)
		return b, nil, nil
	}

	// An empty batch stays where the producer's last sequence is read from it, or the end of the
	// log.
	last, active := p.last[b.ProducerID()]
	keepEmpty := b.ProducerID() >= 0 && active && last.of(b) || b.LastOffset()+1 == p.roundTo
	tombstones := false
	if !discard {
		out, tombstones, err = record.Filter(b, func(r *record.Record) bool { return p.keeps(b, r, passed) })
		if err != nil {
			return nil, nil, err
		}
	}

	switch {
	case out == nil && keepEmpty && b.Count() == 0:
		out = b
	case out == nil && keepEmpty:
		out = record.Empty(b)
	case out != nil && (tombstones || emptyTxn) && !counting && out.Count() > 0 && expiring:
		// delete.retention.ms begins with the first pass that finds a tombstone or such a marker.
		out, err = record.WithDeleteHorizon(out, now+p.retention.Milliseconds())
	}
	p.count(b, out)
	return out, aborted, err
}

// horizonOf returns when the tombstones or the marker of b may go. counting is false if
// delete.retention.ms has yet to begin.
//
// A horizon that was set in another log does not count if the bucket has a copy. This log may have
// got older values back from there. Whoever has just read them needs time to reach the tombstone.
func (p *cleanPass) horizonOf(b record.Batch) (horizon int64, counting bool) {
	horizon, counting = b.DeleteHorizonMs()
	foreign := p.copied && b.LastOffset() >= p.done.From
	return horizon, counting && !foreign
}

// keeps reports whether a record stays: it is not in the map's range, or it is the last of its key,
// and not a tombstone whose time has passed.
func (p *cleanPass) keeps(b record.Batch, r *record.Record, passed bool) bool {
	offset := r.Offset(b)
	switch {
	case b.Control(), offset >= p.upTo:
		return true
	case r.Key == nil: // no compacted topic takes it; it was there before
		return false
	case offset < p.keys.get(r.Key):
		return false
	case r.Value == nil && passed:
		p.purged = offset + 1
		return false
	}
	return true
}

func (p *cleanPass) count(b, out record.Batch) {
	p.done.BytesRead += int64(len(b))
	kept := int64(0)
	if out != nil {
		kept = int64(out.Count())
		p.done.BytesWritten += int64(len(out))
	}
	p.done.Kept += kept
	p.done.Removed += int64(b.Count()) - kept
}
