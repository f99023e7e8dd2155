package ship

import (
	"slices"

	"varve/commitlog"
	"varve/internal/replication/rebuilt"
	"varve/tiering/internal/tail"
)

const (
	// stateLead is how many objects before a summary its states are taken. By then, those objects have committed them.
	stateLead = maxInFlight + 1
	// maxStateBytes bounds the states of a summary. A takeover reads the whole tail of the other partitions.
	maxStateBytes = 1 << 20
)

// takenStates are the states of a stream's partitions, before the next summary. No record behind them is in an object
// before the sequence from.
type takenStates struct {
	from   int64
	states map[*progress]rebuilt.State // nil: none were taken
}

// takeStates notes where the logs end, if the next summary is near. REQUIRES: cutting, and the next object is not cut
// yet.
func (s *stream) takeStates(led []*progress) {
	if !s.urgent || s.taken.states != nil || s.contents.untilSummary() > stateLead {
		return
	}

	s.taken = takenStates{from: s.key.Sequence, states: map[*progress]rebuilt.State{}}
	room := maxStateBytes
	for _, p := range led {
		state, ok := p.Partition.BucketPath().State()
		if ok && len(state.Producers) <= room {
			s.taken.states[p] = state
			room -= len(state.Producers)
		}
	}
}

// addStates gives a summary those of the taken states that are committed. REQUIRES: cutting.
func (s *stream) addStates(summary *tail.Summary) {
	if s.taken.states == nil {
		return
	}

	summary.StatesFrom = s.taken.from
	for p, state := range s.taken.states {
		if state.Offset > p.Offsets().HighWatermark || !p.isCurrent() {
			continue
		}
		covered := s.coveredEnd(p)
		summary.States = append(summary.States, tail.State{TopicID: p.Key().TopicID, Partition: p.Key().Partition,
			LeaderEpoch: p.epoch, Offset: state.Offset, Covered: covered, Epochs: epochsFrom(state.Epochs, covered),
			Producers: state.Producers})
	}
	slices.SortFunc(summary.States, func(a, b tail.State) int { return comparePartitions(a.Key(), b.Key()) })
	s.taken = takenStates{}
}

// epochsFrom returns a history back to the last record before offset.
func epochsFrom(epochs []commitlog.EpochEntry, offset int64) []commitlog.EpochEntry {
	for len(epochs) > 1 && epochs[1].StartOffset < offset {
		epochs = epochs[1:]
	}
	return epochs
}

// noteStored follows the objects that are stored, in their order, once their partitions have their positions. A
// takeover from a state lists the stream from recent on.
func (s *stream) noteStored(key tail.Key, o *tail.Object) {
	switch {
	case !s.urgent: // the positions show if a takeover lacks earlier records
		s.recent.Store(key.Sequence + 1)
	case o.Summary != nil && len(o.Summary.States) > 0: // the summary of a stop may have none
		s.recent.Store(o.Summary.StatesFrom)
	}
}
