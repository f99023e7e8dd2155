package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"varve/metadata"
	"varve/tiering"
)

// unfinished is how old a part is that no checkpoint refers to when it goes: the checkpoint that it
// belongs to may be being written.
const unfinished = time.Hour

// deleteBatch is how many objects one request deletes.
const deleteBatch = 500

// thinPatience is for how long a controller copies offsets into journals at a stretch. It writes no
// checkpoint meanwhile.
const thinPatience = 20 * time.Second

// thin deletes superfluous checkpoints. It first copies the offsets of those of the last week into
// journals. behind is true if its time was over before it had done all of them. What pending holds
// stays.
func (w *Writer) thin(ctx context.Context, pending *metadata.PendingRestore) (behind bool, err error) {
	keys, err := list(ctx, w.cfg.Bucket)
	if err != nil || len(keys) == 0 {
		return false, err
	}

	taken := make([]time.Time, len(keys))
	for i, key := range keys {
		if taken[i], err = takenAt(key); err != nil {
			return false, err
		}
	}

	var old, recent []string // the oldest first
	isOld := func(at time.Time) bool { return taken[0].Sub(at) > lastWeek }
	for _, i := range slices.Backward(superfluous(taken)) {
		switch {
		case pending.Holds(taken[i]):
		case isOld(taken[i]):
			old = append(old, keys[i])
		default:
			recent = append(recent, keys[i])
		}
	}

	// A restore may have taken the bucket over since the last checkpoint was written.
	if err := w.cfg.ProveOwnership(ctx); err != nil {
		return false, err
	}
	if err := deleteAll(ctx, w.cfg.Bucket, old); err != nil {
		return false, err
	}
	if err := deleteJournals(ctx, w.cfg.Bucket, pending, isOld); err != nil {
		return false, err
	}

	deadline := time.Now().Add(w.patience)
	for len(recent) > 0 {
		n, err := w.replaceByJournal(ctx, recent, deadline)
		if err != nil {
			return false, err
		}
		recent = recent[n:]
		if !time.Now().Before(deadline) {
			break
		}
	}
	return len(recent) > 0, nil
}

// replaceByJournal writes one journal for the first n of the checkpoints at keys, and deletes their
// indexes. It takes one at least, and no more once the journal is full or the deadline has come.
func (w *Writer) replaceByJournal(ctx context.Context, keys []string, deadline time.Time) (n int, err error) {
	j := &journal{Format: journalVersion}
	before := &Checkpoint{}
	for ; n == 0 || n < len(keys) && j.bytes < journalBytes && time.Now().Before(deadline); n++ {
		offsets := j.last
		c, err := read(ctx, w.cfg.Bucket, keys[n])
		if err == nil && !c.hasOffsetsOf(before) {
			offsets, err = c.offsetsOf(ctx, w.cfg.Bucket, func(string) bool { return true })
		}
		if isDamaged(err) {
			continue // another broker has deleted it, or nobody can read its offsets
		}
		if err != nil {
			return 0, err
		}

		j.add(c.TakenAt, offsets)
		before = c
	}

	// The reading takes its time, in which a restore may have taken the bucket over.
	if err := w.cfg.ProveOwnership(ctx); err != nil {
		return 0, err
	}
	if len(j.Moments) > 0 {
		size, err := j.write(ctx, w.cfg.Bucket)
		if err != nil {
			return 0, err
		}
		w.metrics.bytes.Add(float64(size))
	}
	return n, deleteAll(ctx, w.cfg.Bucket, keys[:n])
}

// sweepParts deletes the parts that no checkpoint refers to. The indexes go before their parts, so
// a broker that dies in between leaves no checkpoint without its parts. The parts of last stay even
// if the store does not list it.
func sweepParts(ctx context.Context, bucket tiering.Bucket, last *Checkpoint) error {
	keys, err := list(ctx, bucket)
	if err != nil || len(keys) == 0 {
		return err
	}

	used := map[string]bool{}
	use := func(c *Checkpoint) {
		for _, t := range c.Tables {
			for _, part := range t.Parts {
				used[part.Key] = true
			}
		}
	}

	use(last)
	for _, key := range keys {
		c, err := read(ctx, bucket, key)
		if isDamaged(err) {
			continue // another broker has deleted it, or nobody can use its parts
		}
		if err != nil {
			return err
		}
		use(c)
	}
	return deleteUnused(ctx, bucket, used, last.PendingRestore)
}

// dropLater deletes the checkpoints that were taken later than c by their keys. c is the last one,
// so Postgres' clock was ahead then: a restore would take them for the newest, and thinning all
// others for old ones. If another broker has written one at the same time, it writes the next one
// soon. Journals with such times go, too.
func (c *Checkpoint) dropLater(ctx context.Context, bucket tiering.Bucket) error {
	keys, err := list(ctx, bucket)
	if err != nil {
		return err
	}

	var later []string
	for _, key := range keys {
		if at, err := takenAt(key); err == nil && at.After(c.TakenAt) && !c.PendingRestore.Holds(at) {
			later = append(later, key)
		}
	}

	// The journals go first: only a later checkpoint tells the next controller to look for them.
	if err := deleteJournals(ctx, bucket, c.PendingRestore, c.TakenAt.Before); err != nil {
		return err
	}
	return deleteAll(ctx, bucket, later)
}

// deleteUnused deletes the parts that are not in used, and are older than unfinished. A younger
// part may belong to a checkpoint that a broker is still writing.
//
// The parts that pending holds stay, too: their index may only be away for a while.
func deleteUnused(ctx context.Context, bucket tiering.Bucket, used map[string]bool,
	pending *metadata.PendingRestore) error {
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
		// The store's clock may be somewhat ahead of Postgres's.
		if !used[o.Key] && newest.Sub(o.Modified) > unfinished && !pending.Holds(o.Modified.Add(-unfinished)) {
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

// isDamaged returns true if err says that no version of this program can use a checkpoint.
func isDamaged(err error) bool { return isBroken(err) && !errors.Is(err, errNewer) }
