package metadata

import "slices"

// A Settlement is how the last hearing ended, for a broker that comes too late to testify in it.
type Settlement struct {
	Version int64      // of the metadata when it ended
	Heard   []BrokerID // the brokers that had testified
	Brokers map[BrokerID]*Broker
}

// RecallLate returns what p becomes when a broker comes too late for the hearing, and remembers the
// partition as known. heard is the highest partition epoch that the hearing knew of. It and known
// are of the history that ended with the settlement. The result is p itself if nothing changes.
//
// A state that is later than what the hearing knew counts as long as nothing can have been
// committed without it. p becomes that state, in a new leader epoch. Otherwise lost is true: other
// replicas have gone on, or have the partition now, and what was committed after heard is lost.
func (s Settlement) RecallLate(p, known *Partition, heard int32) (next *Partition, lost bool) {
	if known == nil || known.PartitionEpoch <= heard {
		return p, false
	}

	// If a broker that was in sync has no replica of p any more, the partition was moved away from
	// it, and its log was removed.
	movedAway := len(minus(known.ISR, p.Replicas)) > 0
	if movedAway || s.mayHaveCommitted(p) {
		return p, true
	}

	// A replica that is being added may have been away in between, and then its log was removed:
	// what is remembered of it says nothing. Any other one that was in sync has all that was
	// committed.
	late := *known
	late.ISR = minus(known.ISR, p.Adding)
	late.ELR = minus(known.ELR, p.Adding)
	late.LastKnownELR = minus(known.LastKnownELR, p.Adding)
	if len(late.ISR) == 0 {
		return p, true
	}

	if !slices.Contains(late.ISR, late.Leader) {
		late.Leader = NoBroker
	}

	late.LeaderEpoch = p.LeaderEpoch + 1
	late.PartitionEpoch = p.PartitionEpoch + 1

	// The log start never falls: what is below it may have been deleted since.
	late.LogStartOffset = max(p.LogStartOffset, known.LogStartOffset)
	return &late, false
}

// mayHaveCommitted returns true if p can have committed anything since the settlement.
//
// Its high watermark waits for every in-sync replica to fetch in the new leader epoch. A broker
// learns that epoch after it has testified, or registered. So the high watermark has not moved
// while an in-sync replica has yet to do either. Nor has it since such a replica left, if that is
// still eligible: eligibility ends as soon as enough others are in sync again.
func (s Settlement) mayHaveCommitted(p *Partition) bool {
	return !slices.ContainsFunc(slices.Concat(p.ISR, p.ELR), func(id BrokerID) bool { return !s.follows(id) })
}

// follows returns true if broker id can have seen the new history: it has testified, or registered
// since.
func (s Settlement) follows(id BrokerID) bool {
	b := s.Brokers[id]
	return slices.Contains(s.Heard, id) || b != nil && int64(b.Epoch) > s.Version
}

// RecallTopics lists the topics that a broker remembers and the database lacks, as it lost their
// creation. known is the latest version that was heard of when the history was settled: a memory
// that is no later has nothing to add. settled returns true for a topic that the database had at
// that time: it was deleted since. A topic is not listed either if another one has got its name.
//
// Their partitions begin new epochs, as all others did when the history was settled: logs may know
// later ones than this memory.
func RecallTopics(found, memory *Image, known int64, settled func(TopicID) bool) (forgotten []*Topic) {
	if memory.Version <= known {
		return nil
	}

	taken := map[string]bool{}
	for _, t := range found.Topics {
		taken[normalName(t.Name)] = true
	}
	for _, t := range TopicsByName(memory.Topics) {
		if found.Topics[t.ID] == nil && !taken[normalName(t.Name)] && !settled(t.ID) {
			forgotten = append(forgotten, t.inNewEpochs())
		}
	}
	return forgotten
}

// inNewEpochs returns a copy of t whose partitions have epochs that nobody has seen.
func (t *Topic) inNewEpochs() *Topic {
	next := *t
	next.Partitions = make([]*Partition, len(t.Partitions))
	for i, p := range t.Partitions {
		later := *p
		later.LeaderEpoch += EpochGap
		later.PartitionEpoch += EpochGap
		next.Partitions[i] = &later
	}
	return &next
}
