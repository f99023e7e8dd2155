package tables

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"varve/internal/table"
)

// groupFiles is the most files in a group, and in a statement that unnests their ranges.
const groupFiles = 256

// A group is a row of iceberg_group.
type group struct {
	ID        uuid.UUID
	LastAdded int64
	LastKey   string
	Keys      []string
}

const selectGroups = `SELECT group_id, last_added, last_key, keys FROM iceberg_group `

// lastGroup returns the zero group if a table has none.
func (r reader) lastGroup(id uuid.UUID) (group, error) {
	found, err := collect[group](r, selectGroups+`WHERE table_id = $1 ORDER BY 2 DESC, 3 DESC LIMIT 1`, id)
	if len(found) == 0 {
		return group{}, err
	}
	return found[0], err
}

// groupsIn returns the groups whose bounds overlap ranges, oldest first.
func (r reader) groupsIn(id uuid.UUID, ranges []table.Range) ([]group, error) {
	// OFFSET keeps these lookups by index, whatever the statistics say.
	return collect[group](r, `SELECT g.* FROM (SELECT DISTINCT group_id
			FROM unnest($1::int[], $2::bigint[], $3::bigint[]) AS r (p, s, e), LATERAL (SELECT group_id
				FROM iceberg_bound WHERE table_id = $4 AND partition = p AND start_offset < e AND end_offset > s
				OFFSET 0) AS b) AS hit,
		LATERAL (`+selectGroups+`WHERE group_id = hit.group_id OFFSET 0) AS g
		ORDER BY 2, 3`, append(arrays(ranges), id)...)
}

// extend adds up to limit of the large live files that follow g to it, and returns their keys.
func (r reader) extend(id uuid.UUID, g *group, limit int) ([]string, error) {
	type file struct {
		Added int64
		Key   string
	}
	files, err := collect[file](r, `SELECT coalesce(added, 0), key FROM iceberg_object
		WHERE table_id = $1 AND state = 2 AND partitions IS NOT NULL AND bytes > $2
			AND (coalesce(added, 0), key) > ($3, $4) ORDER BY 1, 2 LIMIT $5`,
		id, maxExtendedBytes, g.LastAdded, g.LastKey, limit)
	for _, f := range files {
		g.LastAdded, g.LastKey, g.Keys = f.Added, f.Key, append(g.Keys, f.Key)
	}
	return g.Keys[len(g.Keys)-len(files):], err
}

// stagedAndSmall returns the keys of the staged files, and of the live ones of up to maxBytes, oldest first.
func (r reader) stagedAndSmall(id uuid.UUID, maxBytes int64) ([]string, error) {
	return r.keys(`SELECT key FROM (SELECT key, added FROM iceberg_object WHERE table_id = $1 AND state = 1
		UNION ALL SELECT key, added FROM iceberg_object
			WHERE table_id = $1 AND state = 2 AND partitions IS NOT NULL AND bytes <= $2 AND $2 > 0) AS o
		ORDER BY added, key`, id, maxBytes)
}

// ungrouped returns the keys of the staged and live files that no group has. Files move from staged to live and then
// into a group, so reads in that order miss none, but may find one twice.
func (r reader) ungrouped(id uuid.UUID) ([]string, error) {
	small, err := r.stagedAndSmall(id, maxExtendedBytes)
	if err != nil {
		return nil, err
	}
	rest, err := r.lastGroup(id)
	rest.Keys = nil
	for more := true; more && err == nil; {
		var page []string
		page, err = r.extend(id, &rest, groupFiles)
		more = len(page) == groupFiles
	}
	return append(rest.Keys, small...), err
}

// candidates returns the keys of the files that f may select. f has no other states than staged and live.
func (r reader) candidates(id uuid.UUID, f table.Filter) (keys []string, _ error) {
	if f.MaxBytes > 0 || len(f.Overlaps) == 0 {
		return r.stagedAndSmall(id, f.MaxBytes)
	}
	rest, err := r.ungrouped(id)
	if err != nil {
		return nil, err
	}
	groups, err := r.groupsIn(id, f.Overlaps)
	seen := map[string]bool{}
	for _, g := range append(groups, group{Keys: rest}) {
		for _, key := range g.Keys {
			if !seen[key] {
				seen[key], keys = true, append(keys, key)
			}
		}
	}
	return keys, err
}

// liveOf returns those of a group's keys that are still live.
func (r reader) liveOf(g group) ([]string, error) {
	return r.keys(`SELECT key FROM `+byKeys+` WHERE state = 2 ORDER BY n`, g.Keys)
}

// IndexFiles implements table.Store.
func (s *Store) IndexFiles(ctx context.Context, t table.Table) error {
	for r := s.reader(ctx); ; {
		// A lock is a write, which an idle table must not make.
		g, err := r.lastGroup(t.ID)
		if err != nil {
			return err
		}
		if next, err := r.extend(t.ID, &g, 1); err != nil || len(next) == 0 {
			return err
		}
		err = s.update(ctx, "index the files of a table", t, func(l *locked) error { return l.fillGroup(ctx) })
		if err != nil {
			return err
		}
	}
}

// fillGroup adds files to the last group, or to a new one if that is full.
func (l *locked) fillGroup(ctx context.Context) error {
	r := readerOf(ctx, l)
	g, err := r.lastGroup(l.id)
	if err == nil && len(g.Keys) == groupFiles { // merges may have made room
		err = l.shrink(ctx, &g)
	}
	if err != nil {
		return err
	}
	if len(g.Keys) == 0 || len(g.Keys) == groupFiles {
		g.ID, g.Keys = uuid.New(), nil
	}
	added, err := r.extend(l.id, &g, groupFiles-len(g.Keys))
	l.saveGroup(g, added)
	return err
}

// saveGroup stores g, and widens its bounds to those of the added files, unless there are none.
func (l *locked) saveGroup(g group, added []string) {
	if len(added) == 0 {
		return
	}
	l.queue(`INSERT INTO iceberg_group VALUES ($2, $1, $3, $4, $5)
		ON CONFLICT (group_id) DO UPDATE SET last_added = $3, last_key = $4, keys = $5`,
		g.ID, g.LastAdded, g.LastKey, g.Keys)
	l.writes.Queue(`INSERT INTO iceberg_bound AS b SELECT $2, $3, p, min(s), max(e)
		FROM (SELECT unnest(partitions), unnest(starts), unnest(ends) FROM `+byKeys+`) AS r (p, s, e) GROUP BY p
		ON CONFLICT (group_id, partition) DO UPDATE SET start_offset = least(b.start_offset, excluded.start_offset),
			end_offset = greatest(b.end_offset, excluded.end_offset)`, added, g.ID, l.id)
}

// shrink takes the files that are no longer live out of g, and out of its bounds.
func (l *locked) shrink(ctx context.Context, g *group) error {
	live, err := readerOf(ctx, l).liveOf(*g)
	if err == nil && len(live) < len(g.Keys) {
		l.writes.Queue(`DELETE FROM iceberg_bound WHERE group_id = $1`, g.ID)
		l.writes.Queue(`DELETE FROM iceberg_group WHERE group_id = $1`, g.ID)
		g.Keys = slices.Clip(live)
		l.saveGroup(*g, live)
	}
	return err
}

// shrinkIn shrinks the groups whose bounds overlap ranges.
func (s *Store) shrinkIn(ctx context.Context, t table.Table, ranges []table.Range) error {
	r := s.reader(ctx)
	groups, err := r.groupsIn(t.ID, ranges)
	for _, g := range groups {
		live, err := r.liveOf(g)
		if err == nil && len(live) < len(g.Keys) {
			err = s.update(ctx, "index the files of a table", t, func(l *locked) error {
				current, err := collect[group](readerOf(ctx, l), selectGroups+`WHERE group_id = $1`, g.ID)
				if len(current) == 0 {
					return err
				}
				return l.shrink(ctx, &current[0])
			})
		}
		if err != nil {
			return err
		}
	}
	return err
}
