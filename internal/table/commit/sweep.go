package commit

import (
	"cmp"
	"context"
	"time"

	"varve/internal/jobs"
	"varve/internal/table"
	"varve/tiering"
)

// batchKeys is the most keys that S3 lists or deletes in one request.
const batchKeys = 1000

// Sweep deletes the objects that are due, of dropped tables too.
func (c *Committer) Sweep(ctx context.Context) error { return c.SweepBy(ctx, c.cfg.Store.Due) }

// SweepBy deletes the doomed objects that due returns, which is called like table.Store.Due.
func (c *Committer) SweepBy(ctx context.Context,
	due func(context.Context, time.Duration, int) ([]string, error)) error {
	for {
		keys, err := due(ctx, c.cfg.StandbyLag, batchKeys)
		if err != nil || len(keys) == 0 {
			return err
		}
		if err := c.cfg.CheckOwner(ctx); err != nil {
			return err
		}
		if err := c.cfg.Bucket.Delete(ctx, keys); err != nil {
			return err
		}
		if err := c.cfg.Store.Forget(ctx, keys); err != nil {
			return err
		}
	}
}

// sweepUnlessRestored deletes nothing while an operator may still restore from another backup.
func (c *Committer) sweepUnlessRestored(ctx context.Context) error {
	if im, _ := c.cfg.Topics(); im.PendingRestore != nil {
		return jobs.ErrSkipped
	}
	return c.Sweep(ctx)
}

// adoptOrphans dooms the objects that Postgres has forgotten, whole tables among them.
func (c *Committer) adoptOrphans(ctx context.Context) error {
	return c.adopt(ctx, table.Prefix, func(tiering.ObjectInfo) bool { return false })
}

// adopt lists a prefix, and dooms the objects without a row. It does not ask Postgres about known ones.
func (c *Committer) adopt(ctx context.Context, prefix string, known func(tiering.ObjectInfo) bool) error {
	var batch []table.File
	var failed error
	flush := func() {
		if len(batch) == 0 {
			return
		}
		if failed = c.cfg.CheckOwner(ctx); failed == nil {
			failed = c.cfg.Store.Adopt(ctx, batch, c.cfg.Grace)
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
