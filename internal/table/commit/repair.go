package commit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"varve/internal/table"
	"varve/tiering"
)

// needed are the states of objects that must exist.
var needed = []table.State{table.Staged, table.Live, table.Retired}

// Discard takes missing or damaged objects out of t, and replaces its Fence. Their records are converted again.
func (c *Committer) Discard(ctx context.Context, t *table.Table, files ...table.File) error {
	return c.discard(ctx, t, "missing or damaged", files)
}

func (c *Committer) discard(ctx context.Context, t *table.Table, cause string, files []table.File) error {
	// Everything is missing from the wrong bucket, and from a directory that is not mounted.
	if err := c.cfg.CheckOwner(ctx); err != nil || len(files) == 0 {
		return err
	}
	d := table.Discard{Grace: c.queryGrace(t.Topic)}
	for _, f := range files {
		d.Keys = append(d.Keys, f.Key)
	}
	if err := c.cfg.Store.Discard(ctx, *t, d); err != nil {
		return err
	}
	c.cfg.Logger.Warn("objects of a table are discarded and will be written again", "topic", c.topicName(t.Topic),
		"objects", len(files), "key", files[0].Key, "error", cause,
		"hint", "unless the cluster was restored or the bucket moved, find out what changes objects below tables/")
	return nil
}

// discardDamaged discards an object that could not be read, and returns the error that ends the work on t.
func (c *Committer) discardDamaged(ctx context.Context, t *table.Table, key string, cause error) error {
	// An object that was deleted in due course has no such row.
	for o, err := range c.cfg.Store.Objects(ctx, table.Filter{Prefix: key, States: needed}) {
		if err == nil {
			err = c.discard(ctx, t, cause.Error(), []table.File{o.File})
		}
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: %s: %w", table.ErrFenced, key, cause)
}

// repairAfter discards the metadata object that err says is damaged. It passes other errors on.
func (c *Committer) repairAfter(ctx context.Context, t *table.Table, err error) error {
	if damage, ok := errors.AsType[*damageError](err); ok {
		return c.discardDamaged(ctx, t, damage.key, damage.cause)
	}
	return err
}

// checkAll checks one table after the other, beside their commits.
func (c *Committer) checkAll(ctx context.Context) error {
	tables, failed := c.cfg.Store.List(ctx)
	for _, listed := range tables {
		t, err := c.cfg.Store.Get(ctx, listed.Topic)
		if err == nil && t.Readable() { // else its committer checks it
			err = c.repairAfter(ctx, &t, c.check(ctx, &t))
		}
		if err != nil && !table.IsRefusal(err) {
			failed = cmp.Or(failed, fmt.Errorf("%s: %w", c.topicName(listed.Topic), err))
		}
	}
	return failed
}

// isLost reports whether an object is missing or has another size.
func (c *Committer) isLost(ctx context.Context, f table.File) (bool, error) {
	info, err := c.cfg.Bucket.Stat(ctx, f.Key)
	if errors.Is(err, tiering.ErrNotFound) {
		return true, nil
	}
	return err == nil && info.Size != f.Bytes, err
}

// check makes t agree with the bucket, and updates *t. If it is Stale then, its metadata must be written anew.
func (c *Committer) check(ctx context.Context, t *table.Table) error {
	lost, err := c.findLost(ctx, t)
	if err != nil {
		return err
	}
	if len(lost) > 0 {
		// The next attempt checks again, under the new Fence.
		if err := c.Discard(ctx, t, lost...); err != nil {
			return err
		}
		return table.ErrFenced
	}
	if t.MetadataKey != "" && !t.Stale {
		if _, err := c.readMetadata(ctx, t); err != nil {
			return err
		}
		if _, err := ReadFiles(ctx, c.cfg.Bucket, t.MetadataKey, 0); err != nil { // for the checksums
			return err
		}
	}
	if t.Unchecked {
		if err := c.cfg.Store.MarkChecked(ctx, *t); err != nil {
			return err
		}
		*t, err = c.cfg.Store.Get(ctx, t.Topic)
	}
	return err
}

// findLost compares t's rows with a listing. It returns the objects that are lost, and dooms those without a row.
func (c *Committer) findLost(ctx context.Context, t *table.Table) (lost []table.File, _ error) {
	// The rows come first: each of these objects was stored before the listing began.
	unlisted := map[string]int64{}
	for o, err := range c.cfg.Store.Objects(ctx, table.Filter{Prefix: t.Prefix(), States: needed}) {
		if err != nil {
			return nil, err
		}
		unlisted[o.Key] = o.Bytes
	}
	// Queries may be reading a snapshot that Postgres has lost.
	err := c.adopt(ctx, t.Prefix(), c.queryGrace(t.Topic), func(o tiering.ObjectInfo) bool {
		size, known := unlisted[o.Key]
		if size == o.Size {
			delete(unlisted, o.Key)
		}
		return known
	})
	if err != nil {
		return nil, err
	}

	var mu sync.Mutex
	stats, ctx := errgroup.WithContext(ctx)
	stats.SetLimit(parallelRequests)
	for key, size := range unlisted { // some stores list late
		stats.Go(func() error {
			f := table.File{Key: key, Bytes: size}
			isLost, err := c.isLost(ctx, f)
			if isLost {
				mu.Lock()
				defer mu.Unlock()
				lost = append(lost, f)
			}
			return err
		})
	}
	err = stats.Wait()
	return lost, err
}
