package postgres_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestShareGroupGetsNoCommittedOffsets: a share group has taken the id of a consumer group. Neither
// an undeleted nor an imported topic gives it that group's offsets, which nothing could delete.
func TestShareGroupGetsNoCommittedOffsets(t *testing.T) {
	t.Parallel()
	ctx, url := t.Context(), testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp, _ := led(t, s)
	hideDeleted(t, url)
	epoch := shardOwner(t, s)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	_, _, err := s.CommitOffsets(ctx, []metadata.ShardCommits{{Shard: 3, Epoch: epoch,
		Commits: []metadata.OffsetCommit{{GroupID: "g", Offset: metadata.Offset{TopicPartition: tp}}}}})
	check(err)
	deleteTopic(t, s, tp.TopicID)
	check(s.DeleteGroups(ctx, epoch, 3, []string{"g"}))
	check(s.ResetShareStates(ctx, 3, epoch, "g", nil))
	check(s.RestoreTopic(ctx, "flights", ""))

	id := uuid.New()
	check(s.BeginIncoming(ctx, id, "boats"))
	err = s.Arrive(ctx, postgres.Arrival{ID: id, Name: "boats", Replicas: 1,
		Partitions: []postgres.ArrivingPartition{{}}, Offsets: []postgres.ArrivingOffset{{Group: "g", Shard: 3}}})
	if err == nil || !strings.Contains(err.Error(), "is a share group") {
		t.Errorf("the import: %v", err)
	}
	if offsets, err := s.FetchOffsets(ctx, "g", nil); err != nil || len(offsets) > 0 {
		t.Errorf("offsets %v, %v", offsets, err)
	}
}
