package broker

import (
	"testing"
	"time"

	"golang.org/x/time/rate"

	"varve/metadata"
)

func TestEachElectionAsksForOneBackup(t *testing.T) {
	t.Parallel()
	var now, saved time.Time
	im, epoch, failed, wakes := &metadata.Image{}, int64(1), false, 0
	f := &firstBackup{controllerEpoch: func() int64 { return epoch }, image: func() *metadata.Image { return im },
		status: func() (time.Time, bool) { return saved, failed }, wake: func() { wakes++ },
		now: func() time.Time { return now }, limiter: rate.NewLimiter(rate.Every(firstBackupPause), 1)}
	expect := func(after time.Duration, want int, why string) {
		t.Helper()
		now, wakes = now.Add(after), 0
		if err := f.runOnce(t.Context()); err != nil || wakes != want {
			t.Errorf("%s: %d requests, %v", why, wakes, err)
		}
	}

	im.History.Unsettled = true
	expect(time.Hour, 0, "Postgres has failed over")
	im.History.Unsettled = false
	expect(0, 1, "elected")
	expect(time.Minute, 1, "the writer has ignored the request")
	failed = true
	expect(time.Minute, 0, "the writer retries by itself")
	saved, failed = now, false
	expect(time.Minute, 0, "backed up")

	epoch++
	expect(0, 1, "elected again")
	epoch++
	expect(time.Second, 0, "the role flaps")
	expect(firstBackupPause, 1, "after the pause")
}
