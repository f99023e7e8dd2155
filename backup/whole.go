package backup

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"varve/tiering"
)

// Choose returns the checkpoint that Rebuild would take now, or why there is none. It reads all of
// its rows. log names the checkpoints that are damaged.
func Choose(ctx context.Context, bucket tiering.Bucket, until time.Time, log *slog.Logger) (*Checkpoint, error) {
	return useNewest(ctx, bucket, until, warnOfDamage(log), func(c *Checkpoint) error {
		return c.load(ctx, bucket, func(_ string, _ []string, rows io.Reader) error {
			_, err := io.Copy(io.Discard, rows)
			return err
		})
	})
}

// UseNewest calls use with the newest checkpoint, and again with the one before while use finds one damaged. It
// calls damaged for each of those.
func UseNewest(ctx context.Context, bucket tiering.Bucket, damaged func(error), use func(*Checkpoint) error) error {
	_, err := useNewest(ctx, bucket, time.Time{}, damaged, use)
	return err
}

// NewestWhole returns the newest checkpoint of which all rows can be read. It returns nil if there
// is none. log names those that are damaged.
func NewestWhole(ctx context.Context, bucket tiering.Bucket, log *slog.Logger) (*Checkpoint, error) {
	c, err := Choose(ctx, bucket, time.Time{}, log)
	if errors.Is(err, ErrNone) || isDamaged(err) {
		return nil, nil
	}
	return c, err
}
