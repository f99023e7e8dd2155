package postgres_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestAnErasureInAForkOverridesTheHold: the original is deleted for good, and only the fork has kept its
// objects. The erasure waits for the one with its keys, so that one goes although a restore is pending.
func TestAnErasureInAForkOverridesTheHold(t *testing.T) {
	t.Parallel()
	s := openURL(t, testpg.URL(t))
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	tp, _ := led(t, s)
	withKeys := upload(t, s, tp, 0, 10)
	upload(t, s, tp, 10, 20)
	forked := fork(t, s, "fork", withKeys)[0]
	deleteTopic(t, s, tp.TopicID)
	_, err := s.ClusterID(t.Context())
	check(err)
	_, err = s.HoldObjects(t.Context(), nil)
	check(err)

	id, _, err := s.AskErasure(t.Context(), postgres.ErasureRequest{Topic: forked.TopicPartition.TopicID,
		Keys: [][]byte{[]byte("key")}})
	check(err)
	check(s.NoteFinding(t.Context(), id, metadata.Finding{Broker: metadata.NoBroker, Segment: withKeys.ID}))
	check(s.Forget(t.Context(), segmentIDs(forked)))
	check(s.MarkGone(t.Context(), segmentIDs(forked)))

	if gone := toDelete(t, s, time.Hour); !slices.Equal(segmentIDs(gone...), segmentIDs(withKeys)) {
		t.Errorf("to be deleted: %+v", gone)
	}
}

// TestAMissingSegmentOfAnOldCopyIsNotKept: a new copy of a compacted log may lack its tombstones. A
// segment that an erasure has rewritten is no new copy.
func TestAMissingSegmentOfAnOldCopyIsNotKept(t *testing.T) {
	t.Parallel()
	for end, want := range map[int64]int{20: 1, 25: 0} {
		url := testpg.URL(t)
		s := openURL(t, url)
		tp, _ := led(t, s)
		missing, replaced := upload(t, s, tp, 0, 10), upload(t, s, tp, 10, 20)
		if err := s.Forget(t.Context(), segmentIDs(missing, replaced)); err != nil {
			t.Fatal(err)
		}
		adopted := replaced
		adopted.ID, adopted.EndOffset, adopted.Reason = uuid.New(), end, metadata.CopyOfCompacted
		if is, err := s.AdoptCopy(t.Context(), segmentIDs(adopted), []metadata.RemoteSegment{adopted}); !is {
			t.Fatal(err)
		}
		if kept, err := s.KeepMissing(t.Context(), segmentIDs(adopted)); err != nil || kept != want {
			t.Errorf("beside offsets 10 to %d: %d are kept, want %d; %v", end, kept, want, err)
		}
	}
}
