package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"varve/internal/table"
)

// Intend implements table.Store.
func (s *Store) Intend(ctx context.Context, t table.Table, ttl time.Duration, keys ...string) error {
	for _, key := range keys {
		if !strings.HasPrefix(key, t.Prefix()) {
			return fmt.Errorf("object %q is not below %s", key, t.Prefix())
		}
	}
	return s.update(ctx, "record an upload for a table", t, func(l *locked) error {
		l.queue(`INSERT INTO iceberg_object (table_id, topic_id, key, state, created_at, delete_at)
			SELECT $1, $2, unnest($3::text[]), 0, now(), clock_timestamp() + $4
			ON CONFLICT DO NOTHING`, t.Topic, keys, ttl)
		return nil
	})
}

// Commit implements table.Store.
func (s *Store) Commit(ctx context.Context, t table.Table, e table.Edit) error {
	var added []string
	for _, f := range e.Add {
		added = append(added, f.Key)
	}
	if !slices.Contains(added, e.MetadataKey) {
		return errors.New("a commit must add its metadata file")
	}

	return s.update(ctx, "commit to a table", t, func(l *locked) error {
		found, err := l.lockObjects(ctx, slices.Concat(added, e.Remove))
		if err != nil || l.metadataKey == e.MetadataKey || found[e.MetadataKey].Sequence > 0 {
			return err // nil: an earlier attempt has succeeded
		}
		if l.metadataKey != t.MetadataKey || l.stale && !e.Full || l.sequence != t.Sequence {
			return table.ErrConflict
		}
		if err := l.checkEmpty(ctx, t, e.Filled); err != nil {
			return err
		}
		if err := l.replaceFiles(ctx, e, found); err != nil {
			return err
		}

		const retire = `UPDATE iceberg_object SET state = 3, changed_at = clock_timestamp(), retired = $2 WHERE `
		l.writes.Queue(retire+`key = ANY ($1)`, e.Remove, e.Sequence)
		if e.Full || e.Unpin || l.pinnedKey == "" {
			l.pinnedKey, l.pinnedSequence = "", -1
		} else if l.pinnedKey == l.metadataKey {
			l.writes.Queue(retire+`key = $1`, l.pinnedKey, e.Sequence)
		}
		l.writes.Queue(`UPDATE iceberg_object SET state = 4, changed_at = clock_timestamp(),
			delete_at = clock_timestamp() + $2 WHERE key = $1 AND state = 2`, l.metadataKey, e.Grace)
		if e.Full {
			l.queue(retire+`table_id = $1 AND state = 2 AND partitions IS NULL`, e.Sequence)
		}
		l.writes.Queue(`UPDATE iceberg_object SET state = 2, changed_at = clock_timestamp(), added = $2
			WHERE key = ANY ($1)`, added, e.Sequence)
		// An object is in the snapshots [added, retired). width_bucket counts the kept ones up to a number.
		l.doom(e.Grace, `state = 3 AND coalesce(added, 0) > $4
			AND width_bucket(coalesce(added, 0) - 1, $3::bigint[]) = width_bucket(retired - 1, $3::bigint[])`,
			append([]int64{}, e.Kept...), l.pinnedSequence)
		l.revise(`, metadata_key = $2, sequence = greatest(sequence, $3), committed_at = clock_timestamp(),
			stale = false, pinned_key = $4, oldest_snapshot = $5, snapshot_gap = $6`,
			e.MetadataKey, e.Sequence, l.pinnedKey, zeronull.Timestamptz(e.Snapshots.Oldest), e.Snapshots.MaxGap)
		return nil
	})
}

// checkEmpty returns table.ErrConflict unless ranges are claimed, and no file has any of them.
func (l *locked) checkEmpty(ctx context.Context, t table.Table, ranges []table.Range) error {
	if len(ranges) == 0 {
		return nil
	}
	for _, err := range l.files(ctx, t, ranges, 0) {
		return cmp.Or(err, table.ErrConflict)
	}
	claimed, err := readClaims(ctx, l, l.id)
	if err == nil && len(table.Subtract(ranges, claimed)) > 0 {
		return table.ErrConflict
	}
	return err
}

// replaceFiles checks the states of the objects of e, and that no offset ends up in two files. It stages the
// intents, and releases the ranges that are left without a file.
func (l *locked) replaceFiles(ctx context.Context, e table.Edit, found map[string]table.Object) error {
	var removed, rewritten []table.Range
	for _, key := range e.Remove {
		o := found[key]
		if o.State != table.Staged && o.State != table.Live {
			return table.ErrConflict
		}
		removed = append(removed, o.Ranges...)
		o.State = table.Retired
		found[key] = o
	}

	for _, f := range e.Add {
		switch o, ok := found[f.Key]; {
		case !ok || o.State == table.Doomed && len(o.Ranges) == 0:
			return table.ErrLapsed
		case o.State == table.Intent:
			rewritten = append(rewritten, f.Ranges...)
			l.fill(f)
		case o.State != table.Staged:
			return table.ErrConflict
		}
	}
	if table.Count(table.Intersect(rewritten, slices.Concat(removed, e.Filled))) != table.Count(rewritten) {
		return table.ErrOverlap
	}
	return l.release(ctx, table.Subtract(removed, slices.Concat(rewritten, e.Empty)))
}

// Discard implements table.Store.
func (s *Store) Discard(ctx context.Context, t table.Table, d table.Discard) error {
	return s.updateLong(ctx, "discard files of a table", t, func(l *locked) error { return l.discard(ctx, t, d) })
}

func (l *locked) discard(ctx context.Context, t table.Table, d table.Discard) error {
	state := table.Doomed
	if d.SetAside {
		state = table.SetAside
	}
	found, err := l.lockObjects(ctx, d.Keys)
	if err == nil && len(d.Ranges) > 0 {
		err = l.cutBack(ctx, t, table.Normalize(d.Ranges), found)
	}
	if err != nil {
		return err
	}

	released := slices.Clone(d.Ranges)
	for _, o := range found {
		if o.State == table.Staged || o.State == table.Live { // the ranges of the others have passed on
			released = append(released, o.Ranges...)
		}
		l.stale = l.stale || o.State == table.Live || o.State == table.Retired
	}
	l.writes.Queue(`UPDATE iceberg_object SET state = $2, changed_at = clock_timestamp(),
			delete_at = clock_timestamp() + $3
		WHERE key = ANY ($1) AND state IN (1, 2, 3)`, slices.Collect(maps.Keys(found)), state, d.Grace)
	if l.latest {
		l.discardSetAside(found)
	}
	if l.latest && len(released) > 0 {
		return l.restart(ctx, t, d, found)
	}
	l.revise(`, fence = gen_random_uuid(), stale = $2`, l.stale)
	return l.release(ctx, released)
}

// cutBack adds the files with offsets in ranges to found, and lowers the positions that end in ranges.
func (l *locked) cutBack(ctx context.Context, t table.Table, ranges []table.Range,
	found map[string]table.Object) error {
	for o, err := range l.files(ctx, t, ranges, 0) {
		if err != nil {
			return err
		}
		found[o.Key] = o
	}

	positions, err := readPositions(ctx, l, t.ID)
	stored := byPartition(positions)
	for _, r := range ranges {
		if p := stored[r.Partition]; p != nil && p.HighWatermark <= r.End {
			p.HighWatermark, p.HistoryEnd = min(p.HighWatermark, r.Start), min(p.HistoryEnd, r.Start)
		}
	}
	l.savePositions(positions)
	return err
}
