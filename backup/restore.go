package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"varve/tiering"
)

// A Target is an empty database. internal/store/postgres has one (Refill).
type Target interface {
	// Fill calls tables, which calls load for each table of a copy, and takes over all of it or
	// nothing. schema is the number of the newest migration in the copy.
	Fill(ctx context.Context, schema int,
		tables func(load func(name string, columns []string, rows io.Reader) error) error) error
}

// ErrNone says that there is no checkpoint.
var ErrNone = errors.New("the bucket has no backup of the metadata: it is another bucket or prefix, or its " +
	"cluster has written none, because it ended during its first start (up to 0.4.0, its first minute), its " +
	"backups failed, or varve.backup.interval.ms is 0")

// errAbandoned says that all checkpoints are of abandoned incarnations.
var errAbandoned = errors.New("the backups of the metadata are all of a restored cluster from which the bucket was " +
	"taken back: to restore that one, write its id and that of its restore (below " + restoresPrefix + ") into the " +
	"object " + tiering.OwnerKey)

// A tooEarlyError says that all checkpoints were taken after until.
type tooEarlyError struct{ until, oldest time.Time }

func (e *tooEarlyError) Error() string {
	return fmt.Sprintf("no backup of the metadata is of %s or earlier: the oldest one is of %s",
		e.until.UTC().Format(time.RFC3339), e.oldest.Format(time.RFC3339))
}

// Rebuild fills target from the newest checkpoint that was taken at or before until. The zero time
// stands for now. If that one is damaged, the one before it is taken, and log says so.
func Rebuild(ctx context.Context, bucket tiering.Bucket, target Target, until time.Time, log *slog.Logger) (*Checkpoint,
	error) {
	return rebuild(ctx, bucket, target, until, warnOfDamage(log))
}

// warnOfDamage returns a function that logs why a checkpoint is passed over.
func warnOfDamage(log *slog.Logger) func(error) {
	return func(err error) {
		log.Warn("a backup of the metadata is damaged", "error", err, "hint", "the one before it is taken")
	}
}

// rebuild is Rebuild that calls damaged for each checkpoint that it passes over.
func rebuild(ctx context.Context, bucket tiering.Bucket, target Target, until time.Time,
	damaged func(error)) (*Checkpoint, error) {
	return useNewest(ctx, bucket, until, damaged, func(c *Checkpoint) error {
		return target.Fill(ctx, c.Schema, func(load func(string, []string, io.Reader) error) error {
			return c.load(ctx, bucket, load)
		})
	})
}

// useNewest calls use with the newest checkpoint that was taken at or before until, and returns it.
// If use finds that it is damaged, damaged gets the error, and use the one before it. Those of
// abandoned incarnations do not count.
func useNewest(ctx context.Context, bucket tiering.Bucket, until time.Time, damaged func(error),
	use func(c *Checkpoint) error) (*Checkpoint, error) {
	keys, err := list(ctx, bucket)
	if err != nil {
		return nil, err
	}

	incarnations, err := readSuccession(ctx, bucket)
	if err != nil {
		return nil, err
	}

	none := ErrNone
	for _, key := range keys {
		at, err := takenAt(key)
		if err != nil || !until.IsZero() && at.After(until) {
			none = &tooEarlyError{until, at}
			continue
		}

		var writer tiering.Owner
		c, err := read(ctx, bucket, key)
		if err == nil {
			writer, err = c.Writer(ctx, bucket)
		}
		if err == nil && incarnations.isAbandoned(writer) {
			if errors.Is(none, ErrNone) {
				none = errAbandoned
			}
			continue
		}
		if err == nil {
			err = use(c)
		}
		if err == nil {
			return c, nil
		}

		// Only damage is a reason to take an older checkpoint, which knows less.
		if !isDamaged(err) {
			return nil, err
		}

		damaged(err)
		none = err
	}
	return nil, none
}

// load hands over all tables.
func (c *Checkpoint) load(ctx context.Context, bucket tiering.Bucket,
	load func(name string, columns []string, rows io.Reader) error) error {
	for i := range c.Tables {
		t := &c.Tables[i]
		err := t.stream(ctx, bucket, func(rows io.Reader) error { return load(t.Name, t.Columns, rows) })
		if err != nil {
			return err
		}
	}
	return nil
}

// Previous returns the metadata.PendingRestore.Previous of a restore that has taken bucket over.
func Previous(ctx context.Context, bucket tiering.Bucket) ([]time.Time, error) {
	var times []time.Time
	_, err := useNewest(ctx, bucket, time.Time{}, func(error) {}, func(c *Checkpoint) error {
		times = append(times, c.TakenAt)
		if c.PendingRestore != nil {
			times = append(times, c.PendingRestore.Previous...)
		}
		return nil
	})
	if errors.Is(err, ErrNone) || isBroken(err) {
		return nil, nil
	}
	return times, err
}
