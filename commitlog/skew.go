package commitlog

import "varve/commitlog/record"

// The header of a batch has its greatest timestamp, but not its lowest one. That is mostly the base timestamp, and only
// the records tell. Ingest reads them anyway, so a segment remembers how far apart the two were: the skew. An upload
// then need not decompress the batches again.

// A skewRange is the newest run of a segment's offsets whose skew is known. It is only in memory. It starts out empty,
// also in a segment that was recovered, truncated or rewritten, and only note extends it.
type skewRange struct {
	from, to int64 // offsets
	ms       int64 // the greatest skew of a batch
}

// note takes in a batch that was appended. minTimestamp is that of Log.AppendScanned.
func (r *skewRange) note(b record.Batch, minTimestamp int64) {
	var ms int64
	switch {
	case b.Control() || b.LogAppendTime(): // TimestampSkew says nothing of these, so they need not end the run
	case minTimestamp < 0 || b.BaseTimestamp() < 0:
		return
	default:
		ms = max(b.BaseTimestamp()-minTimestamp, minTimestamp-b.BaseTimestamp())
	}

	if r.to != b.BaseOffset() {
		*r = skewRange{from: b.BaseOffset()}
	}
	r.to = b.LastOffset() + 1
	r.ms = max(r.ms, ms)
}

// TimestampSkew returns how many ms at most lie between the base timestamp of b, a batch of s, and the lowest timestamp
// of its records. If that is known, the records are valid, and the header has their greatest timestamp. It is known
// only for batches that Log.AppendScanned has written since the log was opened.
func (s *Sealed) TimestampSkew(b record.Batch) (ms int64, known bool) {
	if b.Control() || b.LogAppendTime() || b.BaseOffset() < s.skew.from || b.LastOffset() >= s.skew.to {
		return 0, false
	}
	return s.skew.ms, true
}
