package commit

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/internal/inventory"
	"varve/internal/inventory/gc"
	"varve/internal/table"
	"varve/tiering"
)

const (
	batchKeys  = 1000    // the most that S3 lists or deletes in one request
	maxDueKeys = 100_000 // how far a sweep looks past keys that cannot be deleted
)

// Sweep deletes the objects that are due, of dropped tables too.
func (c *Committer) Sweep(ctx context.Context) error { return c.SweepBy(ctx, c.cfg.Store.Due) }

// SweepBy deletes the doomed objects that due returns, which is called like table.Store.Due. It skips the tables
// in which a deletion fails.
func (c *Committer) SweepBy(ctx context.Context,
	due func(context.Context, time.Duration, int) ([]string, error)) (failed error) {
	refused := map[uuid.UUID]bool{}
	for limit := batchKeys; limit <= maxDueKeys; {
		if err := c.gc.Check(inventory.Tables); err != nil {
			return cmp.Or(failed, err)
		}
		keys, err := due(ctx, c.cfg.StandbyLag, limit)
		more := len(keys) >= limit
		keys = slices.DeleteFunc(keys, func(key string) bool { return refused[tableOf(key)] })
		if err != nil || len(keys) == 0 && !more {
			return cmp.Or(err, failed)
		} else if len(keys) == 0 {
			limit *= 10
			continue
		}

		garbage := byTable(keys[:min(len(keys), batchKeys)])
		err = c.gc.Collect(ctx, inventory.Tables, garbage)
		var gone []string
		for _, g := range garbage {
			if g.Failed {
				refused[tableOf(g.Keys[0])] = true
			} else if g.Deleted {
				gone = append(gone, g.Keys...)
			}
		}
		if err := c.cfg.Store.Forget(ctx, gone); err != nil {
			return err
		}
		if failed = cmp.Or(failed, err); !garbage[0].Tried() || errors.Is(err, tiering.ErrUnavailable) {
			break
		}
	}
	return failed
}

// byTable sorts keys, and groups them by their tables.
func byTable(keys []string) (garbage []gc.Garbage) {
	slices.Sort(keys)
	for start, end := 0, 1; end <= len(keys); end++ {
		if end == len(keys) || tableOf(keys[end]) != tableOf(keys[start]) {
			garbage, start = append(garbage, gc.Garbage{Keys: keys[start:end]}), end
		}
	}
	return garbage
}

func tableOf(key string) uuid.UUID {
	_, id, _ := table.ParseKey(key)
	return id
}

// adopt lists a prefix after a key while visit asks for more, and dooms the objects without a row. It does not ask
// Postgres about known ones.
func (c *Committer) adopt(ctx context.Context, prefix, after string, grace time.Duration,
	visit func(tiering.ObjectInfo) (known, more bool)) error {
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
	err := c.cfg.Bucket.List(ctx, prefix, after, func(o tiering.ObjectInfo) bool {
		known, more := visit(o)
		if !known {
			batch = append(batch, table.File{Key: o.Key, Bytes: o.Size})
		}
		if len(batch) == batchKeys {
			flush()
		}
		return more && failed == nil
	})
	flush()
	return cmp.Or(failed, err)
}
