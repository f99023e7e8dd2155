package sharestats

import (
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
	"varve/internal/share/sharestate"
)

func TestFromState(t *testing.T) {
	t.Parallel()
	s := sharestate.State{Progress: sharestate.Progress{StartOffset: 10, Ranges: []sharestate.Range{
		{First: 10, Last: 11, DeliveryCount: 2}, {First: 12, Last: 14, State: sharestate.Acknowledged},
		{First: 16, Last: 16, State: sharestate.Archiving}}}}
	for logStart, want := range map[int64]Partition{
		0:  {Oldest: 10, Backlog: 7, Stats: Stats{AwaitingRedelivery: 2, AwaitingDeadLetter: 1}},
		13: {Oldest: 15, Backlog: 5, Stats: Stats{AwaitingDeadLetter: 1}},
		20: {Oldest: 20, Stats: Stats{AwaitingDeadLetter: 1}},
	} {
		want.Lost = &sharestate.Losses{Expired: map[int64]int64{13: 2, 20: 6}[logStart]}
		if got := FromState(s, logStart, 20, time.Time{}); !reflect.DeepEqual(got, want) {
			t.Errorf("log start %d: %+v, want %+v", logStart, got, want)
		}
	}
	s.Progress = sharestate.Progress{StartOffset: sharestate.Uninitialized}
	if got := FromState(s, 0, 20, time.Time{}); got.Backlog != -1 || got.Oldest != -1 {
		t.Errorf("without a start offset: %+v", got)
	}
}

func TestMissingTagIsUnknown(t *testing.T) {
	t.Parallel()
	var tags kmsg.Tags
	if got := Get(&tags); got != nil {
		t.Errorf("no tag: %+v", got)
	}
	protocol.ShareStats.Set(&tags, []byte(`{"in_flight":"many"}`))
	if got := Get(&tags); got != nil {
		t.Errorf("a malformed tag: %+v", got)
	}
}
