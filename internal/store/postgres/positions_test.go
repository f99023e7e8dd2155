package postgres_test

import (
	"testing"

	"varve/metadata"
)

// TestPositionsAreThoseOfWholeGroups: the sum of some of a group's offsets would be wrong.
func TestPositionsAreThoseOfWholeGroups(t *testing.T) {
	s := open(t)
	tp, _ := led(t, s)
	other := metadata.TopicPartition{TopicID: tp.TopicID, Partition: tp.Partition + 1}
	commit := func(group string, tp metadata.TopicPartition, offset int64) metadata.OffsetCommit {
		return metadata.OffsetCommit{GroupID: group, Offset: metadata.Offset{TopicPartition: tp, Offset: offset}}
	}
	err := commitOffsets(t.Context(), s, 3, shardOwner(t, s), []metadata.OffsetCommit{commit("a", tp, 1),
		commit("a", other, 2), commit("b\xff", tp, 3), commit("b\xff", other, 4), commit("none", tp, -1)})
	if err != nil {
		t.Fatal(err)
	}

	for limit, want := range map[int]int{1: 0, 2: 2, 3: 2, 4: 4, 5: 4} {
		got, unread, err := s.PositionsInShards(t.Context(), []int32{3}, limit)
		if err != nil || len(got) != want || unread != 4-want {
			t.Errorf("limit %d: %v, %d unread, %v", limit, got, unread, err)
		}
	}
	if got, _, err := s.PositionsInShards(t.Context(), []int32{4}, 10); err != nil || len(got) > 0 {
		t.Errorf("another shard: %v, %v", got, err)
	}

	got, _, err := s.PositionsInPartitions(t.Context(), []metadata.TopicPartition{other}, 10)
	if err != nil || len(got) != 2 || got[1] != (metadata.Position{Group: "b\xff", TopicPartition: other, Offset: 4}) {
		t.Errorf("one partition: %v, %v", got, err)
	}
}
