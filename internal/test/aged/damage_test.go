package aged_test

import (
	"varve/internal/store/postgres"
	"varve/metadata"
)

// damage measures what one lost segment costs: its report, and the jobs that deal with it.
func (s *survey) damage() {
	t := s.t
	store, err := postgres.Open(t.Context(), postgres.Config{URL: s.DatabaseURL()})
	check(t, err)
	defer store.Close()
	rows, err := store.LiveSegments(t.Context(), metadata.TopicPartition{TopicID: s.orders.ID},
		s.orders.Offset(s.orders.Segments/2), 1)
	check(t, err)
	lost := &rows[0]
	s.store.SetMissing(lost, true)
	defer s.store.SetMissing(lost, false)

	// A mistaken lifecycle rule has taken a whole partition before.
	s.sql.Exec(t, `INSERT INTO damaged_segment (segment_id, problem) SELECT segment_id, 'missing' FROM remote_segment
		WHERE topic_id = $1 AND partition = 1 AND state = 1`, s.orders.ID)
	report := s.measure(func() { _, err = store.ReportDamage(t.Context(), lost.ID, "missing") })
	check(t, err)
	s.runs["a report of damage"] = []run{report}
	s.sql.Exec(t, `DELETE FROM damaged_segment WHERE segment_id <> $1`, lost.ID)

	s.runJob("damage-check")
	s.runJob("repair-remote")
	s.runJob("sweep")
	s.await(`SELECT refused <> '' FROM damaged_segment`, "repair-remote")
	s.sql.Exec(t, `DELETE FROM damaged_segment`)
}
