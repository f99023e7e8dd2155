package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"varve/internal/inventory"
	"varve/internal/inventory/gc"
	"varve/tiering"
)

// unfinished is how old a part is that no checkpoint refers to when it goes: the checkpoint that it
// belongs to may be being written.
const unfinished = time.Hour

// thinPatience is for how long a controller copies offsets into journals at a stretch. It writes no
// checkpoint meanwhile.
const thinPatience = 20 * time.Second

// thin deletes superfluous checkpoints. It first copies the offsets of those of the last week into
// journals. behind is true if its time was over before it had done all of them.
func (w *Writer) thin(ctx context.Context) (behind bool, err error) {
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

	var old, recent []gc.Garbage // the oldest first
	isOld := func(at time.Time) bool { return taken[0].Sub(at) > lastWeek }
	for _, i := range slices.Backward(superfluous(taken)) {
		switch g := garbage(keys[i], taken[i]); {
		case !w.gc.IsDue(inventory.Backups, g): // it needs no journal yet
		case isOld(taken[i]):
			old = append(old, g)
		default:
			recent = append(recent, g)
		}
	}

	if err := w.gc.Collect(ctx, inventory.Backups, old); err != nil {
		return false, err
	}
	if err := w.deleteJournals(ctx, isOld); err != nil {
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

// replaceByJournal writes one journal for the first n of some checkpoints, and deletes their
// indexes. It takes one at least, and no more once the journal is full or the deadline has come.
func (w *Writer) replaceByJournal(ctx context.Context, some []gc.Garbage, deadline time.Time) (n int, err error) {
	j := &journal{Format: journalVersion}
	before := &Checkpoint{}
	for ; n == 0 || n < len(some) && j.bytes < journalBytes && time.Now().Before(deadline); n++ {
		offsets := j.last
		c, err := read(ctx, w.cfg.Bucket, some[n].Keys[0])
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
	return n, w.gc.Collect(ctx, inventory.Backups, some[:n])
}

// sweepParts deletes the parts that no checkpoint refers to. The indexes go before their parts, so
// a broker that dies in between leaves no checkpoint without its parts. The parts of w.last stay even
// if the store does not list it.
func (w *Writer) sweepParts(ctx context.Context) error {
	keys, err := list(ctx, w.cfg.Bucket)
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

	use(w.last)
	for _, key := range keys {
		c, err := read(ctx, w.cfg.Bucket, key)
		if isDamaged(err) {
			continue // another broker has deleted it, or nobody can use its parts
		}
		if err != nil {
			return err
		}
		use(c)
	}
	return w.deleteUnused(ctx, used)
}

// dropLater deletes the checkpoints that were taken later than w.last by their keys. That is the last one,
// so Postgres' clock was ahead then: a restore would take them for the newest, and thinning all
// others for old ones. If another broker has written one at the same time, it writes the next one
// soon. Journals with such times go, too.
func (w *Writer) dropLater(ctx context.Context) error {
	keys, err := list(ctx, w.cfg.Bucket)
	if err != nil {
		return err
	}

	var later []gc.Garbage
	for _, key := range keys {
		if at, err := takenAt(key); err == nil && at.After(w.last.TakenAt) {
			later = append(later, garbage(key, at))
		}
	}

	// The journals go first: only a later checkpoint tells the next controller to look for them.
	if err := w.deleteJournals(ctx, w.last.TakenAt.Before); err != nil {
		return err
	}
	return w.gc.Collect(ctx, inventory.Backups, later)
}

// deleteUnused deletes the parts that are not in used, and are older than unfinished. A younger
// part may belong to a checkpoint that a broker is still writing.
//
// The parts that a pending restore holds stay, too: their index may only be away for a while.
func (w *Writer) deleteUnused(ctx context.Context, used map[string]bool) error {
	var parts []tiering.ObjectInfo
	err := w.cfg.Bucket.List(ctx, partsPrefix, "", func(o tiering.ObjectInfo) bool {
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

	var goes []gc.Garbage
	for _, o := range parts {
		// The store's clock may be somewhat ahead of Postgres's.
		if !used[o.Key] && newest.Sub(o.Modified) > unfinished {
			goes = append(goes, garbage(o.Key, o.Modified.Add(-unfinished)))
		}
	}
	return w.gc.Collect(ctx, inventory.Backups, goes)
}

func garbage(key string, written time.Time) gc.Garbage {
	return gc.Garbage{Keys: []string{key}, Written: written}
}

// isBroken returns true if err says that a checkpoint is damaged, or that this program cannot read
// it (errNewer).
func isBroken(err error) bool {
	var broken *CheckpointError
	return errors.As(err, &broken)
}

// isDamaged returns true if err says that no version of this program can use a checkpoint.
func isDamaged(err error) bool { return isBroken(err) && !errors.Is(err, errNewer) }
