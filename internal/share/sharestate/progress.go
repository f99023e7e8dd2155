package sharestate

// Count returns the number of offsets in the ranges that have a state.
func (p Progress) Count(state RecordState) (n int64) {
	for _, r := range p.Ranges {
		if r.State == state {
			n += r.Last - r.First + 1
		}
	}
	return n
}

// Finished returns the number of offsets from the start offset on that do not count as lag.
func (p Progress) Finished() int64 { return p.Count(Acknowledged) + p.Count(Archived) }

// End returns the offset from which on p knows of no delivery.
func (p Progress) End() int64 {
	if n := len(p.Ranges); n > 0 {
		return p.Ranges[n-1].Last + 1
	}
	return p.StartOffset
}

// Truncate returns a copy of p in which the offsets from end on were never delivered.
func (p Progress) Truncate(end int64) Progress {
	kept := Progress{StartOffset: min(p.StartOffset, end), Lost: p.Lost}
	for _, r := range p.Ranges {
		if r.First < end {
			r.Last = min(r.Last, end-1)
			kept.Ranges = append(kept.Ranges, r)
		}
	}
	return kept
}
