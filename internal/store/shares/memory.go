package shares

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/share/sharestate"
)

// A Change is what transactions have written.
type Change struct {
	rows      []row
	deletions []deletion
}

// Memory has the changes that this broker has committed lately, which a standby that takes over may lack
// (docs/internals/design/0007-forgetful-postgres.md). It is safe for concurrent use.
type Memory struct {
	mu struct {
		sync.Mutex
		rows      map[sharestate.Key]recentRow
		deletions map[deletion]time.Time
	}
}

type recentRow struct {
	row
	at time.Time
}

// NewMemory returns an empty Memory.
func NewMemory() *Memory {
	m := &Memory{}
	m.mu.rows = map[sharestate.Key]recentRow{}
	m.mu.deletions = map[deletion]time.Time{}
	return m
}

// Keep notes a change. Call it after the commit, and before any client is told.
func (m *Memory) Keep(c Change) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range c.rows {
		if !m.mu.rows[r.Key].newer(r) {
			m.mu.rows[r.Key] = recentRow{r, now}
		}
	}
	for _, d := range c.deletions {
		m.mu.deletions[d] = now
	}
}

// Forget drops what was noted before a moment.
func (m *Memory) Forget(before time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.mu.rows, func(_ sharestate.Key, r recentRow) bool { return r.at.Before(before) })
	maps.DeleteFunc(m.mu.deletions, func(_ deletion, at time.Time) bool { return at.Before(before) })
}

func (m *Memory) snapshot() Change {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := Change{deletions: slices.Collect(maps.Keys(m.mu.deletions))}
	for _, r := range m.mu.rows {
		c.rows = append(c.rows, r.row)
	}
	return c
}

// Replay writes what the database has forgotten, and reports whether there was any. The result does not
// depend on the order in which brokers replay. The caller holds the locks of all shards.
//
// late says that the cluster has gone on without this broker. Groups, and rows that leaders have claimed
// since, are then left as they are.
func (m *Memory) Replay(ctx context.Context, tx pgx.Tx, late bool) (changed bool, err error) {
	c := m.snapshot()
	if late {
		c.deletions = nil
	}
	if len(c.rows)+len(c.deletions) == 0 {
		return false, nil
	}
	if _, err := tx.Exec(ctx, `SELECT FROM share_partition AS s`+locked); err != nil {
		return false, err
	}

	for _, d := range c.deletions {
		forgotten, err := d.replay(ctx, tx)
		if err != nil {
			return false, err
		}
		changed = changed || forgotten
	}
	rows, err := forgottenRows(ctx, tx, c.rows, late)
	if err == nil {
		rows, err = replayGroups(ctx, tx, rows, late)
	}
	if err != nil {
		return false, err
	}
	return changed || len(rows) > 0, saveRows(ctx, tx, rows)
}

// replay repeats d if the database has forgotten it.
func (d deletion) replay(ctx context.Context, tx pgx.Tx) (forgotten bool, err error) {
	group := []byte(d.group)
	tag, err := tx.Exec(ctx, insertDeletion, group, d.topic, d.stateEpoch)
	if err != nil || tag.RowsAffected() == 0 {
		return false, err
	}

	var b pgx.Batch
	b.Queue(deleteRows(`group_id = $1 AND (topic_id = $2 OR $3) AND state_epoch < $4`),
		group, d.topic, d.topic == wholeGroup, d.stateEpoch)
	if d.topic == wholeGroup {
		b.Queue(`DELETE FROM grp WHERE group_id = $1 AND share <> ''
			AND NOT EXISTS (SELECT FROM share_partition WHERE group_id = $1)`, group)
	}
	return true, tx.SendBatch(ctx, &b).Close()
}

// forgottenRows filters rows in place for those that are newer than the database's, and were not deleted.
func forgottenRows(ctx context.Context, tx pgx.Tx, rows []row, late bool) ([]row, error) {
	var keys keyColumns
	for _, r := range rows {
		keys.add(r.Key)
	}
	stored, err := readRows(ctx, tx, hasKey, keys.args()...)
	if err != nil {
		return nil, err
	}
	var deletedBelow []int64
	err = tx.QueryRow(ctx, `SELECT ARRAY(SELECT (SELECT coalesce(max(state_epoch), 0) FROM share_deletion AS d
			WHERE d.group_id = k.group_id AND d.topic_id IN (k.topic_id, $3))
		FROM unnest($1::bytea[], $2::uuid[]) WITH ORDINALITY AS k (group_id, topic_id, i) ORDER BY i)`,
		keys.groups, keys.topics, wholeGroup).Scan(&deletedBelow)
	if err != nil {
		return nil, err
	}

	found, forgotten := byKey(stored), rows[:0]
	for i, r := range rows {
		old, exists := found[r.Key]
		superseded := exists && (!r.newer(old) || late && old.LeaderEpoch > r.LeaderEpoch)
		if !superseded && r.StateEpoch >= deletedBelow[i] {
			forgotten = append(forgotten, r)
		}
	}
	return forgotten, nil
}

// replayGroups inserts the groups of forgotten rows, and filters the rows in place for those of share groups.
func replayGroups(ctx context.Context, tx pgx.Tx, rows []row, late bool) ([]row, error) {
	isShareGroup := map[string]bool{}
	var b pgx.Batch
	for _, r := range rows {
		if _, seen := isShareGroup[r.Group]; seen {
			continue
		}
		isShareGroup[r.Group] = false
		group := []byte(r.Group)
		if !late { // a group of another type was deleted to free the id, and that is forgotten, too
			b.Queue(`DELETE FROM grp WHERE group_id = $1 AND share = ''`, group)
		}
		b.Queue(insertGroup+`NOTHING`, group, r.shard)
		b.Queue(`SELECT FROM grp WHERE group_id = $1 AND share <> ''`, group).Query(func(found pgx.Rows) error {
			isShareGroup[r.Group] = found.Next()
			return nil
		})
	}
	err := tx.SendBatch(ctx, &b).Close()
	return slices.DeleteFunc(rows, func(r row) bool { return !isShareGroup[r.Group] }), err
}
