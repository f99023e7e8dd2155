package backup

import (
	"context"
	"errors"
	"time"

	"varve/tiering"
)

// unfinished is how old a part is that no checkpoint refers to when it goes: the checkpoint that it
// belongs to may be being written.
const unfinished = time.Hour

// deleteBatch is how many objects one request deletes.
const deleteBatch = 500

// thin deletes superfluous checkpoints, and the parts that no other one refers to.
func thin(ctx context.Context, bucket tiering.Bucket) error {
	keys, err := list(ctx, bucket)
	if err != nil || len(keys) == 0 {
		return err
	}

	taken := make([]time.Time, len(keys))
	for i, key := range keys {
		if taken[i], err = takenAt(key); err != nil {
			return err
		}
	}

	var goes []string
	superfluousKeys := map[string]bool{}
	for _, i := range superfluous(taken) {
		goes = append(goes, keys[i])
		superfluousKeys[keys[i]] = true
	}

	// The indexes go before their parts. A broker that dies in between leaves no
	// checkpoint without its parts.
	if err := deleteAll(ctx, bucket, goes); err != nil {
		return err
	}

	used := map[string]bool{}
	for _, key := range keys {
		if superfluousKeys[key] {
			continue
		}

		c, err := read(ctx, bucket, key)
		if isBroken(err) && !errors.Is(err, errNewer) {
			continue // another broker has deleted it, or nobody can use its parts
		}
		if err != nil {
			return err
		}

		for _, t := range c.Tables {
			for _, part := range t.Parts {
				used[part.Key] = true
			}
		}
	}
	return deleteUnused(ctx, bucket, used)
}

// dropLater deletes the checkpoints that were taken later than c by their keys. c is the last one,
// so Postgres' clock was ahead then: a restore would take them for the newest, and thinning all
// others for old ones. If another broker has written one at the same time, it writes the next one
// soon.
func (c *Checkpoint) dropLater(ctx context.Context, bucket tiering.Bucket) error {
	keys, err := list(ctx, bucket)
	if err != nil {
		return err
	}

	var later []string
	for _, key := range keys {
		if at, err := takenAt(key); err == nil && at.After(c.TakenAt) {
			later = append(later, key)
		}
	}
	return deleteAll(ctx, bucket, later)
}

// deleteUnused deletes the parts that are not in used, and are older than unfinished. A younger
// part may belong to a checkpoint that a broker is still writing.
func deleteUnused(ctx context.Context, bucket tiering.Bucket, used map[string]bool) error {
	var parts []tiering.ObjectInfo
	err := bucket.List(ctx, partsPrefix, "", func(o tiering.ObjectInfo) bool {
		parts = append(parts, o)
		return true
	})
	if err != nil {
		return err
	}

	// deleteUnused measures the age of a part against the newest part, so only the store's clock
	// counts. The newest part was not written later than now, so no part seems older than it is.
	var newest time.Time
	for _, o := range parts {
		if o.Modified.After(newest) {
			newest = o.Modified
		}
	}

	var goes []string
	for _, o := range parts {
		if !used[o.Key] && newest.Sub(o.Modified) > unfinished {
			goes = append(goes, o.Key)
		}
	}
	return deleteAll(ctx, bucket, goes)
}

func deleteAll(ctx context.Context, bucket tiering.Bucket, keys []string) error {
	for len(keys) > 0 {
		n := min(len(keys), deleteBatch)
		if err := bucket.Delete(ctx, keys[:n]); err != nil {
			return err
		}
		keys = keys[n:]
	}
	return nil
}

// isBroken returns true if err says that a checkpoint is damaged, or that this program cannot read
// it (errNewer).
func isBroken(err error) bool {
	var broken *CheckpointError
	return errors.As(err, &broken)
}
