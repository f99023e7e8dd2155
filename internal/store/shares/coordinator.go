package shares

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/share/sharestate"
	"varve/internal/store/db"
	"varve/internal/store/schema"
	"varve/metadata"
)

// The functions here run in a transaction that is fenced by the group's shard. Resets and deletions raise
// meta_version, which tells leaders and is the new state epoch. Nothing may be locked after them.

// errDeadLetters is a kerr.Error, since the coordinator passes on no other text.
var errDeadLetters = &kerr.Error{Message: kerr.PolicyViolation.Message, Code: kerr.PolicyViolation.Code,
	Description: sharestate.ErrDeadLetters.Error()}

// skipsDeadLetters reports whether a record that awaits its dead letter might not be delivered again from start on.
func (r row) skipsDeadLetters(start int64) bool {
	if start != sharestate.Uninitialized {
		r.Progress = r.Truncate(start)
	}
	return r.Count(sharestate.Archiving) > 0
}

// insertGroup makes the empty share group $1 in shard $2.
const insertGroup = `INSERT INTO grp (group_id, shard, protocol_type, share) VALUES ($1, $2, 'share', '{}')
	ON CONFLICT (group_id) DO `

// Create inserts the rows that a group lacks, and leaves out partitions that do not exist. They are uninitialized,
// except in partitions that were added after the group's first row in the topic: those begin at their first record.
// A deleted topic gets rows while it can be restored: the group may never notice that it was gone.
func Create(ctx context.Context, tx pgx.Tx, shard int32, group string, tps []metadata.TopicPartition) (Change, error) {
	keys, err := insertMissing(ctx, tx, shard, group, tps)
	if err != nil {
		return Change{}, err
	}
	rows, err := readRows(ctx, tx, hasKey+` AND s.sequence = 0`, keys.args()...)
	return Change{rows: rows}, err
}

func insertMissing(ctx context.Context, tx pgx.Tx, shard int32, group string,
	tps []metadata.TopicPartition) (keys keyColumns, err error) {
	for _, tp := range tps {
		keys.add(sharestate.Key{Group: group, TopicPartition: tp})
	}

	// With the group locked first, the version is no lower than that of its last deletion.
	var b pgx.Batch
	b.Queue(schema.AskHistory)
	b.Queue(insertGroup+`UPDATE SET share = excluded.share WHERE false`, []byte(group), shard)
	b.Queue(`WITH initial AS MATERIALIZED (SELECT topic_id, coalesce(
				(SELECT coalesce(min(initial_partitions), max(partition) + 1) FROM share_partition AS o
					WHERE o.group_id = t.group_id AND o.topic_id = t.topic_id),
				(SELECT max(partition) + 1 FROM partition AS p WHERE p.topic_id = t.topic_id)) AS n
			FROM (SELECT DISTINCT * FROM unnest($1::bytea[], $2::uuid[]) AS u (group_id, topic_id)) AS t)
		INSERT INTO share_partition (group_id, topic_id, partition, leader_epoch, state_epoch, sequence,
			created_at, start_offset, ranges, archiving, initial_partitions)
		SELECT group_id, topic_id, partition, coalesce(p.leader_epoch, 0), (SELECT v FROM meta_version), 0,
			clock_timestamp(), CASE WHEN partition >= initial.n THEN 0 ELSE -1 END, '', false, initial.n
		FROM unnest($1::bytea[], $2::uuid[], $3::int[]) AS s (group_id, topic_id, partition)
		JOIN initial USING (topic_id)
		LEFT JOIN partition AS p USING (topic_id, partition) LEFT JOIN kept_topic AS k USING (topic_id)
		WHERE p.leader_epoch IS NOT NULL OR partition < jsonb_array_length(k.partitions)`+
		inKeyOrder+` ON CONFLICT DO NOTHING`, keys.args()...)
	return keys, tx.SendBatch(ctx, &b).Close()
}

// Reset is Create, but all rows begin a new state epoch at these start offsets.
func Reset(ctx context.Context, tx pgx.Tx, shard int32, group string,
	offsets map[metadata.TopicPartition]int64) (Change, error) {
	keys, err := insertMissing(ctx, tx, shard, group, slices.Collect(maps.Keys(offsets)))
	if err != nil {
		return Change{}, err
	}
	rows, err := readRows(ctx, tx, hasKey+` AND `+isVisible+locked, keys.args()...)
	if err != nil || len(rows) == 0 {
		return Change{}, err
	}
	var now time.Time
	if err := tx.QueryRow(ctx, `SELECT clock_timestamp()`).Scan(&now); err != nil {
		return Change{}, err
	}
	version, err := db.NextVersion(ctx, tx)
	if err != nil {
		return Change{}, err
	}

	for i, r := range rows {
		state := sharestate.State{Key: r.Key, StateEpoch: version, LeaderEpoch: r.currentEpoch}
		state.StartOffset = offsets[r.TopicPartition]
		if err := state.Validate(); err != nil {
			return Change{}, kafkaerr.New(kerr.InvalidRequest, "%v", err)
		}
		if r.skipsDeadLetters(state.StartOffset) {
			return Change{}, errDeadLetters
		}
		rows[i] = row{State: state, shard: shard, createdAt: now, initialPartitions: r.initialPartitions}
	}
	return Change{rows: rows}, saveRows(ctx, tx, rows)
}

// queueDelete deletes the rows for which a condition holds. The batch fails with errDeadLetters if any awaits one,
// except in deleted topics, where nobody could write them or give them up.
func queueDelete(b *pgx.Batch, condition string, args ...any) {
	b.Queue(`WITH s AS (`+deleteRows(condition)+` RETURNING topic_id, archiving)
		SELECT FROM s WHERE archiving AND `+isVisible, args...).Query(func(waiting pgx.Rows) error {
		if waiting.Next() {
			return errDeadLetters
		}
		return nil
	})
}

// Delete deletes the rows of a group in topics.
func Delete(ctx context.Context, tx pgx.Tx, group string, topics []metadata.TopicID) (Change, error) {
	var b pgx.Batch
	b.Queue(`SELECT FROM grp WHERE group_id = $1 FOR NO KEY UPDATE`, []byte(group))
	queueDelete(&b, `group_id = $1 AND topic_id = ANY ($2)`, []byte(group), topics)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return Change{}, err
	}

	var deletions []deletion
	for _, topic := range topics {
		if topic != wholeGroup {
			deletions = append(deletions, deletion{group: group, topic: topic})
		}
	}
	return recordDeletions(ctx, tx, deletions)
}

// DeleteGroups deletes groups of a shard, of any type, with all that refers to them.
func DeleteGroups(ctx context.Context, tx pgx.Tx, shard int32, ids [][]byte) (Change, error) {
	const selected = `FROM grp WHERE shard = $1 AND group_id = ANY ($2)`
	var deletions []deletion
	var b pgx.Batch
	b.Queue(`SELECT `+selected+` ORDER BY group_id FOR UPDATE`, shard, ids)
	queueDelete(&b, `group_id IN (SELECT group_id `+selected+`)`, shard, ids) // the cascade keeps no order
	b.Queue(`WITH gone AS (DELETE `+selected+` RETURNING group_id, share) SELECT group_id FROM gone WHERE share <> ''`,
		shard, ids).Query(func(rows pgx.Rows) error {
		groups, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
		for _, group := range groups {
			deletions = append(deletions, deletion{group: string(group), topic: wholeGroup})
		}
		return err
	})
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return Change{}, err
	}
	return recordDeletions(ctx, tx, deletions)
}

// A deletion is a row of share_deletion. It covers the rows with lower state epochs.
type deletion struct {
	group      string
	topic      metadata.TopicID // or wholeGroup
	stateEpoch int64
}

var wholeGroup = uuid.Nil

const insertDeletion = `INSERT INTO share_deletion (group_id, topic_id, state_epoch) VALUES ($1, $2, $3)
	ON CONFLICT DO NOTHING`

// recordDeletions gives deletions their state epoch, and stores them.
func recordDeletions(ctx context.Context, tx pgx.Tx, deletions []deletion) (Change, error) {
	if len(deletions) == 0 {
		return Change{}, nil
	}
	version, err := db.NextVersion(ctx, tx)
	if err != nil {
		return Change{}, err
	}

	// These wait for nobody: the lock on meta_version keeps other deletions out.
	var b pgx.Batch
	b.Queue(`DELETE FROM share_deletion WHERE deleted_at < clock_timestamp() - interval '7 days'`)
	for i, d := range deletions {
		deletions[i].stateEpoch = version
		b.Queue(insertDeletion, []byte(d.group), d.topic, version)
	}
	return Change{deletions: deletions}, tx.SendBatch(ctx, &b).Close()
}
