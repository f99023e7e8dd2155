package txn

import (
	"testing"
	"time"

	"varve/metadata"
)

// pass lets time go by, with a tick at each deadline. The leaders answer probes with found.
func (s *stage) pass(d time.Duration, found probed) {
	s.t.Helper()
	end := s.now.Add(d)
	for due := s.machine.Deadline(); !due.IsZero() && !due.After(end); due = s.machine.Deadline() {
		if due.After(s.now) {
			s.now = due
		}
		s.send(tick{})
		if s.machine.probing {
			s.send(found)
		}
	}
	s.now = end
}

// restart replaces the coordinator after a time without one.
func (s *stage) restart(away time.Duration) {
	s.now = s.now.Add(away)
	s.machine = restore(s.postgres, s.now, expiry, s.moment())
}

// afterOneTransaction returns a producer whose next transaction in p0 begins without a write, if
// its client takes an epoch for each.
func (s *stage) afterOneTransaction(scope scope) metadata.Producer {
	producer := s.initialize(noID).value
	s.add(scope, producer, p0)
	producer = s.finish(producer, true, scope == implied).value
	s.takeMarkers()
	s.pass(10*time.Minute, probed{})
	return producer
}

func TestTimeoutCountsFromTheStart(t *testing.T) {
	const away = 3 * time.Second
	open := probed{open: true}
	for name, c := range map[string]struct {
		scope     scope
		partition metadata.TopicPartition
		lives     time.Duration // the first coordinator, from the start of the transaction
		late      time.Duration
	}{
		"an epoch for each":        {implied, p0, startDelay, 0},
		"a new participant":        {implied, p1, 0, 0},
		"one epoch for all":        {declared, p0, 0, 0},
		"dies in the first second": {implied, p0, 0, away},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			producer := s.afterOneTransaction(c.scope)
			due := s.now.Add(time.Minute + c.late)
			s.add(c.scope, producer, c.partition)
			s.pass(c.lives, open)

			for range 4 {
				s.restart(away)
				s.pass(8*time.Second, open)
				want(t, "the transaction goes on", s.add(c.scope, producer, p2), outcome[struct{}]{})
			}
			s.pass(due.Sub(s.now)-time.Millisecond, open)
			want(t, "producer just before the time-out", s.postgres.Producer, producer)
			s.pass(time.Millisecond, open)
			want(t, "outcome", s.postgres.Outcome, metadata.Aborted)
		})
	}
}

// TestStartEndsWithItsTransaction: the next coordinator does not hold the start of an ended
// transaction against an idle producer.
func TestStartEndsWithItsTransaction(t *testing.T) {
	for name, end := range map[string]func(s *stage, p metadata.Producer){
		"commit":    func(s *stage, p metadata.Producer) { s.finish(p, true, true) },
		"time-out":  func(s *stage, _ metadata.Producer) { s.pass(time.Minute, probed{}) },
		"successor": func(s *stage, _ metadata.Producer) { s.initialize(noID) },
		"restore":   func(s *stage, _ metadata.Producer) { s.postgres = Retire(s.postgres) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			producer := s.initialize(noID).value
			s.add(implied, producer, p0)
			end(s, producer)
			want(t, "start", s.postgres.StartedAt, time.Time{})
		})
	}
}

// TestStartIsWrittenOnce: a short transaction costs no write for its start, and a long one one.
func TestStartIsWrittenOnce(t *testing.T) {
	s := newStage(t)
	producer := s.afterOneTransaction(implied)
	before := s.writes
	s.add(implied, producer, p0)
	s.pass(startDelay-time.Millisecond, probed{})
	want(t, "writes in the first second", s.writes-before, 0)
	s.pass(50*time.Second, probed{})
	want(t, "writes after it", s.writes-before, 1)
}

// TestTransactionThatShowsLate: the next coordinator does not find a transaction at first, because
// its batch is still on its way or its partition is offline. It is aborted in time all the same.
func TestTransactionThatShowsLate(t *testing.T) {
	for name, first := range map[string]probed{"on its way": {known: true}, "offline": {}} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.add(implied, s.afterOneTransaction(implied), p0)
			s.restart(0)
			s.pass(59*time.Second, first)
			s.pass(time.Second, probed{open: true})
			want(t, "outcome", s.postgres.Outcome, metadata.Aborted)
		})
	}
}
