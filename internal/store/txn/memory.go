package txn

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/replication/commits"
	"varve/internal/store/groups"
	"varve/metadata"
)

// Memory has what this broker has written for transactions lately. A standby that takes
// over may lack the last commits, and clients have been told of what was in them
// (docs/internals/design/0007-forgetful-postgres.md).
type Memory struct {
	lasts time.Duration // for how long a standby may be behind

	mu struct {
		sync.Mutex
		writes map[string]remembered[metadata.TransactionWrite] // the last one of each transactional id
		// committed are offsets that became visible with a transaction. The last of each group and
		// partition counts. waiting are those that were sent in one: of each producer the last.
		committed map[offsetKey]remembered[settledOffset]
		waiting   map[waitingKey]remembered[waitingOffset]
		tidied    time.Time
		// Each heartbeat since then has found this settled history; Nil: the last one found none.
		history uuid.UUID
		since   time.Time
	}
}

// remembered is a value with the shard of its transactional id, or of its group, and the time when
// it was written.
type remembered[T any] struct {
	value T
	shard int32
	at    time.Time
}

type offsetKey struct {
	group string
	metadata.TopicPartition
}

func keyOf(o metadata.OffsetCommit) offsetKey { return offsetKey{o.GroupID, o.TopicPartition} }

// waitingOffset is an offset that counts when the transaction of its producer is committed.
type waitingOffset struct {
	metadata.OffsetCommit
	producer metadata.Producer
	version  int64 // of the producer's transactional id at that moment
}

type waitingKey struct {
	offsetKey
	producer int64
}

// NewMemory returns a Memory that keeps each write for lasts; 0 means a minute.
func NewMemory(lasts time.Duration) *Memory {
	m := &Memory{lasts: cmp.Or(lasts, time.Minute)}
	m.mu.writes = map[string]remembered[metadata.TransactionWrite]{}
	m.mu.committed = map[offsetKey]remembered[settledOffset]{}
	m.mu.waiting = map[waitingKey]remembered[waitingOffset]{}
	return m
}

// keep notes what was written, and the offsets that became visible with it. Nothing was written of
// shards that were refused.
func (m *Memory) keep(shards []metadata.ShardTransactions, refused []error, committed []settledOffset) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()

	for i, s := range shards {
		if refused[i] != nil {
			continue
		}
		for _, w := range s.Writes {
			if w.Delete {
				delete(m.mu.writes, w.ID)
				continue
			}
			m.mu.writes[w.ID] = remembered[metadata.TransactionWrite]{w, s.Shard, now}
		}
	}

	for _, o := range committed {
		m.mu.committed[keyOf(o.OffsetCommit)] = remembered[settledOffset]{o, o.shard, now}
	}
	m.tidy(now)
}

// keepLoaded notes the rows of a shard that this broker takes over, as far as a standby may lack
// them. now is Postgres' time.
func (m *Memory) keepLoaded(rows []metadata.Transaction, now time.Time) {
	at := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()

	// What this broker has written itself may be later than the row, and stays.
	for _, t := range rows {
		if now.Sub(t.ChangedAt) < m.lasts && m.mu.writes[t.ID].value.Version < t.Version {
			written := metadata.TransactionWrite{Transaction: t}
			m.mu.writes[t.ID] = remembered[metadata.TransactionWrite]{written, t.Shard, at}
		}
	}
	m.tidy(at)
}

// keepCopies notes what another broker has written, unless later writes are known.
func (m *Memory) keepCopies(decisions []commits.Decision) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, d := range decisions {
		if d.Row.ID = string(d.ID); m.mu.writes[d.Row.ID].value.Version < d.Row.Version {
			written := metadata.TransactionWrite{Transaction: d.Row}
			m.mu.writes[d.Row.ID] = remembered[metadata.TransactionWrite]{written, d.Row.Shard, now}
		}
		for _, o := range d.Offsets {
			c := metadata.OffsetCommit{GroupID: string(o.Group), Offset: metadata.Offset{Offset: o.To, LeaderEpoch: -1,
				TopicPartition: o.TopicPartition, Metadata: string(o.Metadata), CommittedAt: o.At}}
			if m.mu.committed[keyOf(c)].value.CommittedAt.Before(o.At) {
				settled := settledOffset{c, o.Shard, d.ID, d.Row.Version, o.From}
				m.mu.committed[keyOf(c)] = remembered[settledOffset]{settled, o.Shard, now}
			}
		}
	}
	m.tidy(now)
}

// keepWaiting notes offsets of groups in a shard that a producer has sent in a transaction. version
// is that of its transactional id.
func (m *Memory) keepWaiting(shard int32, producer metadata.Producer, version int64,
	offsets []metadata.OffsetCommit) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, o := range offsets {
		key := waitingKey{keyOf(o), producer.ID}
		m.mu.waiting[key] = remembered[waitingOffset]{waitingOffset{o, producer, version}, shard, now}
	}
	m.tidy(now)
}

// tidy forgets what every standby has. m.mu is held.
func (m *Memory) tidy(now time.Time) {
	if now.Sub(m.mu.tidied) < m.lasts {
		return
	}
	m.forgetOld(now)
}

// Confirm takes in which settled history a heartbeat has found in Postgres, nil if none. Then this
// broker forgets what every standby has, although it writes nothing.
//
// Time in which Postgres did not answer does not count: no standby has got anything then. Nor does
// the time after a failover, in which this broker may have yet to say what it remembers.
//
// It returns the moment before which every standby has all writes, or the zero time.
func (m *Memory) Confirm(history *uuid.UUID, now time.Time) (replicated time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()

	switch {
	case history == nil:
		m.mu.history = uuid.Nil
	case *history != m.mu.history:
		m.mu.history = *history
		m.mu.since = now
	case now.Sub(m.mu.since) >= m.lasts:
		m.forgetOld(now)
		return now.Add(-m.lasts)
	}
	return time.Time{}
}

// forgetOld forgets what is older than a standby may be behind. m.mu is held.
func (m *Memory) forgetOld(now time.Time) {
	m.mu.tidied = now
	forget(m.mu.writes, now.Add(-m.lasts))
	forget(m.mu.committed, now.Add(-m.lasts))
	forget(m.mu.waiting, now.Add(-m.lasts))
}

// forget deletes what was written before a moment.
func forget[K comparable, T any](of map[K]remembered[T], before time.Time) {
	for key, r := range of {
		if r.at.Before(before) {
			delete(of, key)
		}
	}
}

// HasRun reports whether this process has used a settled database. If not, m is empty because the process is new, and
// not because nothing was written.
func (m *Memory) HasRun() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.mu.tidied.IsZero() || !m.mu.since.IsZero()
}

// Snapshot is a part of a Memory.
type Snapshot struct {
	writes    []remembered[metadata.TransactionWrite]
	committed []remembered[settledOffset]
	waiting   []remembered[waitingOffset]
}

// Snapshot returns a copy of all that m has.
func (m *Memory) Snapshot() (r Snapshot) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.mu.writes {
		r.writes = append(r.writes, w)
	}
	for _, o := range m.mu.committed {
		r.committed = append(r.committed, o)
	}
	for _, o := range m.mu.waiting {
		r.waiting = append(r.waiting, o)
	}
	return r
}

// Replay writes what the database has forgotten. What it has in a later version stays. The caller
// holds the locks of all topics and shards. Nothing but memories was written since opened; zero: it
// is not known since when.
//
// Waiting offsets are put back whether their transaction is decided or not: only when all brokers
// have testified is it known which are. See DropDecidedOffsets.
func (r Snapshot) Replay(ctx context.Context, tx pgx.Tx, opened time.Time) error {
	if len(r.writes)+len(r.committed)+len(r.waiting) == 0 {
		return nil
	}

	var rows Rows
	for _, w := range r.writes {
		w.value.Offsets = nil // what became of them is among the offsets
		if err := rows.Add(metadata.ShardTransactions{Shard: w.shard}, w.value); err != nil {
			return err
		}
	}

	var batch pgx.Batch
	batch.Queue(ReplayTransactions, rows.Columns()...)
	r.recallCommitted(&batch, opened)
	r.recallWaiting(&batch, opened)
	return tx.SendBatch(ctx, &batch).Close()
}

// ReplayLate writes offsets that became visible with a transaction and that the database has
// forgotten, when the history is settled already. The rows of transactional ids are their owners'
// by now. opened is when the reconciliation began that settled it.
func (r Snapshot) ReplayLate(ctx context.Context, tx pgx.Tx, opened time.Time) error {
	if len(r.committed) == 0 {
		return nil
	}

	var batch pgx.Batch
	r.recallCommitted(&batch, opened)
	return tx.SendBatch(ctx, &batch).Close()
}

func (r Snapshot) recallCommitted(batch *pgx.Batch, opened time.Time) {
	var each []metadata.ShardCommits
	var ids [][]byte
	var versions []int64
	for _, o := range r.committed {
		commits := []metadata.OffsetCommit{o.value.OffsetCommit}
		each = append(each, metadata.ShardCommits{Shard: o.shard, Commits: commits})
		ids = append(ids, o.value.transaction)
		versions = append(versions, o.value.version)
	}

	rows := groups.NewOffsetRows(each)
	batch.Queue(replayOffsets, rows.Groups, rows.Shards, rows.Topics, rows.Partitions, rows.Offsets, rows.Epochs,
		rows.Metadata, rows.At, ids, versions, opened)
}

func (r Snapshot) recallWaiting(batch *pgx.Batch, opened time.Time) {
	// Several producers may have sent an offset for one partition: each has a row.
	var each []metadata.ShardCommits
	var ids, versions []int64
	var epochs []int16
	for _, o := range r.waiting {
		commits := []metadata.OffsetCommit{o.value.OffsetCommit}
		each = append(each, metadata.ShardCommits{Shard: o.shard, Commits: commits})
		ids = append(ids, o.value.producer.ID)
		epochs = append(epochs, o.value.producer.Epoch)
		versions = append(versions, o.value.version)
	}

	rows := groups.NewOffsetRows(each)
	batch.Queue(replayWaiting, rows.Groups, rows.Shards, rows.Topics, rows.Partitions, rows.Offsets, rows.Epochs,
		rows.Metadata, ids, epochs, versions, opened)
}

// makeGroups makes the groups of forgotten offsets, as a part of both statements below.
const makeGroups = `made AS (INSERT INTO grp (group_id, shard) SELECT DISTINCT g, s FROM forgotten ORDER BY g
		ON CONFLICT DO NOTHING)`

// replayOffsets leaves offsets that were committed later. It leaves out those that the database has
// not forgotten, as it has the transactional id in the version that was written with them, or a
// later one, and from no memory. If such an offset is not there, it was deleted since.
const replayOffsets = `WITH forgotten AS MATERIALIZED (
		SELECT c.* FROM unnest($1::bytea[], $2::int[], $3::uuid[], $4::int[], $5::bigint[], $6::int[], $7::bytea[],
			$8::timestamptz[], $9::bytea[], $10::bigint[]) AS c (g, s, t, p, o, e, m, at, id, v)
		JOIN topic ON topic.topic_id = c.t
		WHERE NOT EXISTS (SELECT FROM txn WHERE txn.id = c.id AND txn.version >= c.v AND txn.changed_at < $11)),
	` + makeGroups + `
	INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
	SELECT g, t, p, o, e, m, at FROM forgotten ORDER BY g, t, p
	ON CONFLICT (group_id, topic_id, partition) DO UPDATE SET off = excluded.off, leader_epoch = excluded.leader_epoch,
		metadata = excluded.metadata, committed_at = excluded.committed_at
	WHERE grp_offset.committed_at < excluded.committed_at`

// replayWaiting leaves out offsets that the database has not forgotten, as it has a later version
// of the transactional id that is from no memory. They wait there, or are decided. A client with
// one epoch for all transactions may have begun the next one, which must not commit them.
const replayWaiting = `WITH forgotten AS MATERIALIZED (
		SELECT c.* FROM unnest($1::bytea[], $2::int[], $3::uuid[], $4::int[], $5::bigint[], $6::int[], $7::bytea[],
			$8::bigint[], $9::smallint[], $10::bigint[]) AS c (g, s, t, p, o, e, m, id, pe, v)
		JOIN topic ON topic.topic_id = c.t
		WHERE NOT EXISTS (SELECT FROM txn WHERE txn.producer_id = c.id AND txn.version > c.v AND txn.changed_at < $11)),
	` + makeGroups + `
	INSERT INTO txn_offset (producer_id, epoch, group_id, topic_id, partition, off, leader_epoch, metadata)
	SELECT id, pe, g, t, p, o, e, m FROM forgotten ORDER BY g, t, p, id
	ON CONFLICT (group_id, topic_id, partition, producer_id) DO UPDATE SET epoch = excluded.epoch, off = excluded.off,
		leader_epoch = excluded.leader_epoch, metadata = excluded.metadata
	WHERE txn_offset.epoch <= excluded.epoch`

// mayRun is true for a row of txn whose producer may have a transaction that is not decided. $1 are
// the outcomes without a decision.
//
// If the client has one epoch for all transactions, a decision in the row is about the present
// epoch. If each transaction has an epoch of its own, the decision is about the one before, which
// the row then names (previous_id), and the next transaction may run.
const mayRun = `(txn.outcome = ANY ($1) OR txn.previous_id >= 0)`

// CommitDecidedOffsets lets groups see waiting offsets whose transaction is committed. Usually the
// broker that has written the decision has put them back already. But it may be gone, and only the
// next owner of the shard remembers the decision (see keepLoaded).
//
// It is for clients with an epoch for each transaction. Others may have sent the offsets in an
// earlier transaction of the same epoch, which was aborted. As in settleOffsets, the higher offset
// counts.
const CommitDecidedOffsets = `INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata,
		committed_at)
	SELECT DISTINCT ON (o.group_id, o.topic_id, o.partition) o.group_id, o.topic_id, o.partition, o.off, o.leader_epoch,
		o.metadata, clock_timestamp()
	FROM txn_offset AS o JOIN txn ON txn.previous_id = o.producer_id AND txn.previous_epoch = o.epoch
	WHERE txn.outcome = $1
	ORDER BY o.group_id, o.topic_id, o.partition, o.off DESC
	ON CONFLICT (group_id, topic_id, partition) DO UPDATE SET off = excluded.off, leader_epoch = excluded.leader_epoch,
		metadata = excluded.metadata, committed_at = excluded.committed_at, expire_at = NULL
	WHERE grp_offset.off < excluded.off`

// DropDecidedOffsets deletes the waiting offsets whose transaction is decided. Those of an earlier
// epoch of their producer always are.
const DropDecidedOffsets = `DELETE FROM txn_offset AS o WHERE NOT EXISTS (SELECT FROM txn
	WHERE txn.producer_id = o.producer_id AND txn.epoch = o.epoch AND ` + mayRun + `)`

// WithoutDecision lists the outcomes of transactions that are neither committed nor aborted.
var WithoutDecision = []int16{int16(metadata.NoTransaction), int16(metadata.Undecided)}
