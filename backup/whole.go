package backup

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"varve/tiering"
)

// NewestWhole returns the newest checkpoint of which all rows can be read. It returns nil if there
// is none. log names those that are damaged.
func NewestWhole(ctx context.Context, bucket tiering.Bucket, log *slog.Logger) (*Checkpoint, error) {
	c, err := useNewest(ctx, bucket, time.Time{}, log, func(c *Checkpoint) error {
		return c.load(ctx, bucket, func(_ string, _ []string, rows io.Reader) error {
			_, err := io.Copy(io.Discard, rows)
			return err
		})
	})
	if errors.Is(err, ErrNone) || isDamaged(err) {
		return nil, nil
	}
	return c, err
}
