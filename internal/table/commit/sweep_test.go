package commit

import (
	"testing"
	"time"

	"varve/internal/base/jobs"
)

func TestSweepWaitsForAWrongClock(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	garbage := r.table().MetadataKey
	r.append(10)
	r.pass(time.Hour)

	cfg := r.c.cfg
	cfg.Clock = func() (time.Time, bool) { return r.now, false }
	is(t, New(cfg).Sweep(r.ctx), jobs.ErrSkipped)
	equal(t, len(r.Bucket.Keys(garbage)), 1)
	r.ok(r.c.Sweep(r.ctx))
	equal(t, len(r.Bucket.Keys(garbage)), 0)
}
