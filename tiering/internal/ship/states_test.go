package ship

import (
	"testing"

	"varve/tiering/internal/tail"
)

func TestAReportLeadsToTheLastSummaryWithStates(t *testing.T) {
	t.Parallel()
	s := &stream{urgent: true}
	for _, summary := range []*tail.Summary{{StatesFrom: 26, States: make([]tail.State, 1)}, nil, {StatesFrom: 58}} {
		s.noteStored(tail.Key{}, &tail.Object{Summary: summary})
		if got := s.recent.Load(); got != 26 {
			t.Errorf("after %+v, a takeover would list from %d on", summary, got)
		}
	}
}
