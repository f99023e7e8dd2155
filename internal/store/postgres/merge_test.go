package postgres_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestMergedPartsStay: the objects of segments that were merged stay as long as removed records do.
func TestMergedPartsStay(t *testing.T) {
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp, _ := led(t, s)
	parts := []metadata.RemoteSegment{upload(t, s, tp, 0, 10), upload(t, s, tp, 10, 20)}
	err := s.ReplaceSegments(t.Context(), tp, 1, 0, segmentIDs(parts...), announce(t, s, tp, 0, 20),
		metadata.ReasonMerged)
	if err != nil {
		t.Fatal(err)
	}
	if doomed := toDelete(t, s, time.Hour); len(doomed) > 0 {
		t.Errorf("to be deleted at once: %+v", doomed)
	}

	// A broker of the first release leaves them alone, too.
	testpg.Exec(t, url, `UPDATE remote_segment SET changed_at = changed_at - interval '10 minutes'`)
	if claimed, err := connect(t, url).Exec(t.Context(), claimOfOldBrokers); err != nil || claimed.RowsAffected() != 0 {
		t.Errorf("an old broker deletes %d segments, %v", claimed.RowsAffected(), err)
	}
	testpg.Exec(t, url, `UPDATE remote_segment SET changed_at = changed_at - interval '1 hour'`)
	if doomed := toDelete(t, s, 2*time.Hour); len(doomed) != 2 {
		t.Errorf("to be deleted after an hour: %+v", doomed)
	}
}

// TestAMergedSegmentBeginsInTheLog: else it would keep deleted records.
func TestAMergedSegmentBeginsInTheLog(t *testing.T) {
	s := open(t)
	tp, _ := led(t, s)
	parts := segmentIDs(upload(t, s, tp, 0, 10), upload(t, s, tp, 10, 20))
	by := announce(t, s, tp, 0, 20)
	if _, err := s.RaiseLogStart(t.Context(), tp, 1, 0, 1); err != nil {
		t.Fatal(err)
	}
	wantKafka(t, s.ReplaceSegments(t.Context(), tp, 1, 0, parts, by, metadata.ReasonMerged), kerr.KafkaStorageError)
	if got := liveIDs(t, s, tp); !slices.Equal(got, parts) {
		t.Errorf("live: %v", got)
	}
}

// TestUnmergeable: what is damaged, not live or shared by a fork is not merged.
func TestUnmergeable(t *testing.T) {
	s := open(t)
	tp, _ := led(t, s)
	sound := upload(t, s, tp, 0, 10)
	damaged := upload(t, s, tp, 10, 20)
	intent := announce(t, s, tp, 20, 30)[0]
	forked := upload(t, s, tp, 30, 40)
	fork(t, s, "fork", forked)
	if _, err := s.ReportDamage(t.Context(), damaged.ID, "gone"); err != nil {
		t.Fatal(err)
	}
	unfit, err := s.Unmergeable(t.Context(), []uuid.UUID{sound.ID, damaged.ID, intent.ID, forked.ID})
	if err != nil || !slices.Equal(unfit, segmentIDs(damaged, intent, forked)) {
		t.Errorf("%v, %v", unfit, err)
	}
}
