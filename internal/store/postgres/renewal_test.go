package postgres_test

import (
	"testing"
	"time"

	"varve/internal/test/testpg"
)

// Postgres's clock goes back by an hour, and the controller stays. With its next renewal the
// sessions end as soon as they would have: a dead broker does not seem alive for that hour.
func TestARenewalShortensSessionsFromTheFuture(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	newBroker(1).join(t, s)
	epoch := acquire(t, s, 1, time.Hour)
	testpg.Exec(t, url, `UPDATE broker_lease SET expires_at = expires_at + interval '1 hour'`)

	if renewal, err := s.RenewController(t.Context(), epoch, time.Hour); err != nil || !renewal.Held {
		t.Fatalf("%+v, %v", renewal, err)
	}
	n := testpg.Count(t, url, `SELECT count(*) FROM broker_lease WHERE expires_at > clock_timestamp() + ttl`)
	if n > 0 {
		t.Errorf("%d sessions last longer than they can", n)
	}
}
