package commit

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/internal/table"
	"varve/tiering"
)

const (
	batchKeys  = 1000    // the most that S3 lists or deletes in one request
	maxDueKeys = 100_000 // how far a sweep looks past keys that cannot be deleted
)

// Sweep deletes the objects that are due, of dropped tables too.
func (c *Committer) Sweep(ctx context.Context) error { return c.SweepBy(ctx, c.cfg.Store.Due) }

// SweepBy deletes the doomed objects that due returns, which is called like table.Store.Due. Once the bucket has
// refused a deletion it goes table by table, and skips those that fail.
func (c *Committer) SweepBy(ctx context.Context,
	due func(context.Context, time.Duration, int) ([]string, error)) (failed error) {
	refused := map[uuid.UUID]bool{}
	for limit := batchKeys; limit <= maxDueKeys; {
		keys, err := due(ctx, c.cfg.StandbyLag, limit)
		more := len(keys) >= limit
		keys = slices.DeleteFunc(keys, func(key string) bool { return refused[tableOf(key)] })
		if err != nil || len(keys) == 0 && !more {
			return cmp.Or(err, failed)
		} else if len(keys) == 0 {
			limit *= 10
			continue
		}

		id := tableOf(keys[0])
		keys = slices.DeleteFunc(keys, func(key string) bool { return failed != nil && tableOf(key) != id })
		keys = keys[:min(len(keys), batchKeys)]
		if err := c.cfg.CheckOwner(ctx); err != nil {
			return err
		}
		if err := c.cfg.Bucket.Delete(ctx, keys); errors.Is(err, tiering.ErrUnavailable) {
			return err
		} else if err != nil {
			refused[id], failed = failed != nil, err
		} else if err := c.cfg.Store.Forget(ctx, keys); err != nil {
			return err
		}
	}
	return failed
}

func tableOf(key string) uuid.UUID {
	_, id, _ := table.ParseKey(key)
	return id
}

// adoptOrphans dooms the objects that Postgres has forgotten, whole tables among them.
func (c *Committer) adoptOrphans(ctx context.Context) error {
	return c.adopt(ctx, table.Prefix, c.cfg.Grace, func(tiering.ObjectInfo) bool { return false })
}

// adopt lists a prefix, and dooms the objects without a row. It does not ask Postgres about known ones.
func (c *Committer) adopt(ctx context.Context, prefix string, grace time.Duration,
	known func(tiering.ObjectInfo) bool) error {
	var batch []table.File
	var failed error
	flush := func() {
		if len(batch) == 0 {
			return
		}
		if failed = c.cfg.CheckOwner(ctx); failed == nil {
			failed = c.cfg.Store.Adopt(ctx, batch, grace)
		}
		batch = nil
	}
	err := c.cfg.Bucket.List(ctx, prefix, "", func(o tiering.ObjectInfo) bool {
		if !known(o) {
			batch = append(batch, table.File{Key: o.Key, Bytes: o.Size})
		}
		if len(batch) == batchKeys {
			flush()
		}
		return failed == nil
	})
	flush()
	return cmp.Or(failed, err)
}
