package txn

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/replication/commits"
	"varve/internal/store/db"
	"varve/internal/store/groups"
	"varve/internal/store/schema"
	"varve/metadata"
)

// LoadTransactions reads the rows of all transactional ids in a shard. The shard's new owner calls
// it. It fails with NOT_COORDINATOR if the given epoch is no longer the shard's epoch.
//
// The shard's former owner may have changed some rows shortly before this load, and a failover of
// Postgres could still lose those changes. So the new owner remembers the recently changed rows,
// and writes them again if Postgres loses the changes. It cannot leave that to the former owner,
// which may be down when Postgres fails over.
//
// After a failover or a restore, Postgres may have lost the outcome of a Kafka transaction,
// although the producer was already told that outcome. So after such an event, the brokers compare
// the database with what they remember. That is called a reconciliation (metadata.Hearing). Until
// it is over, LoadTransactions and all other methods for transactions fail.
func (s *Store) LoadTransactions(ctx context.Context, shard, epoch int32) ([]metadata.Transaction, error) {
	var out []metadata.Transaction
	var now time.Time
	err := groups.LoadOwned(ctx, s.db, db.GroupOp("load transactional ids"), shard, epoch, func(batch *pgx.Batch) {
		batch.Queue(schema.AskHistory)
		batch.Queue(`SELECT clock_timestamp()`).QueryRow(func(row pgx.Row) error { return row.Scan(&now) })
		ofShard := batch.Queue(`SELECT `+Fields+` FROM txn WHERE shard = $1`, shard)
		ofShard.Query(func(rows pgx.Rows) (err error) {
			out, err = pgx.CollectRows(rows, Scan)
			return err
		})
	})
	if err == nil {
		s.transactions.keepLoaded(out, now)
	}
	return out, err
}

// TransactionsOf returns at least the rows that name one of producers, also in a decision. It reads
// all rows, and fails while the database may lack commits.
func (s *Store) TransactionsOf(ctx context.Context, producers []int64) (all []metadata.Transaction, err error) {
	err = s.db.Update(ctx, db.GroupOp("find the transactions of producers"),
		func(ctx context.Context, tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, schema.AskHistory); err != nil {
				return err
			}
			all, err = rowsOf(ctx, tx, producers)
			return err
		})
	return all, err
}

func rowsOf(ctx context.Context, tx pgx.Tx, producers []int64) ([]metadata.Transaction, error) {
	rows, err := tx.Query(ctx, `SELECT `+Fields+` FROM txn WHERE producer_id = ANY ($1) OR previous_id = ANY ($1)
		OR decisions::text LIKE ANY (SELECT '%' || unnest($1::bigint[]) || '%')`, producers)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, Scan)
}

// Scan reads a row of Fields.
func Scan(row pgx.CollectableRow) (metadata.Transaction, error) {
	var t metadata.Transaction
	var id, participants, decisions []byte
	var started *time.Time
	err := row.Scan(&id, &t.Shard, &t.Version, &t.Producer.ID, &t.Producer.Epoch, &t.Previous.ID, &t.Previous.Epoch,
		&t.Timeout, &t.Outcome, &participants, &decisions, &t.ChangedAt, &started)
	if err != nil {
		return t, err
	}

	t.ID = string(id)
	if started != nil {
		t.StartedAt = *started
	}
	if err := json.Unmarshal(participants, &t.Participants); err != nil {
		return t, fmt.Errorf("participants of transactional id %q: %w", id, err)
	}
	if err := json.Unmarshal(decisions, &t.Decisions); err != nil {
		return t, fmt.Errorf("decisions of transactional id %q: %w", id, err)
	}
	return t, nil
}

// SaveTransactions writes the rows of transactional ids, from several shards, in one SQL
// transaction. The write of a row may carry a verdict on the offsets that the id's producer has
// sent. The same SQL transaction then commits or drops those offsets.
//
// The returned slice has one entry per shard: nil, or NOT_COORDINATOR if the shard's epoch is
// stale. Nothing is written for a refused shard; the other shards are written all the same.
//
// If Postgres answers with an error, nothing is written. If Postgres does not answer, the caller
// gets an error, too, but cannot know whether the write took place.
//
// A call without shards writes nothing, and serves as a ping. Like any other call, it fails during
// a reconciliation.
func (s *Store) SaveTransactions(ctx context.Context, shards []metadata.ShardTransactions) (refused []error,
	err error) {
	refused, _, err = s.SaveAndSettle(ctx, shards)
	return refused, err
}

// SaveAndSettle is SaveTransactions, which also returns the offsets that it has committed, by transactional id.
func (s *Store) SaveAndSettle(ctx context.Context, shards []metadata.ShardTransactions) (refused []error,
	moved map[string][]commits.Offset, err error) {
	rows, err := newRows(shards)
	if err != nil {
		return nil, nil, err
	}

	// Every INSERT and DELETE in the batch skips the shards whose epochs are stale.
	//
	// The batch may settle offsets, which means to commit or drop them. Committing an offset locks
	// its topic's row, through a foreign key. To avoid deadlocks, every writer locks topics before
	// shards. So the batch locks these topics at its beginning.
	var committed []settledOffset
	statements := func() *pgx.Batch {
		committed = nil
		var batch pgx.Batch
		if rows.settled.any() {
			batch.Queue(lockSettledTopics, rows.settled.ids)
		}
		batch.Queue(groups.LockShards, rows.shardSet).Query(func(found pgx.Rows) (err error) {
			refused, err = checkTransactionShards(found, shards)
			return err
		})
		batch.Queue(schema.AskHistory)
		batch.Queue(saveTransactions, rows.Columns()...)
		if rows.settled.any() {
			batch.Queue(settleOffsets, rows.settled.columns()...).Query(func(settled pgx.Rows) (err error) {
				committed, err = pgx.CollectRows(settled, scanSettled)
				return err
			})
		}
		if len(rows.deleted.ids) > 0 {
			batch.Queue(deleteTransactions, rows.deleted.ids, rows.deleted.shards, rows.deleted.fences)
		}
		return &batch
	}

	// If UpdateAtOnce gets no answer, it sends the statements a second time. Postgres may still
	// apply the first attempt, even after it has applied later writes. A late insert or update is
	// harmless, because it cannot replace a row that has a newer version. But a deletion does not
	// check the version. A late one might delete an id that somebody has begun to use again.
	//
	// So a batch with a deletion goes through UpdateBatch, which sends COMMIT only after Postgres
	// has answered the statements. If they get no answer, COMMIT is never sent, so the deletion
	// cannot take effect later.
	save := s.db.UpdateAtOnce
	if len(rows.deleted.ids) > 0 {
		save = s.db.UpdateBatch
	}
	err = save(ctx, db.GroupOp("save transactional ids"), statements)
	if err == nil {
		s.transactions.keep(shards, refused, committed)
	}
	moved = map[string][]commits.Offset{}
	for _, o := range committed {
		id := string(o.transaction)
		moved[id] = append(moved[id], commits.Offset{TopicPartition: o.TopicPartition, Group: []byte(o.GroupID),
			Shard: o.shard, From: o.before, To: o.Offset.Offset, Metadata: []byte(o.Metadata), At: o.CommittedAt})
	}
	return refused, moved, err
}

// RememberDecisions keeps another broker's writes, in case that dies and Postgres loses them.
func (s *Store) RememberDecisions(decisions []commits.Decision) { s.transactions.keepCopies(decisions) }

// checkTransactionShards returns an error for each shard whose epoch is stale.
func checkTransactionShards(rows pgx.Rows, shards []metadata.ShardTransactions) ([]error, error) {
	found, err := groups.ShardEpochs(rows)
	if err != nil {
		return nil, err
	}

	refused := make([]error, len(shards))
	for i, s := range shards {
		refused[i] = groups.CheckShard(found, s.Shard, s.Epoch)
	}
	return refused, nil
}

// lockSettledTopics locks the topics of the offsets that settleOffsets is about to take out of
// txn_offset. The INSERT of settleOffsets would also lock these topics, through a foreign key. But
// that would be too late: topics must be locked before shards.
const lockSettledTopics = `SELECT FROM topic
	WHERE topic_id IN (SELECT topic_id FROM txn_offset WHERE producer_id = ANY (ARRAY(SELECT unnest($1::bigint[]))))
	ORDER BY topic_id FOR KEY SHARE`

// saveTransactions writes the rows of transactional ids. It leaves out the ids of a shard whose
// epoch is stale.
const saveTransactions = transactionColumns +
	` JOIN coordinator_shard AS k ON k.kind = 'group' AND k.shard = c.s AND k.epoch = c.n` + replaceTransactions

// ReplayTransactions is saveTransactions without the check that the writer owns the shards.
const ReplayTransactions = transactionColumns + replaceTransactions

// transactionColumns is the beginning of saveTransactions and of ReplayTransactions. It takes the
// arrays of Rows.columns as parameters, and reads them as a table named c. In c, column
// s is the shard, n is the epoch in which the writer owns the shard, and v is the version. pid and
// pe are the current producer id and producer epoch. oid and oe are the previous producer id and
// producer epoch.
const transactionColumns = `INSERT INTO txn (id, shard, version, producer_id, epoch, previous_id, previous_epoch,
		timeout, outcome, participants, decisions, changed_at, started_at, started_version)
	SELECT c.id, c.s, c.v, c.pid, c.pe, c.oid, c.oe, c.t, c.o, c.parts::jsonb, c.decs::jsonb, clock_timestamp(),
		c.started, c.v
	FROM unnest($1::bytea[], $2::int[], $3::int[], $4::bigint[], $5::bigint[], $6::smallint[], $7::bigint[],
		$8::smallint[], $9::interval[], $10::smallint[], $11::text[], $12::text[], $13::timestamptz[])
		AS c (id, s, n, v, pid, pe, oid, oe, t, o, parts, decs, started)`

// replaceTransactions changes a row only if the write brings a later version.
const replaceTransactions = ` ORDER BY c.id
	ON CONFLICT (id) DO UPDATE SET version = excluded.version, producer_id = excluded.producer_id, epoch = excluded.epoch,
		previous_id = excluded.previous_id, previous_epoch = excluded.previous_epoch, timeout = excluded.timeout,
		outcome = excluded.outcome, participants = excluded.participants, decisions = excluded.decisions,
		changed_at = excluded.changed_at, started_at = excluded.started_at, started_version = excluded.started_version
	WHERE txn.version < excluded.version`

// settleOffsets moves the offsets of committed transactions to where groups read them. It deletes
// the offsets of aborted transactions, and any offsets that are left over from an earlier producer
// epoch.
//
// An attempt that got no answer may still run after later writes (see SaveTransactions). By then
// the producer may have begun its next transaction in the same producer epoch. The late attempt
// must not touch the offsets of that transaction. So the statement settles an id's offsets only if
// the id's row has exactly the version of this write. The upsert saveTransactions runs earlier in
// the batch, and locks that row. So the version cannot change before the SQL transaction ends.
//
// One batch may hold the commits of two producers, each with an offset for the same group and
// partition. Postgres lets a statement change a row only once, so settleOffsets has to choose. It
// stores the higher offset, so that the group's consumers process no record twice.
const settleOffsets = `WITH d AS MATERIALIZED (
		SELECT c.producer_id, c.epoch, c.commit, c.id, c.version
		FROM unnest($1::bigint[], $2::smallint[], $3::bool[], $4::int[], $5::int[], $6::bytea[], $7::bigint[])
			AS c (producer_id, epoch, commit, shard, shard_epoch, id, version)
		JOIN coordinator_shard AS k ON k.kind = 'group' AND k.shard = c.shard AND k.epoch = c.shard_epoch
		WHERE EXISTS (SELECT FROM txn WHERE txn.id = c.id AND txn.version = c.version)),
	settled AS (
		DELETE FROM txn_offset AS o USING d WHERE o.producer_id = d.producer_id AND o.epoch <= d.epoch
		RETURNING o.*, d.commit AND o.epoch = d.epoch AS counts, d.id, d.version),
	highest AS MATERIALIZED (
		SELECT DISTINCT ON (group_id, topic_id, partition) * FROM settled WHERE counts
		ORDER BY group_id, topic_id, partition, off DESC),
	visible AS (
		INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
		SELECT group_id, topic_id, partition, off, leader_epoch, metadata, clock_timestamp() FROM highest
		ORDER BY group_id, topic_id, partition
		ON CONFLICT (group_id, topic_id, partition) DO UPDATE SET off = excluded.off, leader_epoch = excluded.leader_epoch,
			metadata = excluded.metadata, committed_at = excluded.committed_at, expire_at = NULL
		RETURNING *)
	SELECT group_id, topic_id, partition, v.off, v.leader_epoch, v.metadata, v.committed_at,
		(SELECT shard FROM grp WHERE grp.group_id = v.group_id), h.id, h.version,
		coalesce((SELECT off FROM grp_offset AS was
			WHERE (was.group_id, was.topic_id, was.partition) = (v.group_id, v.topic_id, v.partition)), -1)
	FROM visible AS v JOIN highest AS h USING (group_id, topic_id, partition)`

// deleteTransactions deletes the rows of transactional ids. It leaves out the ids of a shard whose
// epoch is stale.
const deleteTransactions = `DELETE FROM txn USING unnest($1::bytea[], $2::int[], $3::int[]) AS c (id, s, n)
	JOIN coordinator_shard AS k ON k.kind = 'group' AND k.shard = c.s AND k.epoch = c.n WHERE txn.id = c.id`

// A settledOffset is an offset that settleOffsets has committed, and so made visible to its group.
// Dropped offsets are not returned.
type settledOffset struct {
	metadata.OffsetCommit
	// shard is the shard that has the offset's group.
	shard int32
	// transaction is the transactional id whose commit made the offset visible. version is the
	// version that the id's row got with that commit.
	transaction []byte
	version     int64
	before      int64 // the offset that it replaces, or -1
}

func scanSettled(row pgx.CollectableRow) (settledOffset, error) {
	var o settledOffset
	var group, text []byte
	err := row.Scan(&group, &o.TopicID, &o.Partition, &o.Offset.Offset, &o.LeaderEpoch, &text, &o.CommittedAt, &o.shard,
		&o.transaction, &o.version, &o.before)
	o.GroupID = string(group)
	o.Metadata = string(text)
	return o, err
}

// Fields are the columns that Scan reads.
const Fields = `id, shard, version, producer_id, epoch, previous_id, previous_epoch, timeout, outcome,
	participants, decisions, changed_at, CASE WHEN started_version = version THEN started_at END`
