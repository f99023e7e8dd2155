package coordinator

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/wait"
)

// retryPause is how often Postgres is asked again while it is away.
const retryPause = 200 * time.Millisecond

// Try calls Postgres once, for Config.WriteTimeout at most, and returns the Kafka error that
// clients hear if that fails. It does not try again: a client had better ask again than wait.
func (s *Shell[M, E, F]) Try(call func(ctx context.Context) error) *kerr.Error {
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.WriteTimeout)
	defer cancel()
	return s.Code(s.Observe(call(ctx)))
}

// Observe tells the Clock how a call to Postgres went, and returns err as it is. All calls of a
// room that do not go through Try are to be observed: the Clock stands still from the first that
// fails.
func (s *Shell[M, E, F]) Observe(err error) error {
	// Close cancels all calls. How they end says nothing about Postgres.
	if s.ctx.Err() != nil {
		return err
	}

	s.clock.observe(err)
	if Unavailable(err) {
		s.doubt()
	}
	return err
}

// Code returns the Kafka error that clients hear about err, which comes from Postgres. It is nil if
// err is.
func (s *Shell[M, E, F]) Code(err error) *kerr.Error {
	var known *kerr.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &known):
		return known
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return kerr.CoordinatorNotAvailable
	}

	s.log.Error("coordinator query failed", "error", err,
		"hint", "its client got UNKNOWN_SERVER_ERROR; the log of Postgres may say more")
	return kerr.UnknownServerError
}

// doubt has the goroutine of watch find out whether Postgres is there.
func (s *Shell[M, E, F]) doubt() {
	select {
	case s.doubts <- struct{}{}:
	default:
	}
}

// watch waits until it is in doubt whether Postgres is there. Then it asks until Postgres answers,
// and has all shards look at their deadlines.
func (s *Shell[M, E, F]) watch() {
	for {
		select {
		case <-s.doubts:
		case <-s.ctx.Done():
			return
		}

		for s.ctx.Err() == nil {
			err := s.cfg.Ping(s.ctx)
			s.clock.observe(err)
			if !Unavailable(err) {
				break
			}
			wait.Sleep(s.ctx, retryPause)
		}

		// Deadlines that came meanwhile have waited for this answer.
		for _, l := range s.loops {
			l.wake()
		}
	}
}
