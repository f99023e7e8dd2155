package shares

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/share/sharestate"
	"varve/internal/store/db"
	"varve/internal/store/schema"
)

// A row has all that it takes to insert a row of share_partition again, with its group.
type row struct {
	sharestate.State
	shard             int32
	createdAt         time.Time
	epochs            []sharestate.EpochEntry
	initialPartitions *int32 // nil: an earlier release has inserted the row

	currentEpoch int32 // the partition's leader epoch when the row was read; -1: the topic is deleted
	damage       error // why the ranges could not be decoded; it must not fail the other rows of a batch
}

// newer reports whether r is a later state of the row than other.
func (r row) newer(other row) bool {
	return cmp.Or(cmp.Compare(r.StateEpoch, other.StateEpoch), cmp.Compare(r.LeaderEpoch, other.LeaderEpoch),
		cmp.Compare(r.Sequence, other.Sequence)) > 0
}

// Parts of statements about rows s of share_partition.
const (
	inKeyOrder = ` ORDER BY s.group_id, s.topic_id, s.partition`
	locked     = inKeyOrder + ` FOR NO KEY UPDATE OF s`
	hasKey     = `(s.group_id, s.topic_id, s.partition) IN (SELECT * FROM unnest($1::bytea[], $2::uuid[], $3::int[]))`
	isVisible  = `EXISTS (SELECT FROM topic AS t WHERE t.topic_id = s.topic_id AND NOT ` + schema.IsHidden + `)`
)

// keyColumns are the arguments of hasKey.
type keyColumns struct {
	groups     [][]byte
	topics     [][16]byte // not uuid.UUID: pgx would make a string of each
	partitions []int32
}

func (c *keyColumns) add(key sharestate.Key) {
	c.groups = append(c.groups, []byte(key.Group))
	c.topics = append(c.topics, key.TopicID)
	c.partitions = append(c.partitions, key.Partition)
}

func (c *keyColumns) args(more ...any) []any {
	return append([]any{c.groups, c.topics, c.partitions}, more...)
}

// rowColumns are those that scanRow reads.
const rowColumns = `s.group_id, s.topic_id, s.partition, s.leader_epoch, s.state_epoch, s.sequence, s.created_at,
	s.log_epochs, s.log_offsets, s.start_offset, s.ranges, s.initial_partitions, s.lost::text,
	(SELECT shard FROM grp WHERE grp.group_id = s.group_id)`

// scanRow reads rowColumns, and what follows them into more.
func scanRow(from pgx.CollectableRow, more ...any) (r row, err error) {
	var group, ranges, lost []byte
	var epochs []int32
	var offsets []int64
	err = from.Scan(append([]any{&group, &r.TopicID, &r.Partition, &r.LeaderEpoch, &r.StateEpoch, &r.Sequence,
		&r.createdAt, &epochs, &offsets, &r.StartOffset, &ranges, &r.initialPartitions, &lost, &r.shard}, more...)...)
	if err != nil {
		return r, err
	}

	r.Group = string(group)
	for i := range min(len(epochs), len(offsets)) {
		r.epochs = append(r.epochs, sharestate.EpochEntry{Epoch: epochs[i], StartOffset: offsets[i]})
	}

	progress, err := sharestate.Decode(r.StartOffset, ranges)
	if err == nil && lost != nil {
		err = json.Unmarshal(lost, &progress.Lost)
	}
	if err == nil {
		r.Progress = progress
	} else {
		r.damage = fmt.Errorf("the state of share group %q in %s is damaged (%w): reset its offset to %d",
			r.Group, r.TopicPartition, err, r.StartOffset)
	}
	return r, nil
}

// encodeLost returns the column lost, as text.
func encodeLost(l sharestate.Losses) *string {
	if l.Total() == 0 {
		return nil
	}
	data, _ := json.Marshal(l) // numbers and a time
	return new(string(data))
}

// resetAt is sharestate.State.ResetAt, or null. That is the row's creation if it is older than the last failover or
// restore, or the group has begun elsewhere in the topic. While a restore is pending, any row may replace a lost one.
const resetAt = `CASE WHEN s.start_offset < 0 THEN least(
	(SELECT restored_to FROM cluster WHERE restored_at IS NOT NULL),
	CASE WHEN s.state_epoch < (SELECT settled_version FROM history) OR EXISTS (SELECT FROM share_partition AS o
		WHERE o.group_id = s.group_id AND o.topic_id = s.topic_id AND o.start_offset >= 0 AND o.sequence > 0)
	THEN s.created_at END) END`

// readRows returns the rows s for which a condition holds. An order and a lock may follow it.
func readRows(ctx context.Context, q db.Querier, condition string, args ...any) ([]row, error) {
	rows, err := q.Query(ctx, `SELECT `+rowColumns+`, coalesce((SELECT p.leader_epoch FROM partition AS p
			WHERE p.topic_id = s.topic_id AND p.partition = s.partition AND `+isVisible+`), -1),
			`+resetAt+`
		FROM share_partition AS s WHERE `+condition, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(from pgx.CollectableRow) (row, error) {
		var currentEpoch int32
		var at *time.Time
		r, err := scanRow(from, &currentEpoch, &at)
		r.currentEpoch = currentEpoch
		if at != nil {
			r.ResetAt = *at
		}
		return r, err
	})
}

func byKey(rows []row) map[sharestate.Key]row {
	found := make(map[sharestate.Key]row, len(rows))
	for _, r := range rows {
		found[r.Key] = r
	}
	return found
}

// saveRows inserts rows, or replaces them. Those that exist must be locked.
func saveRows(ctx context.Context, tx pgx.Tx, rows []row) error {
	if len(rows) == 0 {
		return nil
	}
	var b pgx.Batch
	for _, r := range rows {
		var epochs []int32
		var offsets []int64
		for _, e := range r.epochs {
			epochs, offsets = append(epochs, e.Epoch), append(offsets, e.StartOffset)
		}
		b.Queue(`INSERT INTO share_partition (group_id, topic_id, partition, leader_epoch, state_epoch, sequence,
				created_at, log_epochs, log_offsets, start_offset, ranges, archiving, initial_partitions, lost)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14::text::jsonb)
			ON CONFLICT (group_id, topic_id, partition) DO UPDATE SET leader_epoch = $4, state_epoch = $5,
				sequence = $6, created_at = $7, log_epochs = $8, log_offsets = $9, start_offset = $10, ranges = $11,
				archiving = $12, initial_partitions = $13, lost = excluded.lost`,
			[]byte(r.Group), r.TopicID, r.Partition, r.LeaderEpoch, r.StateEpoch, r.Sequence, r.createdAt, epochs,
			offsets, r.StartOffset, r.EncodeRanges(), r.Count(sharestate.Archiving) > 0, r.initialPartitions,
			encodeLost(r.Lost))
	}
	return tx.SendBatch(ctx, &b).Close()
}

// deleteRows returns the statement that deletes the rows s for which a condition holds.
func deleteRows(condition string) string {
	return `DELETE FROM share_partition WHERE (group_id, topic_id, partition) IN (
		SELECT group_id, topic_id, partition FROM share_partition AS s WHERE ` + condition + inKeyOrder + ` FOR UPDATE)`
}
