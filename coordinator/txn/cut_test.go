package txn

import (
	"reflect"
	"slices"
	"testing"

	"varve/metadata"
)

// TestEndCut: the logs of three partitions end in three transactions of one producer. Its row knows
// that the second one was committed, and has yet to deliver that. The others are aborted, each
// before the commit can reach it. A repeated restore changes nothing but the version.
func TestEndCut(t *testing.T) {
	in := func(epoch int16) metadata.Producer { return metadata.Producer{ID: 7, Epoch: epoch} }
	tps := []metadata.TopicPartition{{Partition: 0}, {Partition: 1}, {Partition: 2}}
	commit := metadata.Decision{Producer: in(5), Fences: true, Commit: true, Left: tps[:1]}
	row := metadata.Transaction{ID: "till", Version: 3, Producer: in(5), Previous: in(4), Outcome: metadata.Committed,
		Decisions: []metadata.Decision{commit}}
	cuts := []metadata.CutTransaction{{TopicPartition: tps[2], Producer: in(5)},
		{TopicPartition: tps[1], Producer: in(4)}, {TopicPartition: tps[0], Producer: in(3)}}

	want := metadata.Transaction{ID: "till", Producer: in(6), Previous: in(5), Outcome: metadata.Aborted,
		Decisions: []metadata.Decision{{Producer: in(4), Fences: true, Left: tps[:1]},
			{Producer: in(5), Fences: true, Commit: true, Left: tps[1:2]},
			{Producer: in(6), Fences: true, Left: tps[2:]}, commit}}
	rows := []metadata.Transaction{row}
	for want.Version = 4; want.Version <= 5; want.Version++ {
		var committed []bool
		rows, committed = EndCut(rows, cuts)
		if len(rows) != 1 || !reflect.DeepEqual(rows[0], want) || !slices.Equal(committed, []bool{false, true, false}) {
			t.Fatalf("committed: %v\n%+v, want\n%+v", committed, rows, want)
		}
	}
}
