package delivery

// LastWanted returns up to which offset, inclusive, to read from NextOffset on for a Fetch with these limits, if
// the log has no holes there.
func (p *Partition) LastWanted(maxRecords int, recordLimit bool) int64 {
	room, free := int64(maxRecords), int64(p.settings.MaxRecordLocks)-p.width(p.end)
	if free > 0 {
		room = min(room, free)
	}
	last := p.start
	for i := range p.spans {
		s := &p.spans[i]
		if !s.acquirable() {
			continue
		}
		last = min(s.Last, s.First+room-1)
		if !recordLimit {
			last = max(last, s.batch.first+s.batch.size-1)
		}
		if room -= s.size(); room <= 0 {
			return last
		}
	}
	if free > 0 {
		return p.end + room - 1
	}
	return last
}
