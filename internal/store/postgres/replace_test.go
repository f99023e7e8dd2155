package postgres_test

import (
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// announce adds the intents of segments that begin at offsets and end at the next.
func announce(t *testing.T, s *postgres.Store, tp metadata.TopicPartition, offsets ...int64) []metadata.RemoteSegment {
	t.Helper()
	var segs []metadata.RemoteSegment
	for i := range len(offsets) - 1 {
		seg := newSegment(tp, offsets[i], offsets[i+1])
		if err := s.AddIntent(t.Context(), seg); err != nil {
			t.Fatal(err)
		}
		segs = append(segs, seg)
	}
	return segs
}

// segmentIDs lists ids in the order of segs.
func segmentIDs(segs ...metadata.RemoteSegment) []uuid.UUID {
	var out []uuid.UUID
	for _, seg := range segs {
		out = append(out, seg.ID)
	}
	return out
}

func liveIDs(t *testing.T, s *postgres.Store, tp metadata.TopicPartition) []uuid.UUID {
	t.Helper()
	live, err := s.LiveSegments(t.Context(), tp, 0, 100)
	if err != nil {
		t.Fatal(err)
	}
	return segmentIDs(live...)
}

// TestReplaceSegments: one new segment takes the place of two old ones, whose objects go as those
// of all doomed segments do. The same call again, after a lost answer, changes nothing.
func TestReplaceSegments(t *testing.T) {
	s := open(t)
	tp, _ := led(t, s)
	first := upload(t, s, tp, 0, 10)
	second := upload(t, s, tp, 10, 20)
	third := upload(t, s, tp, 20, 30)
	by := announce(t, s, tp, 0, 20)
	by[0].LogBytes = 77
	by[0].LogCRC32C = 99

	for range 2 {
		err := s.ReplaceSegments(t.Context(), tp, 1, 0, segmentIDs(first, second), by, "damaged")
		if err != nil {
			t.Fatal(err)
		}
		live, err := s.LiveSegments(t.Context(), tp, 0, 10)
		if err != nil || !slices.Equal(segmentIDs(live...), segmentIDs(by[0], third)) {
			t.Fatalf("live: %v, %v", live, err)
		}
		if live[0].LogBytes != 77 || live[0].LogCRC32C != 99 || live[0].MaxTimestamp != by[0].MaxTimestamp {
			t.Errorf("the new segment is %+v, want what was uploaded: %+v", live[0], by[0])
		}
	}

	doomed, _, err := s.SegmentsToDelete(t.Context(), 0, time.Hour, 10)
	if err != nil || len(doomed) != 2 || doomed[0].Reason != "damaged" {
		t.Errorf("to delete: %v, %v", doomed, err)
	}
}

// TestReplacingLosesNothing: what would lose an offset, or stands on an outdated view, is refused
// as a whole.
func TestReplacingLosesNothing(t *testing.T) {
	s := open(t)
	tp, _ := led(t, s)
	live := []metadata.RemoteSegment{upload(t, s, tp, 0, 10), upload(t, s, tp, 10, 20), upload(t, s, tp, 20, 30)}
	old := segmentIDs(live[:2]...)
	moved := announce(t, s, tp, 0, 20)
	moved[0].BaseOffset = 5
	early := announce(t, s, tp, 0, 10)
	whole := announce(t, s, tp, 0, 20)

	for name, c := range map[string]struct {
		epoch int32
		old   []uuid.UUID
		by    []metadata.RemoteSegment
		want  *kerr.Error
	}{
		"another leader":       {1, old, whole, kerr.FencedLeaderEpoch},
		"one is not live":      {0, append(segmentIDs(early...), old...), whole, kerr.KafkaStorageError},
		"no intent":            {0, old, []metadata.RemoteSegment{newSegment(tp, 0, 20)}, kerr.KafkaStorageError},
		"other offsets":        {0, old, append(moved, announce(t, s, tp, 0, 5)...), kerr.KafkaStorageError},
		"nothing instead":      {0, old, nil, kerr.KafkaStorageError},
		"the end is missing":   {0, old, announce(t, s, tp, 0, 10, 19), kerr.KafkaStorageError},
		"a gap in the middle":  {0, old, slices.Concat(announce(t, s, tp, 11, 20), early), kerr.KafkaStorageError},
		"another's are in it":  {0, old, announce(t, s, tp, 0, 20, 25), kerr.KafkaStorageError},
		"another's are in all": {0, old, announce(t, s, tp, 0, 30), kerr.KafkaStorageError},
	} {
		t.Run(name, func(t *testing.T) {
			wantKafka(t, s.ReplaceSegments(t.Context(), tp, 1, c.epoch, c.old, c.by, "test"), c.want)
			if got := liveIDs(t, s, tp); !slices.Equal(got, segmentIDs(live...)) {
				t.Errorf("live: %v, want %v as before", got, segmentIDs(live...))
			}
		})
	}

	// What is below the log start may go.
	if _, err := s.RaiseLogStart(t.Context(), tp, 1, 0, 12); err != nil {
		t.Fatal(err)
	}
	by := announce(t, s, tp, 12, 20)
	if err := s.ReplaceSegments(t.Context(), tp, 1, 0, old, by, "test"); err != nil {
		t.Error(err)
	}
	if got := liveIDs(t, s, tp); !slices.Equal(got, segmentIDs(by[0], live[2])) {
		t.Errorf("live: %v", got)
	}
}

// TestAReplacementWhoseAnswerIsLost: the caller is told what became of it.
func TestAReplacementWhoseAnswerIsLost(t *testing.T) {
	t.Parallel()
	u, err := url.Parse(testpg.URL(t))
	if err != nil {
		t.Fatal(err)
	}
	proxy := newCutter(t, u.Host)
	u.Host = proxy.addr
	s := openURL(t, u.String())
	tp, _ := led(t, s)
	old := upload(t, s, tp, 0, 10)
	by := announce(t, s, tp, 0, 10)

	proxy.armed.Store(true)
	if err := s.ReplaceSegments(t.Context(), tp, 1, 0, segmentIDs(old), by, "test"); err != nil {
		t.Errorf("replaced, but the caller is told: %v", err)
	}
	if !proxy.cut.Load() {
		t.Fatal("nothing was cut")
	}
	if got := liveIDs(t, s, tp); !slices.Equal(got, segmentIDs(by...)) {
		t.Errorf("live: %v", got)
	}
}
