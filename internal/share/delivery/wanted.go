package delivery

// LastWanted returns up to which offset, inclusive, to read from NextOffset on for a Fetch with these limits, if
// the log has no holes there. It leaves records for the next fetch rather than read across many finished ones.
func (p *Partition) LastWanted(maxRecords int, recordLimit bool) int64 {
	room, free := int64(maxRecords), p.free()
	if free > 0 {
		room = min(room, free)
	}
	last, _ := p.NextOffset()
	horizon := last + int64(p.settings.MaxRecordLocks)

	for s := range p.overlapping(last, horizon) {
		if !s.acquirable() {
			continue
		}
		last = min(s.Last, s.First+room-1)
		if !recordLimit && !p.settings.RecordLimit {
			last = max(last, s.batch.first+s.batch.size-1)
		}
		if room -= s.size(); room <= 0 {
			return last
		}
	}
	if free > 0 && p.end <= horizon {
		return p.end + room - 1
	}
	return last
}
