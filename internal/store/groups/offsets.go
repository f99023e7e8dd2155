package groups

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"varve/internal/store/db"
	"varve/internal/store/schema"
	"varve/metadata"
)

// errTopicBusy says that commits of several shards have to be tried shard by shard.
var errTopicBusy = errors.New("a topic is being changed")

// CommitOffsets stores offsets of groups in one transaction, and creates groups that do not exist.
// Of two commits of one key the later in its shard's commits wins. A zero CommittedAt means now, by
// Postgres's clock.
//
// gone has the topics that do not exist. Their offsets are left out, and must not be acknowledged:
// a topic may have been made again under its name, and the client means that one.
//
// refused has nil for each shard, or NOT_COORDINATOR if its epoch is stale: then nothing of it is
// stored. With err nothing is stored at all. A topic may be locked for seconds while it is
// changed or deleted, and may concern only one of several shards. So they do not wait for it, and
// the call fails with errTopicBusy.
func (s *Store) CommitOffsets(ctx context.Context, shards []metadata.ShardCommits) (refused []error,
	gone map[metadata.TopicID]bool, err error) {
	rows := NewOffsetRows(shards)
	topics := rows.TopicSet()
	lockTopics := `SELECT topic_id FROM topic AS t WHERE topic_id = ANY ($1) AND NOT ` + schema.IsHidden + `
		ORDER BY topic_id FOR KEY SHARE`
	if len(shards) > 1 {
		lockTopics += ` NOWAIT`
	}

	err = s.db.Update(ctx, db.GroupOp("commit offsets"), func(ctx context.Context, tx pgx.Tx) error {
		// All of it takes one round trip. COMMIT is not part of it: statements that wait for a lock
		// when their client has given up must not commit behind the back of its next attempt.
		//
		// Topics come before shards in the order of locks. Their lock keeps them from being deleted
		// meanwhile.
		var batch pgx.Batch
		batch.Queue(lockTopics, topics)
		batch.Queue(LockShards, rows.Shards)
		batch.Queue(updateOffsets, rows.columns()...)

		answers := tx.SendBatch(ctx, &batch)
		var err error
		gone, err = missingTopics(answers, topics)
		if len(shards) > 1 && db.SQLState(err) == db.LockNotAvailable {
			_ = answers.Close() // says the same
			return errTopicBusy
		}
		if err == nil {
			refused, err = checkFences(answers, shards)
		}

		var updated pgconn.CommandTag
		if err == nil {
			updated, err = answers.Exec()
		}
		err = errors.Join(err, answers.Close())
		if err != nil {
			return err
		}

		// Offsets that were not updated are the first of their group and partition, or their topic
		// is gone.
		if updated.RowsAffected() == rows.accepted(refused) {
			return nil
		}
		return rows.insert(ctx, tx)
	})
	return refused, gone, err
}

// missingTopics returns those of the topics that are not among the rows that come next: nil if all
// are.
func missingTopics(answers pgx.BatchResults, topics [][16]byte) (map[metadata.TopicID]bool, error) {
	rows, err := answers.Query()
	if err != nil {
		return nil, err
	}
	found, err := pgx.CollectRows(rows, pgx.RowTo[metadata.TopicID])
	if err != nil || len(found) == len(topics) {
		return nil, err
	}

	missing := map[metadata.TopicID]bool{}
	for _, id := range topics {
		missing[id] = true
	}
	for _, id := range found {
		delete(missing, id)
	}
	return missing, nil
}

// insert creates what is not there yet: groups, then offsets.
func (r *OffsetRows) insert(ctx context.Context, tx pgx.Tx) error {
	var batch pgx.Batch
	batch.Queue(`INSERT INTO grp (group_id, shard)
		SELECT DISTINCT c.g, c.s FROM unnest($1::bytea[], $2::int[], $3::int[]) AS c (g, s, n)
		JOIN coordinator_shard AS k ON k.kind = 'group' AND k.shard = c.s AND k.epoch = c.n ORDER BY c.g ON CONFLICT DO NOTHING`,
		r.Groups, r.Shards, r.fences)
	batch.Queue(insertOffsets, r.columns()...)
	return tx.SendBatch(ctx, &batch).Close()
}

// checkFences compares the epochs of shards with the rows that come next.
func checkFences(answers pgx.BatchResults, shards []metadata.ShardCommits) ([]error, error) {
	rows, err := answers.Query()
	if err != nil {
		return nil, err
	}
	found, err := ShardEpochs(rows)
	if err != nil {
		return nil, err
	}

	refused := make([]error, len(shards))
	for i, s := range shards {
		refused[i] = CheckShard(found, s.Shard, s.Epoch)
	}
	return refused, nil
}

// committedRows are the commits c of the shards that are in the epochs of their writers.
const committedRows = `WITH c AS MATERIALIZED (
	SELECT c.g, c.t, c.p, c.o, c.e, c.m, coalesce(c.at, clock_timestamp()) AS at, coalesce(c.at, clock_timestamp()) + c.r AS expires
	FROM unnest($1::bytea[], $2::uuid[], $3::int[], $4::bigint[], $5::int[], $6::bytea[], $7::timestamptz[], $8::interval[], $9::int[], $10::int[])
		AS c (g, t, p, o, e, m, at, r, s, n)
	JOIN coordinator_shard AS k ON k.kind = 'group' AND k.shard = c.s AND k.epoch = c.n)
`

// updateOffsets costs Postgres a third of what INSERT ... ON CONFLICT DO UPDATE does, and nearly
// all commits are of offsets that are there: the others follow with insertOffsets.
const updateOffsets = committedRows +
	`UPDATE grp_offset SET off = c.o, leader_epoch = c.e, metadata = c.m, committed_at = c.at, expire_at = c.expires
	FROM c WHERE group_id = c.g AND topic_id = c.t AND partition = c.p`

// insertOffsets leaves what updateOffsets has written. An offset may have come between the two:
// from a transaction of the same owner that was given up while it committed.
const insertOffsets = committedRows +
	`INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at, expire_at)
	SELECT c.g, c.t, c.p, c.o, c.e, c.m, c.at, c.expires FROM c JOIN topic AS t ON t.topic_id = c.t
	WHERE NOT ` + schema.IsHidden + `
	ORDER BY c.g, c.t, c.p ON CONFLICT (group_id, topic_id, partition) DO UPDATE
	SET off = excluded.off, leader_epoch = excluded.leader_epoch, metadata = excluded.metadata, committed_at = excluded.committed_at, expire_at = excluded.expire_at
	WHERE (grp_offset.off, grp_offset.leader_epoch, grp_offset.metadata) IS DISTINCT FROM (excluded.off, excluded.leader_epoch, excluded.metadata)`

// OffsetRows are commits as columns, each key once for each owner of its shard.
type OffsetRows struct {
	Groups     [][]byte
	Topics     [][16]byte // not uuid.UUID: pgx would make a string of each
	Partitions []int32
	Offsets    []int64
	Epochs     []int32
	Metadata   [][]byte
	At         []*time.Time
	retention  []*time.Duration
	Shards     []int32
	fences     []int32 // epochs of the shards
	counts     []int   // of rows, for each shard of the call
}

// columns are the arguments of committedRows.
func (r *OffsetRows) columns() []any {
	return []any{r.Groups, r.Topics, r.Partitions, r.Offsets, r.Epochs, r.Metadata, r.At, r.retention, r.Shards,
		r.fences}
}

// accepted is the number of rows of the shards that are not refused.
func (r *OffsetRows) accepted(refused []error) (n int64) {
	for i, err := range refused {
		if err == nil {
			n += int64(r.counts[i])
		}
	}
	return n
}

// NewOffsetRows arranges the commits of shards as columns.
func NewOffsetRows(shards []metadata.ShardCommits) *OffsetRows {
	r := &OffsetRows{}
	for _, s := range shards {
		before := len(r.Groups)
		r.add(s)
		r.counts = append(r.counts, len(r.Groups)-before)
	}
	return r
}

// add adds a row for each key that s commits, in the order of keys.
func (r *OffsetRows) add(s metadata.ShardCommits) {
	sorted := slices.Clone(s.Commits)
	slices.SortStableFunc(sorted, compareKeys)
	for i, c := range sorted {
		if i+1 < len(sorted) && compareKeys(c, sorted[i+1]) == 0 {
			continue // a later commit of the same key
		}

		r.Shards = append(r.Shards, s.Shard)
		r.fences = append(r.fences, s.Epoch)
		r.Groups = append(r.Groups, []byte(c.GroupID))
		r.Topics = append(r.Topics, c.TopicID)
		r.Partitions = append(r.Partitions, c.Partition)
		r.Offsets = append(r.Offsets, c.Offset.Offset)
		r.Epochs = append(r.Epochs, c.LeaderEpoch)
		r.Metadata = append(r.Metadata, []byte(c.Metadata))

		// NULL stands for the time of Postgres' clock, and for an offset that does not expire.
		var at *time.Time
		if !c.CommittedAt.IsZero() {
			at = &c.CommittedAt
		}
		r.At = append(r.At, at)
		var retention *time.Duration
		if c.Retention != 0 {
			retention = &c.Retention
		}
		r.retention = append(r.retention, retention)
	}
}

// TopicSet are the topics, each once and in order: that of locks.
func (r *OffsetRows) TopicSet() [][16]byte {
	set := map[[16]byte]bool{}
	for _, t := range r.Topics {
		set[t] = true
	}
	return slices.SortedFunc(maps.Keys(set), func(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) })
}

func compareKeys(a, b metadata.OffsetCommit) int {
	return cmp.Or(cmp.Compare(a.GroupID, b.GroupID), bytes.Compare(a.TopicID[:], b.TopicID[:]),
		cmp.Compare(a.Partition, b.Partition))
}

// FetchOffsets returns the committed offsets of a group for tps, or all of them if tps is nil.
// Partitions without one are absent.
func (s *Store) FetchOffsets(ctx context.Context, group string, tps []metadata.TopicPartition) ([]metadata.Offset,
	error) {
	where := ``
	args := []any{[]byte(group)}
	if tps != nil {
		topics := make([]uuid.UUID, len(tps))
		partitions := make([]int32, len(tps))
		for i, tp := range tps {
			topics[i] = tp.TopicID
			partitions[i] = tp.Partition
		}
		where = ` AND (topic_id, partition) IN (SELECT * FROM unnest($2::uuid[], $3::int[]))`
		args = append(args, topics, partitions)
	}

	var out []metadata.Offset
	err := s.db.Query(ctx, db.GroupOp("fetch offsets"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT topic_id, partition, off, leader_epoch, metadata, committed_at, expire_at
			FROM grp_offset WHERE group_id = $1`+where+` ORDER BY topic_id, partition`, args...)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, scanOffset)
		return err
	})
	return out, err
}

func scanOffset(row pgx.CollectableRow) (metadata.Offset, error) {
	var o metadata.Offset
	var text []byte
	var expires *time.Time // NULL: it does not expire by itself
	err := row.Scan(&o.TopicID, &o.TopicPartition.Partition, &o.Offset, &o.LeaderEpoch, &text, &o.CommittedAt, &expires)
	if expires != nil {
		o.ExpireAt = *expires
	}
	o.Metadata = string(text)
	return o, err
}

// DeleteOffsets deletes offsets of a group of the shard by topic and partition; one with a
// CommittedAt only if it was not committed again since. Absent ones are no error. NOT_COORDINATOR
// when epoch is stale.
func (s *Store) DeleteOffsets(ctx context.Context, shard, epoch int32, group string, offsets []metadata.Offset) error {
	topics := make([]uuid.UUID, len(offsets))
	partitions := make([]int32, len(offsets))
	seen := make([]*time.Time, len(offsets))
	for i, o := range offsets {
		topics[i] = o.TopicID
		partitions[i] = o.TopicPartition.Partition
		if !o.CommittedAt.IsZero() {
			seen[i] = &o.CommittedAt
		}
	}

	return s.db.Update(ctx, db.GroupOp("delete offsets"), func(ctx context.Context, tx pgx.Tx) error {
		if err := fenceShard(ctx, tx, shard, epoch); err != nil {
			return err
		}
		_, err := tx.Exec(ctx,
			`DELETE FROM grp_offset o USING unnest($2::uuid[], $3::int[], $4::timestamptz[]) AS d (t, p, at)
			WHERE o.group_id = $1 AND o.topic_id = d.t AND o.partition = d.p AND o.committed_at <= coalesce(d.at, 'infinity')`,
			[]byte(group), topics, partitions, seen)
		return err
	})
}
