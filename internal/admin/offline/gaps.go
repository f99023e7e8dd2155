package offline

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"varve/internal/base/wait"
	"varve/metadata"
)

// maxDoubts is how many of a state's doubts an error names.
const maxDoubts = 3

// CheckTiered returns an error if the settings of a chosen topic keep its records from the bucket. Of one that had
// other settings before, Doubts tells.
func (s *Source) CheckTiered() error {
	hasRecords := map[string]bool{}
	for tp, l := range s.logs {
		if t := s.image.Topics[tp.TopicID]; !s.isTiered(t) {
			hasRecords[t.Name] = hasRecords[t.Name] || l.hasSegments
		}
	}
	for _, name := range slices.Sorted(maps.Keys(hasRecords)) {
		if !hasRecords[name] {
			return fmt.Errorf("the settings of topic %s keep its records from the bucket: read it through brokers",
				name)
		}
		s.noteDoubt(fmt.Errorf("topic %s is not uploaded any more: only brokers have its later records", name))
	}
	return nil
}

func (s *Source) isTiered(t *metadata.Topic) bool {
	settings := s.settings.Topic(t.Configs)
	return settings.InBucket() && !settings.RemoteCopyDisabled && !t.IsInternal()
}

// Gaps returns an error that names the offsets which the bucket is known to lack in the chosen partitions, or nil.
// It looks twice, because the objects of a running cluster arrive in any order.
func (s *Source) Gaps() error {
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
