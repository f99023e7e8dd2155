package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// Patience is for tests alone.
var Patience = patience

// DoubtStandby has the next commit find out whether earlier ones still wait for a synchronous
// standby, as after a COMMIT that got no answer.
func (s *Store) DoubtStandby() { s.unanswered.Store(true) }

// SetRelapse replaces relapse, so that a test decides when an outage may end.
func (s *Store) SetRelapse(d time.Duration) { s.health.relapse.Store(int64(d)) }

// ConnectAsBroker makes a connection as a Store does, for tests to look at.
func ConnectAsBroker(ctx context.Context, url string) (*pgx.Conn, error) {
	c, err := newConnector(url, applicationName, brokerSettings)
	if err != nil {
		return nil, err
	}
	return c.connect(ctx)
}

// DueSegments is dueSegments.
var DueSegments = dueSegments
