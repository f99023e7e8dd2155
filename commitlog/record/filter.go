package record

import (
	"encoding/binary"
	"slices"
)

// What compaction leaves of a batch (Kafka's MemoryRecords.filterTo): records go, but the offsets,
// sequences, producer and leader epoch of the batch stay, so that readers, followers and the
// producer state see the same log with gaps.

// Filter returns b with only the records that keep wants: nil if that is none, and b itself if it
// is all of them. tombstones is true if a kept record has no value. The errors are those of Walk.
func Filter(b Batch, keep func(r *Record) bool) (out Batch, tombstones bool, err error) {
	w := rewriter(b)
	err = b.Walk(0, func(r *Record) error {
		if keep(r) {
			tombstones = tombstones || r.Value == nil
			w.add(r)
		}
		return nil
	})

	switch {
	case err != nil:
		return nil, false, err
	case w.count == 0:
		return nil, false, nil
	case w.count == b.Count():
		return b, tombstones, nil
	}
	return finish(w, b), tombstones, nil
}

// Before returns b with only the records below offset end, which b has: nil if that is none. It
// ends there, so that other records may follow. The errors are those of Walk.
func Before(b Batch, end int64) (Batch, error) {
	kept, _, err := Filter(b, func(r *Record) bool { return r.Offset(b) < end })
	if kept == nil || err != nil {
		return nil, err
	}

	out := slices.Clone(kept) // it may be b
	out.SetLastOffsetDelta(int32(end - 1 - b.BaseOffset()))
	return out, nil
}

// WithDeleteHorizon returns b with the time in ms from which on its tombstones and markers may go
// (KIP-534): it takes the place of the base timestamp. The errors are those of Walk.
func WithDeleteHorizon(b Batch, horizon int64) (Batch, error) {
	w := rewriter(b)
	w.baseTime = horizon
	w.deleteHorizon = true

	// The deltas count from the base timestamp, whose place the horizon takes. They change so that
	// each record keeps its timestamp.
	err := b.Walk(0, func(r *Record) error {
		r.TimestampDelta += b.BaseTimestamp() - horizon
		w.add(r)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return finish(w, b), nil
}

// DeleteHorizonMs returns the time from which on the tombstones and markers of b may go, false when
// none was set.
func (b Batch) DeleteHorizonMs() (ms int64, ok bool) { return b.BaseTimestamp(), b.DeleteHorizon() }

// Empty returns b without records: what is kept of a batch that only tells a producer's last
// sequence, or where the log went on.
func Empty(b Batch) Batch {
	out := make(Batch, HeaderSize)
	copy(out, b)
	binary.BigEndian.PutUint32(out[posLength:], HeaderSize-LogOverhead)
	binary.BigEndian.PutUint16(out[posAttributes:], b.attributes()&^(attrCodec|attrDeleteHorizon|attrErased))
	binary.BigEndian.PutUint64(out[posBaseTime:], ^uint64(0)) // -1
	binary.BigEndian.PutUint32(out[posCount:], 0)
	out.seal()
	return out
}

// Compacted reports whether b lacks records for another reason than an erasure.
func (b Batch) Compacted() bool {
	return b.Count() <= b.LastOffsetDelta() && b.attributes()&attrErased == 0
}

// MarkErased notes in b that only an erasure has taken records out of it. A batch that Filter or
// Empty make of b does not have the mark.
func (b Batch) MarkErased() {
	binary.BigEndian.PutUint16(b[posAttributes:], b.attributes()|attrErased)
	b.seal()
}

// rewriter returns a builder of a batch that has all of b but the records.
func rewriter(b Batch) *Builder {
	return &Builder{
		Codec: b.Codec(), BaseOffset: b.BaseOffset(), LeaderEpoch: b.LeaderEpoch(),
		ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(), BaseSequence: b.BaseSequence(),
		Transactional: b.Transactional(), Control: b.Control(), LogAppendTime: b.LogAppendTime(),
		baseTime: b.BaseTimestamp(), maxTime: -1, deleteHorizon: b.DeleteHorizon(),
	}
}

// finish builds w with the last offset of b. Without the records that did not compress, the others
// may be too many for the size of the batch. Compaction can neither refuse them nor keep b, whose
// old values would outlive their tombstones; it takes Snappy, which never compresses to less than a
// 22nd.
func finish(w *Builder, b Batch) Batch {
	if b.LogAppendTime() {
		w.maxTime = b.MaxTimestamp()
	}

	// The batch keeps its last offset and sequence, even if its last record went.
	w.lastDelta = b.LastOffsetDelta()
	out := w.Build()
	if w.outgrows(out) {
		w.Codec = Snappy
		out = w.Build()
	}
	return out
}
