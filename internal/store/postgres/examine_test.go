package postgres_test

import (
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
)

// TestExamine: a server tells about itself before there is a schema.
func TestExamine(t *testing.T) {
	s, err := postgres.Examine(t.Context(), testpg.EmptyURL(t))
	if err != nil {
		t.Fatal(err)
	}
	if s.Version < 130000 || s.RoundTrip <= 0 || s.ClockAhead.Abs() > time.Second || s.StandbyNames != "" ||
		s.SynchronousCommit == "" || s.Connections <= 0 {
		t.Errorf("%+v", s)
	}
}
