package offline

import (
	"errors"
	"fmt"
	"slices"

	"varve/internal/base/wait"
	"varve/internal/config"
	"varve/metadata"
)

// maxDoubts is how many of a state's doubts an error names.
const maxDoubts = 3

// CheckTiered returns an error if the settings of a chosen topic keep its records from the bucket. Of one that had
// other settings before, Doubts tells. If the backup does not say, it notes that, or fails if there is nothing to read.
func (s *Source) CheckTiered() error {
	chosen := s.chosenTopics()
	isEmpty := !slices.ContainsFunc(chosen, s.hasRecords)
	for _, t := range chosen {
		isTiered := s.settings.isTiered(t)
		switch {
		case !isTiered && !s.hasRecords(t):
			return fmt.Errorf("the settings of topic %s keep its records from the bucket: read it through brokers",
				t.Name)
		case !isTiered:
			s.noteDoubt(fmt.Errorf("topic %s is not uploaded any more: only brokers have its later records", t.Name))
		case isEmpty && s.isTieringUnknown(t):
			return fmt.Errorf("the bucket has no records in these partitions of topic %s, and the backup does not say "+
				"if they are empty or %s=false has kept them out: read it through brokers", t.Name,
				config.TierCompactedSetting)
		default:
			s.noteUntiered(t)
		}
	}
	return nil
}

// chosenTopics returns those with a chosen partition, by name.
func (s *Source) chosenTopics() (chosen []*metadata.Topic) {
	for _, tp := range inOrder(s.image, s.logs) {
		chosen = append(chosen, s.image.Topics[tp.TopicID])
	}
	return slices.Compact(chosen)
}

// hasRecords reports whether the bucket has some in the chosen partitions of t.
func (s *Source) hasRecords(t *metadata.Topic) bool {
	return slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
		l := s.logs[p.TopicPartition]
		return l != nil && l.hasSegments
	})
}

// isTieringUnknown reports whether a default that the backup lacks decides if t is uploaded.
func (s *Source) isTieringUnknown(t *metadata.Topic) bool {
	return s.settings.isTiered(t) && !s.warily.isTiered(t)
}

// noteUntiered says if the brokers may have more of t than the bucket gets.
func (s *Source) noteUntiered(t *metadata.Topic) {
	switch {
	case !s.settings.isTiered(t):
		s.cfg.Note(fmt.Sprintf("topic %s is not uploaded: only brokers know its offsets", t.Name))
	case s.isTieringUnknown(t):
		s.cfg.Note(fmt.Sprintf("if topic %s is compacted and the brokers' files have %s=false, only they have its "+
			"later records", t.Name, config.TierCompactedSetting))
	}
}

// Gaps returns an error that names the offsets which the bucket is known to lack in the chosen partitions, or nil.
// It looks twice, because the objects of a running cluster arrive in any order. It notes the topics that are not
// uploaded.
func (s *Source) Gaps() error {
	for _, t := range s.chosenTopics() {
		s.noteUntiered(t)
	}
	return s.lookTwice(func(current *state) []error { return append(s.gapsIn(current), s.doubtsIn(current)...) })
}

// Doubts returns an error if what a Source serves may be wrong or incomplete, although no read fails. It looks twice,
// as Gaps does.
func (s *Source) Doubts() error { return s.lookTwice(s.doubtsIn) }

// lookTwice returns what find still finds in a later state.
func (s *Source) lookTwice(find func(current *state) []error) error {
	look := func() (*state, []error) {
		s.swapping.RLock()
		defer s.swapping.RUnlock()
		return s.current, find(s.current)
	}

	used, found := look()
	if len(found) > 0 {
		if used.mayGetTails() {
			wait.Sleep(s.ctx, retryPause)
		}
		if s.reload(used) == nil { // otherwise the first look counts
			_, found = look()
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(append(found, s.mu.doubts...)...)
}

// gapsIn returns those of the first state that the current one has, too.
func (s *Source) gapsIn(current *state) (gaps []error) {
	for _, tp := range inOrder(s.image, s.logs) {
		for _, gap := range s.logs[tp].gaps() {
			if now := current.logs[tp]; now == nil || now.lacksSomeOf(gap) {
				gaps = append(gaps, fmt.Errorf("%s: %w", s.label(tp), gap))
			}
		}
	}
	return gaps
}

// doubtsIn returns some of the first state's doubts that the current one has, too.
func (s *Source) doubtsIn(current *state) (lasting []error) {
	now := current.doubts()
	for _, doubt := range s.doubts {
		if slices.Contains(now, doubt) && len(lasting) < maxDoubts {
			lasting = append(lasting, errors.New(doubt))
		}
	}
	return lasting
}

func (s *Source) noteDoubt(doubt error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.doubts = append(s.mu.doubts, doubt)
}

// doubts says which objects are lost that any partition may depend on.
func (s *state) doubts() (all []string) {
	if s.view.DamagedBackup != nil {
		all = append(all, "topics and removals may be outdated, because the newest backup of the metadata is damaged: "+
			s.view.DamagedBackup.Error())
	}
	for _, key := range s.view.LostTails {
		all = append(all, "the last records and removals of any topic may be missing, because a tail object is "+
			"missing, damaged or archived: "+key)
	}
	return all
}
