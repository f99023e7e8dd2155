package tables

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/table"
)

// Claims implements table.Store.
func (s *Store) Claims(ctx context.Context, t table.Table) (c table.Claims, err error) {
	err = s.conn().View(ctx, readOp, func(ctx context.Context, tx pgx.Tx) (err error) {
		if c.Ranges, err = readClaims(ctx, tx, t.ID); err == nil {
			c.Positions, err = readPositions(ctx, tx, t.ID)
		}
		return err
	})
	return c, err
}

func readClaims(ctx context.Context, q db.Querier, id uuid.UUID) ([]table.Range, error) {
	return db.CollectByPos[table.Range](ctx, q,
		`SELECT partition, start_offset, end_offset FROM iceberg_claim WHERE table_id = $1 ORDER BY 1, 2`, id)
}

func readPositions(ctx context.Context, q db.Querier, id uuid.UUID) (all []table.Position, err error) {
	err = q.QueryRow(ctx, `SELECT jsonb_agg(position ORDER BY partition) FROM iceberg_partition
		WHERE table_id = $1 AND position IS NOT NULL`, id).Scan(&all)
	return all, err
}

// arrays returns the partitions, starts and ends of ranges, as three arguments. They are null if there are none.
func arrays(ranges []table.Range) []any {
	var partitions []int32
	var starts, ends []int64
	for _, r := range ranges {
		partitions, starts, ends = append(partitions, r.Partition), append(starts, r.Start), append(ends, r.End)
	}
	return []any{partitions, starts, ends}
}

// replaceClaims writes the rows in which two normalized lists differ.
func (l *locked) replaceClaims(before, after []table.Range) {
	only := func(a, b []table.Range) []any {
		return arrays(slices.DeleteFunc(slices.Clone(a),
			func(r table.Range) bool { return slices.Contains(table.OfPartition(b, r.Partition), r) }))
	}
	// The subquery keeps this a lookup by key, whatever the statistics say.
	l.queue(`DELETE FROM iceberg_claim WHERE ctid = ANY (ARRAY(
		SELECT (SELECT ctid FROM iceberg_claim WHERE table_id = $1 AND partition = p AND start_offset = s)
		FROM unnest($2::int[], $3::bigint[]) AS r (p, s)))`, only(before, after)[:2]...)
	l.queue(`INSERT INTO iceberg_claim SELECT $1, * FROM unnest($2::int[], $3::bigint[], $4::bigint[])`,
		only(after, before)...)
}

// release gives up the claims on ranges.
func (l *locked) release(ctx context.Context, ranges []table.Range) error {
	if len(ranges) == 0 {
		return nil
	}
	claimed, err := readClaims(ctx, l, l.id)
	l.replaceClaims(claimed, table.Subtract(claimed, ranges))
	return err
}

func (l *locked) savePositions(positions []table.Position) {
	l.queue(`INSERT INTO iceberg_partition AS o (table_id, partition, position)
		SELECT $1, (p ->> 'partition')::int, p FROM jsonb_array_elements($2) AS p
		ON CONFLICT (table_id, partition) DO UPDATE SET position = excluded.position
			WHERE o.position IS DISTINCT FROM excluded.position`, positions)
}

// Stage implements table.Store.
func (s *Store) Stage(ctx context.Context, t table.Table, c table.Conversion) error {
	ranges := c.Empty
	if c.File != nil {
		if table.Count(c.File.Ranges) <= 0 {
			return errors.New("a data file without offsets cannot be staged")
		}
		ranges = table.Normalize(ranges, c.File.Ranges)
	}
	_, schemaSum := encodeSchema(t.Schema)

	return s.update(ctx, "stage converted records", t, func(l *locked) error {
		if c.File != nil {
			found, err := l.lockObjects(ctx, []string{c.File.Key})
			switch o, ok := found[c.File.Key]; {
			case err != nil || len(o.Ranges) > 0: // an earlier attempt has succeeded
				return err
			case !ok || o.State != table.Intent:
				return table.ErrLapsed
			case !slices.Contains(l.schemaSums, schemaSum):
				return table.ErrFenced
			}
			l.fill(*c.File)
		}
		if err := l.advance(ctx, t, c); err != nil {
			return err
		}

		claimed, err := readClaims(ctx, l, t.ID)
		if err != nil {
			return err
		}
		repeated := c.File == nil && len(table.Subtract(ranges, claimed)) == 0
		if !repeated && len(table.Intersect(ranges, claimed)) > 0 {
			return table.ErrOverlap
		}
		l.replaceClaims(claimed, table.Normalize(claimed, ranges))
		l.revise(``)
		if repeated {
			return nil
		}
		return l.extendFiles(ctx, t, table.Normalize(c.Empty))
	})
}

// maxExtendedBytes keeps extendFiles to the few files that wait for a merge. The ranges of larger ones never change,
// so only these are in groups. The index iceberg_object_added has the same number.
const maxExtendedBytes = 8 << 20

// extendFiles adds ranges without rows to the small files that end where they begin. Each would else split the ranges
// of merged files for good. A rewrite that is under way releases them, and they are converted again.
func (l *locked) extendFiles(ctx context.Context, t table.Table, empty []table.Range) error {
	if len(empty) == 0 {
		return nil
	}
	var before []table.Range
	for _, r := range empty {
		before = append(before, table.Range{Partition: r.Partition, Start: r.Start - 1, End: r.Start})
	}
	for o, err := range l.files(ctx, t, before, maxExtendedBytes) {
		if err != nil {
			return err
		}
		following := slices.DeleteFunc(slices.Clone(empty),
			func(r table.Range) bool { return !table.Contains(o.Ranges, r.Partition, r.Start-1) })
		l.writes.Queue(`UPDATE iceberg_object SET partitions = $1, starts = $2, ends = $3 WHERE key = $4`,
			append(arrays(table.Normalize(o.Ranges, following)), o.Key)...)
	}
	return nil
}

// advance checks and stores the positions of c. It does not lock the partitions, so a leader may get through while
// it is replaced. Its successor then finds a position that it has not checked.
func (l *locked) advance(ctx context.Context, t table.Table, c table.Conversion) error {
	if len(c.Positions) == 0 {
		return nil
	}
	var epochs map[int32]int32
	err := l.QueryRow(ctx, `SELECT jsonb_object_agg(partition, leader_epoch) FROM partition WHERE topic_id = $1`,
		t.Topic).Scan(&epochs)
	if err != nil {
		return err
	}
	positions, err := readPositions(ctx, l, t.ID)
	if err != nil {
		return err
	}

	stored, checked := byPartition(positions), byPartition(c.Checked)
	var next []table.Position
	for _, p := range c.Positions {
		if epoch, ok := epochs[p.Partition]; !ok || epoch != p.LeaderEpoch {
			return table.ErrLeaderEpoch
		}
		switch old, seen := stored[p.Partition], checked[p.Partition]; {
		case old == nil:
		case old.LeaderEpoch == p.LeaderEpoch:
			p.HistoryEnd = max(p.HistoryEnd, old.HistoryEnd)
			if p.HighWatermark <= old.HighWatermark {
				p.HighWatermark, p.Epochs = old.HighWatermark, old.Epochs
			}
		case seen == nil || seen.LeaderEpoch != old.LeaderEpoch || seen.HighWatermark != old.HighWatermark:
			return table.ErrLeaderEpoch
		}
		next = append(next, p)
	}
	l.savePositions(next)
	return nil
}

func byPartition(positions []table.Position) map[int32]*table.Position {
	m := make(map[int32]*table.Position, len(positions))
	for i, p := range positions {
		m[p.Partition] = &positions[i]
	}
	return m
}

// Trim implements table.Store.
func (s *Store) Trim(ctx context.Context, t table.Table) error {
	r := s.reader(ctx)
	removed, err := collect[table.Range](r, `SELECT partition, 0::bigint, log_start_offset FROM partition
		WHERE topic_id = $1 AND log_start_offset > 0`, t.Topic)
	if err == nil {
		err = s.shrinkIn(ctx, t, removed)
	}
	if err != nil {
		return err
	}
	// A lock is a write, which an idle table must not make.
	if below, err := r.trimmable(t); err != nil || len(below) == 0 {
		return err
	}
	return s.update(ctx, "trim a table", t, func(l *locked) error {
		below, err := readerOf(ctx, l).trimmable(t)
		if err != nil {
			return err
		}
		l.revise(``)
		return l.release(ctx, below)
	})
}

// trimmable returns the offsets from each partition's first claim to its log start or first file.
func (r reader) trimmable(t table.Table) ([]table.Range, error) {
	below, err := collect[table.Range](r, `SELECT c.partition, min(start_offset), least(log_start_offset,
			(SELECT min(start_offset) FROM iceberg_bound AS b WHERE table_id = $1 AND b.partition = c.partition))
		FROM iceberg_claim AS c JOIN partition USING (partition)
		WHERE table_id = $1 AND topic_id = $2 AND start_offset < log_start_offset
		GROUP BY c.partition, log_start_offset`, t.ID, t.Topic)
	if below = table.Normalize(below); err != nil || len(below) == 0 {
		return nil, err
	}
	keys, err := r.ungrouped(t.ID)
	if err != nil {
		return nil, err
	}
	for o, err := range r.among(keys, table.Filter{States: claiming, Overlaps: below}) {
		for i := range o.Ranges {
			o.Ranges[i].End = math.MaxInt64
		}
		if below = table.Subtract(below, o.Ranges); err != nil || len(below) == 0 {
			return nil, err
		}
	}
	return below, nil
}
