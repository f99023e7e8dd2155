package commitlog

import "slices"

// TimestampOffset is one answer of a lookup by time.
type TimestampOffset struct {
	Timestamp   int64 // ms
	Offset      int64
	LeaderEpoch int32 // -1: unknown
}

// OffsetForTimestamp finds the first record with timestamp >= ts and offset in [LocalStart, upTo).
// It returns false if there is none.
func (l *Log) OffsetForTimestamp(ts, upTo int64) (TimestampOffset, bool, error) {
	return l.lookup(func(v *view) (TimestampOffset, bool, error) {
		start := l.localStart(v)
		for _, s := range v.segments[v.find(start):] {
			if s.base >= upTo || s.maxTs.Load() < ts {
				continue
			}

			// The segment had such a record once. It may be gone, or not to be read yet: then the
			// next segment is asked.
			from, err := s.timeFloor(ts)
			if err != nil {
				return TimestampOffset{}, false, err
			}
			found, ok, err := s.findTimestamp(ts, max(from, start), start, upTo)
			if ok || err != nil {
				return found, ok, err
			}
		}
		return TimestampOffset{}, false, nil
	})
}

// MaxTimestamp finds the first record that has the greatest timestamp in [LocalStart, upTo). Kafka
// looks at the whole log: it answers nothing when the greatest timestamp lies above upTo, which on
// a busy log is most of the time, and a record below the log start when all above it is deleted.
// Neither helps anybody.
func (l *Log) MaxTimestamp(upTo int64) (TimestampOffset, bool, error) {
	return l.lookup(func(v *view) (TimestampOffset, bool, error) {
		start := l.localStart(v)
		segments := v.segments[v.find(start):]
		most := make([]int64, len(segments)) // what each may have at most, -1: nothing
		for i, s := range segments {
			most[i] = s.maxTs.Load()
			if s.base >= upTo {
				most[i] = -1
			}
		}

		// A segment may have less than it had: records were trimmed or compacted, or are not to be
		// read yet. So the one that promises most is looked into, until it keeps its promise.
		for looked := make([]bool, len(segments)); ; {
			i := slices.Index(most, slices.Max(most))
			if most[i] < 0 {
				return TimestampOffset{}, false, nil
			}
			if !looked[i] {
				ts, err := segments[i].maxTimestampIn(start, upTo, most[i])
				if err != nil {
					return TimestampOffset{}, false, err
				}
				most[i] = ts
				looked[i] = true
				continue
			}
			return segments[i].findTimestamp(most[i], max(segments[i].base, start), start, upTo)
		}
	})
}

// lookup runs f on the newest view, again while segments go under it.
func (l *Log) lookup(f func(v *view) (TimestampOffset, bool, error)) (TimestampOffset, bool, error) {
	for {
		v := l.view.Load()
		found, ok, err := f(v)
		if !l.retry(v, &err) {
			return found, ok, l.noteDamage(v, err)
		}
	}
}

// maxTimestampIn returns the greatest timestamp of the records in [start, upTo), which is expected:
// when it is found where the index says, nothing else is read. -1: there are no records.
func (s *segment) maxTimestampIn(start, upTo, expected int64) (ts int64, err error) {
	from, err := s.timeFloor(expected)
	if err != nil {
		return -1, err
	}
	if _, ok, err := s.findTimestamp(expected, max(from, start), start, upTo); ok || err != nil {
		return expected, err
	}

	// The record with that timestamp was compacted or trimmed, or is not to be read yet. The
	// headers tell which timestamp is the greatest of the others.
	pos, err := s.floor(start)
	if err != nil {
		return -1, err
	}
	h := headerScan{s: s, pos: pos, end: s.size()}
	defer h.close()
	for ts = -1; h.next() && h.batch.BaseOffset() < upTo; {
		switch b := h.batch; {
		case b.LastOffset() < start || b.Count() == 0 || b.MaxTimestamp() <= ts:
		case b.BaseOffset() >= start:
			ts = b.MaxTimestamp()
		default: // the log starts within this batch
			if ts, err = s.maxTimestampOf(h.at, b.Size(), start); err != nil {
				return -1, err
			}
		}
	}
	return ts, h.err
}

// maxTimestampOf returns the greatest timestamp of the records from start on in the batch at pos,
// -1: none.
func (s *segment) maxTimestampOf(pos Position, length, start int64) (ts int64, err error) {
	b, err := s.readBatch(pos, length)
	if err != nil {
		return -1, err
	}
	ts = -1
	err = b.Times(start, func(t, _ int64) bool {
		ts = max(ts, t)
		return true
	})
	if err != nil {
		err = &CorruptionError{s.path(logSuffix), pos, b.BaseOffset(), err.Error()}
	}
	return ts, err
}

// findTimestamp scans from the batch of offset from for the first record with timestamp >= ts and
// offset in [start, upTo).
func (s *segment) findTimestamp(ts, from, start, upTo int64) (found TimestampOffset, ok bool, err error) {
	pos, err := s.floor(from)
	if err != nil {
		return found, false, err
	}
	h := headerScan{s: s, pos: pos, end: s.size()}
	defer h.close()
	for h.next() && h.batch.BaseOffset() < upTo {
		if h.batch.MaxTimestamp() < ts || h.batch.LastOffset() < start {
			continue
		}

		// The header has only the greatest timestamp of the batch. The first record that matches
		// may be any of them.
		b, err := s.readBatch(h.at, h.batch.Size())
		if err != nil {
			return found, false, err
		}
		if !b.CheckCRC() {
			return found, false, &CorruptionError{s.path(logSuffix), h.at, b.BaseOffset(), "CRC does not match"}
		}

		err = b.Times(start, func(t, o int64) bool {
			if t < ts || o >= upTo {
				return true
			}
			found = TimestampOffset{t, o, b.LeaderEpoch()}
			ok = true
			return false
		})
		if ok {
			return found, true, nil
		}
		if err != nil {
			return found, false, &CorruptionError{s.path(logSuffix), h.at, b.BaseOffset(), err.Error()}
		}
	}
	return found, false, h.err
}
