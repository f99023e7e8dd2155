package reconcile

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/access"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/losses"
	"varve/internal/store/topics"
	"varve/internal/store/txn"
	"varve/metadata"
)

var testifyOp = db.BrokerOp("testify in a hearing")

// Testify takes in what a broker remembers of a database that may have lost commits. It returns
// true if the history is settled, by this report or before it. Until it is, no change of the
// metadata is accepted. Repeating a report is harmless. metadata.Hearing has the rules.
//
// A broker may come when the history is settled already. If it remembers the history before that
// one, its memory is compared, too.
func (s *Store) Testify(ctx context.Context, t metadata.Testimony) (settled bool, err error) {
	found, err := s.readProgress(ctx)
	if err != nil || found.canPostpone(t) {
		return false, err
	}

	// Connections to the server that was the primary before may still work, and that server may
	// still take writes. Replacing them once is enough: heartbeats have to wait for the logins.
	if t.Memory != nil && !found.hasHeard(t) {
		s.db.Reset()
	}

	err = s.db.Update(ctx, testifyOp, func(ctx context.Context, tx pgx.Tx) error {
		r, err := LockHistory(ctx, tx)
		if err != nil {
			return err
		}
		reopened, err := reopen(ctx, tx, t)
		if err != nil {
			return err
		}

		settled = r.Settled == r.Server && !reopened
		if settled {
			return s.reportLate(ctx, tx, r, t)
		}

		// The first report about what the server writes now opens the reconciliation.
		if r.opened != r.Server || reopened {
			r, err = openReconciliation(ctx, tx, r)
			if err != nil {
				return err
			}
		}

		// The database's version may have caught up. The memory is of commits that it lacks all the same.
		if reopened {
			r.round.Known = min(r.round.Known, t.Memory.Version-1)
		}

		// After a failover or a restore the database has refused changes, so it cannot have diverged.
		said := t
		said.Reopens = t.Reopens && (reopened || strings.HasPrefix(r.Settled, db.PutBack))

		// Both settling the history and writing what it lacks touch rows of many tables. Locking
		// all of them first keeps the order of locks.
		next := hear(r.round, said, r.now)
		if next.Over(r.now) || t.Memory != nil && !t.Objects {
			if err := lockAll(ctx, tx); err != nil {
				return err
			}
		}

		replayed, err := r.takeReplayed(ctx, tx)
		if err != nil {
			return err
		}
		if err := s.recall(ctx, tx, r, said); err != nil {
			return err
		}
		if t.Memory != nil && !t.Objects {
			replayed = replayed || s.transactions.HasRun()
			if err := s.transactions.Snapshot().Replay(ctx, tx, r.round.OpenedAt); err != nil {
				return err
			}
			if _, err := s.shares.Replay(ctx, tx, false); err != nil {
				return err
			}
			if err := s.schemas.Replay(ctx, tx); err != nil {
				return err
			}
		}

		// Only a memory raises Known.
		if next.Known > r.round.Known {
			r.known = t.Memory.History.ID
		}
		r.round = next
		settled, err = s.endReport(ctx, tx, r, replayed)
		return err
	})
	return settled && err == nil, err
}

// endReport saves r, and settles the history if the reconciliation is over. replayed says whether any broker has
// written back what it remembers of transactions.
func (s *Store) endReport(ctx context.Context, tx pgx.Tx, r History, replayed bool) (settled bool, err error) {
	if err := r.save(ctx, tx); err != nil {
		return false, err
	}
	if !r.round.Over(r.now) {
		if replayed {
			err = r.saveReplayed(ctx, tx)
		}
		return false, err
	}

	if !replayed && !r.hasAllTransactions() {
		if err := s.fenceProducers(ctx, tx); err != nil {
			return false, err
		}
	}
	return true, r.settleHistory(ctx, tx)
}

// recall writes what the database has forgotten and t remembers.
func (s *Store) recall(ctx context.Context, tx pgx.Tx, r History, t metadata.Testimony) error {
	if t.Memory == nil || t.Objects {
		return nil
	}
	if t.Memory.ClusterID != uuid.Nil {
		if err := sameCluster(ctx, tx, t.Memory.ClusterID); err != nil {
			return err
		}
	}

	if err := cluster.RecoverNodeIDs(ctx, tx, t.Memory); err != nil {
		return err
	}
	found, err := image.Read(ctx, tx)
	if err != nil {
		return err
	}

	switch {
	case !t.Reopens:
		return s.takeOver(ctx, tx, found, t, max(r.round.Known, r.round.Found))
	case hasBranched(found, t.Memory, r.round.Found):
		return s.recallBranch(ctx, tx, found, t, r.round.Known)
	}
	return s.takeOver(ctx, tx, found, t, r.round.Known)
}

// takeOver writes what t remembers and found lacks. known is the latest version that the hearing knew of before t.
func (s *Store) takeOver(ctx context.Context, tx pgx.Tx, found *metadata.Image, t metadata.Testimony,
	known int64) error {
	f := metadata.Recall(found, t, known)
	if f.Empty() {
		return nil
	}

	s.db.Logger.Warn("metadata database was told what it had forgotten", "version", t.Memory.Version,
		"version_before", found.Version, "topics_created", len(f.Topics), "topics_deleted", len(f.Deleted),
		"topics_renamed", len(f.Renamed), "topics_configured", len(f.Configs), "partitions", len(f.Partitions))
	if len(f.Diverged) > 0 {
		if err := s.recordLate(ctx, tx, found, f.Diverged); err != nil {
			return err
		}
	}
	return s.writeForgotten(ctx, tx, found, t.Memory, f)
}

// sameCluster refuses the memory of another cluster's broker.
func sameCluster(ctx context.Context, tx pgx.Tx, id uuid.UUID) error {
	var here *uuid.UUID
	err := tx.QueryRow(ctx, `SELECT (SELECT cluster_id FROM cluster)`).Scan(&here)
	if err == nil && here != nil && *here != id {
		err = fmt.Errorf("the metadata database belongs to cluster %s, this broker to %s", *here, id)
	}
	return err
}

// writeForgotten writes f, which memory has and found lacks. It keeps the order of locks: topics,
// then partitions.
func (s *Store) writeForgotten(ctx context.Context, tx pgx.Tx, found, memory *metadata.Image,
	f metadata.Forgotten) error {
	// Deletions come first, then renames: a topic that is created below may have the name of one.
	if len(f.Deleted) > 0 {
		if err := topics.RecoverRemoval(ctx, s.db, tx, f.Deleted); err != nil {
			return err
		}
	}
	if err := topics.RecoverHiding(ctx, s.db, tx, found, f.Renamed); err != nil {
		return err
	}
	if err := renameTopics(ctx, tx, f.Renamed); err != nil {
		return err
	}

	// Partitions that the database does not have are inserted first, and then get their state like
	// the others.
	partitions := slices.Clone(f.Partitions)
	var created []*metadata.Partition
	for _, t := range f.Topics {
		if err := topics.Insert(ctx, tx, t.ID, t.Name); err != nil {
			return err
		}
		created = append(created, t.Partitions...)
		partitions = append(partitions, t.Partitions...)
	}
	for _, p := range f.Partitions {
		if found.Partition(p.TopicPartition) == nil {
			created = append(created, p)
		}
	}
	if err := topics.InsertPartitions(ctx, tx, created); err != nil {
		return err
	}

	if err := recoverConfigs(ctx, tx, slices.Concat(f.Configs, f.Topics), memory, f.Defaults); err != nil {
		return err
	}

	if err := topics.RecoverFirstEpochs(ctx, tx, slices.Concat(f.Renamed, f.Topics)); err != nil {
		return err
	}
	if err := topics.RecoverKept(ctx, s.db, tx, f.Topics); err != nil {
		return err
	}
	if err := access.Recover(ctx, tx, f); err != nil {
		return err
	}
	if err := topics.SavePartitionStates(ctx, tx, partitions); err != nil {
		return err
	}
	if err := cluster.ClearFinalOffsets(ctx, tx, f.Partitions); err != nil {
		return err
	}
	return lowerLogStarts(ctx, tx, found, memory, f.Partitions)
}

// renameTopics gives topics of the database the names that these have.
func renameTopics(ctx context.Context, tx pgx.Tx, topics []*metadata.Topic) error {
	if len(topics) == 0 {
		return nil
	}

	var ids []metadata.TopicID
	var newNames []string
	for _, t := range topics {
		ids = append(ids, t.ID)
		newNames = append(newNames, t.Name)
	}

	// Two topics may have changed names. So all of them give up theirs first, for names that no
	// topic can have.
	var b pgx.Batch
	b.Queue(`UPDATE topic SET name = '/' || topic_id, name_norm = '/' || topic_id WHERE topic_id = ANY ($1)`, ids)
	b.Queue(`UPDATE topic SET name = c.name, name_norm = replace(c.name, '.', '_')
		FROM unnest($1::uuid[], $2::text[]) AS c (id, name) WHERE topic_id = c.id`, ids, newNames)
	return tx.SendBatch(ctx, &b).Close()
}

// recoverConfigs makes the configurations of topics what these say. With defaults, it also makes
// those of brokers and groups what memory has.
func recoverConfigs(ctx context.Context, tx pgx.Tx, ids []*metadata.Topic, memory *metadata.Image,
	defaults bool) error {
	var b pgx.Batch
	for _, t := range ids {
		b.Queue(`DELETE FROM topic_config WHERE topic_id = $1`, t.ID)
		b.Queue(`INSERT INTO topic_config (topic_id, name, value) SELECT $1, * FROM unnest($2::text[], $3::text[])`,
			t.ID, topics.ConfigNames(t.Configs), topics.ConfigValues(t.Configs))
	}

	if defaults {
		b.Queue(`DELETE FROM broker_config`)
		for id, c := range memory.BrokerConfigs {
			b.Queue(`INSERT INTO broker_config (broker_id, name, value)
				SELECT $1, * FROM unnest($2::text[], $3::text[])`,
				int32(id), topics.ConfigNames(c), topics.ConfigValues(c))
		}
		b.Queue(`DELETE FROM group_config`)
		for id, c := range memory.GroupConfigs {
			b.Queue(`INSERT INTO group_config (group_id, name, value)
				SELECT $1, * FROM unnest($2::text[], $3::text[])`, id, topics.ConfigNames(c), topics.ConfigValues(c))
		}
	}

	if b.Len() == 0 {
		return nil
	}
	return tx.SendBatch(ctx, &b).Close()
}

// reportLate takes in the report of a broker that comes when the history is settled already.
func (s *Store) reportLate(ctx context.Context, tx pgx.Tx, r History, t metadata.Testimony) error {
	if t.Memory == nil || t.Objects {
		return nil
	}

	// A broker may testify several times. Only its first memory is compared.
	changed := false
	if !slices.Contains(r.round.Heard, t.By) {
		var err error
		changed, err = s.reconcileLate(ctx, tx, r, t)
		if err != nil {
			return err
		}
	}

	if err := cluster.RecoverNodeIDs(ctx, tx, t.Memory); err != nil {
		return err
	}
	raised, err := cluster.RecoverLevel(ctx, tx, t.Memory)
	if err != nil {
		return err
	}

	// A broker accepts no lower version than it has seen.
	tag, err := tx.Exec(ctx, `UPDATE meta_version SET v = $1 WHERE v < $1`, t.Memory.Version)
	if err == nil && (changed || raised || tag.RowsAffected() > 0) {
		_, err = db.NextVersion(ctx, tx)
	}
	return err
}

// reconcileLate hears a broker that was away while the history was settled, and notes that it has
// testified. Its memory can be compared with the database only if it is of the history that was
// settled before this one. The result is true if the database was changed.
func (s *Store) reconcileLate(ctx context.Context, tx pgx.Tx, r History,
	t metadata.Testimony) (changed bool, err error) {
	switch {
	case t.Memory.History.ID == r.before:
		changed, err = s.compareLate(ctx, tx, r, t)
		if err != nil {
			return false, err
		}
	case t.Memory.Version > r.round.Known:
		s.db.Logger.Error("memory of the metadata came too late: acknowledged records may be lost",
			"version", t.Memory.Version, "hint", "the other brokers had agreed on a history without this broker")
	}

	r.round.Heard = r.round.Hear(metadata.Testimony{By: t.By}, r.now).Heard
	return changed, r.save(ctx, tx)
}

// compareLate writes what of a late memory still counts. It returns true if there was any.
func (s *Store) compareLate(ctx context.Context, tx pgx.Tx, r History, t metadata.Testimony) (changed bool, err error) {
	// What the database lacks may be in many tables. Locking them first keeps the order.
	if err := lockAll(ctx, tx); err != nil {
		return false, err
	}

	if err := s.transactions.Snapshot().ReplayLate(ctx, tx, r.round.OpenedAt); err != nil {
		return false, err
	}
	if changed, err = s.shares.Replay(ctx, tx, true); err != nil {
		return false, err
	}

	found, err := image.Read(ctx, tx)
	if err != nil {
		return false, err
	}
	f, lost, err := recallLate(ctx, tx, r, found, t)
	if err != nil {
		return false, err
	}

	if len(lost) > 0 {
		if err := s.recordLate(ctx, tx, found, lost); err != nil {
			return false, err
		}
		changed = true
	}

	if f.Empty() {
		return changed, nil
	}
	s.db.Logger.Warn("later changes of this broker taken over", "partitions", len(f.Partitions),
		"topics", len(f.Topics))

	if err := s.writeForgotten(ctx, tx, found, t.Memory, f); err != nil {
		return false, err
	}
	if len(f.Partitions) > 0 {
		if err := cluster.RemoveBucketAfterFailover(ctx, tx, f.Partitions); err != nil {
			return false, err
		}
	}

	// Topics that were created here count as settled, too: the next broker that comes late must not
	// bring them back when they are deleted.
	settled := f.Partitions
	for _, topic := range f.Topics {
		settled = append(settled, topic.Partitions...)
	}
	return true, saveSettledEpochs(ctx, tx, settled, t.Memory)
}

// recordLate stores the possible losses of partitions that went on without a broker that comes late, and aborts their
// transactions. Only its log knows the offsets, so the log start is the bound.
func (s *Store) recordLate(ctx context.Context, tx pgx.Tx, found *metadata.Image,
	lost []metadata.TopicPartition) error {
	s.db.Logger.Error("changes of partitions came too late: acknowledged records may be lost",
		"partitions", len(lost), "example", lost[0],
		"hint", "brokers that were away had acknowledged them, and the others went on")

	var all []losses.Loss
	for _, tp := range lost {
		affected, err := txn.AbortAfterLoss(ctx, tx, tp)
		if err != nil {
			return err
		}
		affected.Log(s.db.Logger)

		p := found.Partition(tp)
		all = append(all, losses.Loss{TopicID: tp.TopicID, Partition: tp.Partition, LeaderEpoch: p.LeaderEpoch,
			First: p.LogStartOffset, Cause: losses.Failover})
	}
	_, err := losses.Record(ctx, tx, all...)
	return err
}

// saveSettledEpochs notes up to which epoch the partitions were remembered that count now: the next
// broker that comes late may remember less.
func saveSettledEpochs(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition, memory *metadata.Image) error {
	var b pgx.Batch
	for _, p := range partitions {
		b.Queue(`INSERT INTO settled_partition (topic_id, partition, epoch) VALUES ($1, $2, $3)
			ON CONFLICT (topic_id, partition) DO UPDATE SET epoch = excluded.epoch`,
			p.TopicID, p.TopicPartition.Partition, memory.Partition(p.TopicPartition).PartitionEpoch)
	}
	if b.Len() == 0 {
		return nil
	}
	return tx.SendBatch(ctx, &b).Close()
}

// ReplayLate returns what of a late memory still counts, and the partitions of which it has changes
// that are lost. found is what the database has now.
func recallLate(ctx context.Context, tx pgx.Tx, r History, found *metadata.Image,
	t metadata.Testimony) (f metadata.Forgotten, lost []metadata.TopicPartition, err error) {
	epochs, err := readSettledEpochs(ctx, tx)
	if err != nil {
		return f, nil, err
	}

	settlement := metadata.Settlement{Version: r.version, Heard: r.round.Heard, Brokers: found.Brokers}
	for _, topic := range found.Topics {
		for _, p := range topic.Partitions {
			heard, old := epochs[p.TopicPartition]
			if !old {
				continue // it is younger than the settlement
			}
			next, gone := settlement.RecallLate(p, t.Memory.Partition(p.TopicPartition), heard)
			if gone {
				lost = append(lost, p.TopicPartition)
			}
			if next != p {
				f.Partitions = append(f.Partitions, next)
			}
		}
	}

	f.Topics = metadata.RecallTopics(found, t.Memory, r.round.Known, func(id metadata.TopicID) bool {
		_, old := epochs[metadata.TopicPartition{TopicID: id}]
		return old
	})
	return f, lost, nil
}

// readSettledEpochs reads which partition epochs the partitions had when the history was settled.
func readSettledEpochs(ctx context.Context, tx pgx.Tx) (map[metadata.TopicPartition]int32, error) {
	rows, err := tx.Query(ctx, `SELECT topic_id, partition, epoch FROM settled_partition`)
	if err != nil {
		return nil, err
	}

	out := map[metadata.TopicPartition]int32{}
	var tp metadata.TopicPartition
	var epoch int32
	_, err = pgx.ForEachRow(rows, []any{&tp.TopicID, &tp.Partition, &epoch},
		func() error { out[tp] = epoch; return nil })
	return out, err
}
