package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"varve/tiering"
)

// An UnusableError says that a restore could not take the newest checkpoint.
type UnusableError struct {
	Err      error       // what is wrong with that one
	Fallback *Checkpoint // what a restore would take instead; nil: it would fail
}

func (e *UnusableError) Error() string {
	if e.Fallback == nil {
		return fmt.Sprintf("%v: a restore would fail", e.Err)
	}
	return fmt.Sprintf("%v: a restore would fall back to the backup of %s", e.Err,
		e.Fallback.TakenAt.UTC().Format(time.RFC3339))
}

// Unwrap returns the cause.
func (e *UnusableError) Unwrap() error { return e.Err }

// VerifyNewest reads the newest checkpoint with all of its parts, as a restore does, and returns
// it. It fails with ErrNone, with an *UnusableError, or with what keeps it from telling.
func VerifyNewest(ctx context.Context, bucket tiering.Bucket) (*Checkpoint, error) {
	var damage error
	damaged := func(err error) {
		if damage == nil {
			damage = err
		}
	}
	c, err := useNewest(ctx, bucket, time.Time{}, damaged, func(c *Checkpoint) error {
		return c.load(ctx, bucket, func(_ string, _ []string, rows io.Reader) error {
			_, err := io.Copy(io.Discard, rows)
			return err
		})
	})

	switch {
	case err != nil && (!isUnreadable(err) || errors.Is(err, errNewer)):
		return nil, err
	case damage != nil:
		return nil, &UnusableError{damage, c}
	case err != nil:
		return nil, &UnusableError{Err: err}
	}
	return c, nil
}
