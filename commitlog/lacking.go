package commitlog

import "slices"

// Lacking returns the first offset that this log once had durably and cannot give back, false if it
// has all of them. It is known when OpenLog returns, from its recovery, and costs next to nothing
// to ask. offset is one of two:
//
//   - the first offset of a damaged batch that recovery found. The log goes on behind it: End lies
//     above offset, and reads of sound offsets are served.
//   - End, if the log ends below the high watermark that was saved for it (Dir.HighWatermark): its
//     disk lost the rest. What is appended now takes offsets that other records had.
//
// The owner decides what follows. A replica that lacks something should neither lead nor count as
// in sync while another one has it all. To copy it from a leader, call TruncateTo(offset) and
// replicate. It lacks nothing any more when
//
//   - the damaged segment is repaired, found sound by a scrub, dropped, or lies below the log
//     start;
//   - or the damage is truncated away, and the log reaches again as far as it once did;
//   - or TruncateTo cuts below offset, or Reset begins the log anew: then another history counts
//     than the one in which it had more.
//
// With durability async nothing was known to be durable: a log that a power cut made shorter lacks
// nothing.
func (l *Log) Lacking() (offset int64, lacking bool) {
	start := l.LogStart()
	v := l.view.Load()
	for _, s := range v.segments {
		for _, lost := range s.lacks() {
			if lost.to > start {
				return max(lost.from, start), true
			}
		}
	}
	if end := max(v.end(), start); end < l.had.Load() {
		return end, true
	}
	return 0, false
}

// lacks returns what recovery found damaged of the segment, unless it is sound again.
func (s *segment) lacks() []lostRange {
	if s.damage.Load() == nil {
		return nil
	}
	return s.lost
}

// lostAt reports whether what recovery found damaged begins at pos.
func (s *segment) lostAt(pos Position) bool {
	return slices.ContainsFunc(s.lost, func(lost lostRange) bool { return lost.pos == pos })
}

// keepDamage makes s, which ends at end, a damaged segment, for what the scan passed.
func (l *Log) keepDamage(s *segment, scan *batchScan, end int64) {
	s.lost = scan.lost
	scan.damage.Path = s.path(logSuffix)
	l.markDamage(s, end, scan.damage)
}

// acknowledged returns the high watermark that was saved: all below it was durable then. With
// durability async it says nothing of the disk.
func (l *Log) acknowledged() int64 {
	if l.dir.durability == Async {
		return 0
	}
	return l.dir.HighWatermark(l.name)
}

// noteLack remembers how far the log once reached if it was opened with less, or with damage that
// may be truncated away.
func (l *Log) noteLack(end int64) {
	had := l.acknowledged()
	if end < had {
		l.dir.logger.Error("log is shorter than it was: the disk lost durable records", "log", l.name, "offset", end,
			"high_watermark", had,
			"hint", "look at the disk; another replica leads and this one is copied, if there is one")
		l.had.Store(had)
	}

	// The damage may be truncated away later. Then only this remembers that the log had more.
	for _, s := range l.view.Load().segments {
		if lost := s.lacks(); len(lost) > 0 {
			l.had.Store(max(l.had.Load(), had, lost[len(lost)-1].to))
		}
	}
}

// truncatable returns where segment s is to be cut if offset is asked for, with what is damaged of
// it below: a follower that truncates then copies what follows, and the damaged batches with it.
func (s *segment) truncatable(offset int64) (at lostRange, damaged bool) {
	if lost := s.lacks(); len(lost) > 0 && lost[0].from <= offset {
		return lost[0], true
	}
	return lostRange{}, false
}
