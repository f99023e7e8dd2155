package postgres_test

import (
	"testing"

	"varve/metadata"
)

// TestDeprecatedMethods: a program written against 4e95ecd sees its segment come and go.
func TestDeprecatedMethods(t *testing.T) {
	t.Parallel()
	s := open(t)
	tp, _ := led(t, s)
	segment := upload(t, s, tp, 0, 10)
	if has, err := s.HasHistory(t.Context()); err != nil || !has {
		t.Fatal("with a live segment:", has, err)
	}
	if err := s.DoomSegments(t.Context(), tp, 1, 0, 10, segmentIDs(segment), metadata.ReasonAge); err != nil {
		t.Fatal(err)
	}
	if has, err := s.HasHistory(t.Context()); err != nil || has {
		t.Error("without one:", has, err)
	}
}
