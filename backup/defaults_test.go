package backup_test

import (
	"log/slog"
	"maps"
	"testing"
	"time"

	"varve/backup"
)

// A broker may start with another file, and nothing else change.
func TestChangedDefaultsMakeACheckpoint(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.save(t)
	var defaults map[string]string
	r.writer = backup.New(backup.Config{Bucket: r.bucket, Source: r.store, Logger: slog.New(slog.DiscardHandler),
		Now:      func() (time.Time, bool) { return time.Now(), true },
		Defaults: func() map[string]string { return defaults }})

	for _, policy := range []string{"delete", "compact"} {
		defaults = map[string]string{"cleanup.policy": policy}
		r.save(t)
		must(t, backup.UseNewest(t.Context(), r.bucket, func(err error) { t.Error(err) },
			func(c *backup.Checkpoint) error {
				if c.Format != 1 || !maps.Equal(c.Defaults, defaults) {
					t.Errorf("format %d has %v, want %v", c.Format, c.Defaults, defaults)
				}
				return nil
			}))
	}
	_, err := r.restore(t)
	must(t, err)
}
