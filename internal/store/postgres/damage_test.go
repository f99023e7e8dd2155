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

// damaged lists the segments that are to be uploaded again.
func damaged(t *testing.T, s *postgres.Store) []uuid.UUID {
	t.Helper()
	found, err := s.DamagedSegments(t.Context(), metadata.RemoteSegment{}, 10)
	if err != nil {
		t.Fatal(err)
	}
	return segmentIDs(found...)
}

// report reports that a segment is damaged, and returns why it could not be healed.
func report(t *testing.T, s *postgres.Store, seg metadata.RemoteSegment) string {
	t.Helper()
	refused, err := s.ReportDamage(t.Context(), seg.ID, "a test says so")
	if err != nil {
		t.Fatal(err)
	}
	return refused
}

// TestDamageReports: a report counts until the segment is sound, is live no longer, or cannot be
// uploaded again. An hour later the next report has that tried again.
func TestDamageReports(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	first := upload(t, s, tp, 0, 10)
	second := upload(t, s, tp, 10, 20)
	third := upload(t, s, tp, 20, 30)
	for _, seg := range []metadata.RemoteSegment{third, first, second, first, newSegment(tp, 30, 40)} {
		if refused := report(t, s, seg); refused != "" {
			t.Errorf("%v was refused before it was tried: %s", seg, refused)
		}
	}
	if got := damaged(t, s); !slices.Equal(got, segmentIDs(first, second, third)) {
		t.Fatalf("damaged: %v", got)
	}

	page, err := s.DamagedSegments(t.Context(), first, 1)
	if err != nil || !slices.Equal(segmentIDs(page...), segmentIDs(second)) {
		t.Errorf("after the first one comes %+v, %v", page, err)
	}

	if err := s.SettleDamage(t.Context(), first.ID, ""); err != nil {
		t.Fatal(err)
	}
	if err := s.SettleDamage(t.Context(), second.ID, "nobody has it"); err != nil {
		t.Fatal(err)
	}
	by := announce(t, s, tp, 20, 30)
	if err := s.ReplaceSegments(t.Context(), tp, 1, 0, segmentIDs(third), by, "damaged"); err != nil {
		t.Fatal(err)
	}
	if got := damaged(t, s); len(got) != 0 {
		t.Errorf("damaged after all were dealt with: %v", got)
	}

	if refused := report(t, s, second); refused != "nobody has it" {
		t.Errorf("refused: %q", refused)
	}
	if _, err := s.PruneLedger(t.Context(), time.Hour, 1); err != nil {
		t.Fatal(err)
	}
	if n := testpg.Count(t, url, `SELECT count(*) FROM damaged_segment`); n != 1 {
		t.Errorf("%d reports, want that of the one segment", n)
	}
	exec(t, connect(t, url), `UPDATE damaged_segment SET refused_at = refused_at - interval '1 hour'`)
	if refused := report(t, s, second); refused != "" || len(damaged(t, s)) != 1 {
		t.Errorf("an hour later: refused %q, damaged %v", refused, damaged(t, s))
	}
}
