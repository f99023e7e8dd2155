package postgres_test

import (
	"slices"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

// TestExpireDoesAllOrNothing: whatever is wrong with the last partition of a transaction, the first
// one loses nothing. When all is right, one version of the metadata has both.
func TestExpireDoesAllOrNothing(t *testing.T) {
	s := open(t)
	tiered, _ := led(t, s)
	local := metadata.TopicPartition{TopicID: topic(t, s, "local", []metadata.BrokerID{1})}
	old := upload(t, s, tiered, 0, 10)
	young := upload(t, s, tiered, 10, 20)
	first := metadata.Expiry{TopicPartition: tiered, LogStart: 10, Doom: segmentIDs(old), Reason: metadata.ReasonAge}
	before := snapshot(t, s).Version

	for _, c := range []struct {
		last metadata.Expiry
		want *kerr.Error
	}{
		{metadata.Expiry{TopicPartition: local, LeaderEpoch: 1, LogStart: 5}, kerr.FencedLeaderEpoch},
		{metadata.Expiry{TopicPartition: metadata.TopicPartition{TopicID: uuid.New()}}, kerr.UnknownTopicOrPartition},
		{metadata.Expiry{TopicPartition: local, LogStart: 99, Doom: segmentIDs(young), NeedsEntry: true},
			kerr.InvalidRequest},
	} {
		wantKafka(t, s.Expire(t.Context(), 1, first, c.last), c.want)

		live, err := s.LiveSegments(t.Context(), tiered, 0, 10)
		if start := snapshot(t, s).Partition(tiered).LogStartOffset; err != nil || len(live) != 2 || start != 0 {
			t.Fatalf("after %s, the log begins at %d with %d segments: %v", c.want.Message, start, len(live), err)
		}
	}
	wantKafka(t, s.Expire(t.Context(), 2, first), kerr.FencedLeaderEpoch)

	// The second time is that of a leader which has not heard the answer.
	last := metadata.Expiry{TopicPartition: local, LogStart: 5, Reason: metadata.ReasonSize, NeedsEntry: true}
	for range 2 {
		if err := s.Expire(t.Context(), 1, first, last); err != nil {
			t.Fatal(err)
		}
	}

	im := snapshot(t, s)
	starts := []int64{im.Partition(tiered).LogStartOffset, im.Partition(local).LogStartOffset}
	if !slices.Equal(starts, []int64{10, 5}) || im.Version != before+1 {
		t.Errorf("the logs begin at %v, after %d versions", starts, im.Version-before)
	}
	if live, err := s.LiveSegments(t.Context(), tiered, 0, 10); err != nil || len(live) != 1 || live[0].ID != young.ID {
		t.Error("live segments:", live, err)
	}
	entries, err := s.LedgerOf(t.Context(), "local")
	if err != nil || len(entries) != 1 || entries[0].EndOffset != 5 || entries[0].Who != "broker 1" ||
		entries[0].Why != metadata.ReasonSize {
		t.Error("the ledger has", entries, err)
	}
}
