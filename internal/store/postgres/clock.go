package postgres

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/internal/store/db"
)

// clockInterval is how often Postgres is asked for its time.
const clockInterval = 30 * time.Second

// A Clock tells Postgres' time without asking for it each time, and whether deletions may go by it.
// It is for all that is deleted because of its age: a broker whose own clock is wrong must not
// forget what the cluster keeps. Run asks; Now is safe for concurrent use.
type Clock struct {
	store   *Store
	log     *slog.Logger
	doubted prometheus.Gauge
	began   time.Time // where the steady clock begins
	known   atomic.Pointer[reckoning]
	doubt   error // the last one that was logged; Run's own
}

// NewClock asks Postgres for its time and returns a Clock that goes on from there. Without an
// answer the clock knows nothing until Run has one. log is not nil; reg may be.
func NewClock(ctx context.Context, store *Store, log *slog.Logger, reg prometheus.Registerer) *Clock {
	doubted := promauto.With(reg).NewGauge(prometheus.GaugeOpts{
		Name: "varve_metadata_clock_doubted",
		Help: "1 while nothing is deleted for its age, because the clocks of this broker and of the metadata " +
			"database disagree, or jumped.",
	})

	c := &Clock{store: store, log: log, began: time.Now(), doubted: doubted}
	c.known.Store(&reckoning{})
	c.ask(ctx)
	return c
}

// Now returns Postgres' time, at most some seconds behind, zero before the first answer. sure is
// false while deletions by age have to wait: the clock of Postgres or of this broker is wrong by
// minutes, or may be.
func (c *Clock) Now() (now time.Time, sure bool) {
	now, err := c.known.Load().read(c.moment())
	return now, err == nil
}

// moment reads this broker's clocks.
func (c *Clock) moment() moment {
	now := time.Now()
	return moment{steady: now.Sub(c.began), wall: now}
}

// Run asks Postgres for its time until ctx ends.
func (c *Clock) Run(ctx context.Context) {
	ticks := time.NewTicker(clockInterval)
	defer ticks.Stop()

	for ctx.Err() == nil {
		c.ask(ctx)
		select {
		case <-ticks.C:
		case <-ctx.Done():
		}
	}
}

// ask asks Postgres for its time, and logs it if deletions have to wait from now on, or no longer.
// Without an answer the clock goes on from the last one.
func (c *Clock) ask(ctx context.Context) {
	var shown time.Time
	asked := c.moment().steady
	err := c.store.db.Query(ctx, db.BrokerOp("ask for the time"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT clock_timestamp()`).Scan(&shown)
	})
	if err == nil {
		next := c.known.Load().after(asked, c.moment(), shown)
		c.known.Store(&next)
	}

	if ctx.Err() == nil {
		c.logDoubt()
	}
}

// logDoubt logs when deletions by age begin to wait, and when they go on.
func (c *Clock) logDoubt() {
	now := c.moment()
	shown, doubt := c.known.Load().read(now)
	switch {
	case doubt == c.doubt || shown.IsZero(): // a Postgres that never answered is an outage, which is told elsewhere
		return
	case doubt == nil:
		c.doubted.Set(0)
		c.log.Info("the clocks are right again: deletions by age go on")
	default:
		c.doubted.Set(1)
		c.log.Warn("nothing is deleted for its age: a clock is wrong", "reason", doubt,
			"broker_time", now.wall.UTC(), "database_time", shown.UTC(), "hint", "set the clock that is wrong")
	}
	c.doubt = doubt
}
