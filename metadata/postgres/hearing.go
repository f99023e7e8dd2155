package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// Testify takes in what a broker remembers of a database that may have lost commits. It returns
// true if the history is settled, by this testimony or before it. Until it is, no change of the
// metadata is accepted. Repeating a testimony is harmless. metadata.Hearing has the rules.
//
// A broker may come when the history is settled already. If it remembers the history before that
// one, its memory is compared, too.
func (s *Store) Testify(ctx context.Context, t metadata.Testimony) (settled bool, err error) {
	// Connections to the server that was the primary before may still work, and that server may
	// still take writes.
	if t.Memory != nil {
		s.work.Reset()
		s.leases.Reset()
	}

	err = s.update(ctx, brokerOp("testify in a hearing"), func(ctx context.Context, tx pgx.Tx) error {
		r, err := readRecord(ctx, tx)
		if err != nil {
			return err
		}
		reopened, err := r.reopen(ctx, tx, t)
		if err != nil {
			return err
		}

		// A server that does not tell its history has none to agree on.
		settled = (r.settled == r.server || r.server == "") && !reopened
		if settled {
			return s.testifyLate(ctx, tx, r, t)
		}

		// The first testimony about what the server writes now opens the hearing.
		if r.opened != r.server || reopened {
			r, err = openHearing(ctx, tx, r)
			if err != nil {
				return err
			}
		}

		// Both settling the history and writing what it lacks touch rows of many tables. Locking
		// all of them first keeps the order of locks.
		next := r.hearing.Hear(t, r.now)
		if next.Over(r.now) || t.Memory != nil {
			if err := lockAll(ctx, tx); err != nil {
				return err
			}
		}
		if err := s.recall(ctx, tx, r, t); err != nil {
			return err
		}
		if t.Memory != nil && !t.Objects {
			if err := s.transactions.all().recall(ctx, tx, r.hearing.OpenedAt); err != nil {
				return err
			}
		}

		// Only a memory raises Known.
		if next.Known > r.hearing.Known {
			r.known = t.Memory.History.ID
		}
		r.hearing = next
		if err := r.save(ctx, tx); err != nil || !next.Over(r.now) {
			return err
		}
		settled = true
		return r.settleHistory(ctx, tx)
	})
	return settled && err == nil, err
}

// record is the row of table history, locked, and what goes with it.
type record struct {
	server  string // the history that the server writes
	settled string // the one that the brokers have agreed on
	opened  string // the one that hearing is about
	id      uuid.UUID
	before  uuid.UUID
	known   uuid.UUID // the history that the latest memory is of
	version int64     // of the settlement
	hearing metadata.Hearing
	now     time.Time
}

// readRecord locks the row before anything else, so that one testimony comes after the other.
func readRecord(ctx context.Context, tx pgx.Tx) (r record, err error) {
	var awaited, heard []int32
	row := tx.QueryRow(ctx,
		`SELECT server_history(), server, opened, history_id, before_id, known_id, settled_version,
			greatest(opened_at, 'epoch'), found_version, known_version, awaited, heard, attested,
			greatest(objected_until, 'epoch'), clock_timestamp()
		FROM history FOR UPDATE`)
	err = row.Scan(&r.server, &r.settled, &r.opened, &r.id, &r.before, &r.known, &r.version, &r.hearing.OpenedAt,
		&r.hearing.Found, &r.hearing.Known, &awaited, &heard, &r.hearing.Attested, &r.hearing.ObjectedUntil, &r.now)
	r.hearing.Awaited = brokerIDs(awaited)
	r.hearing.Heard = brokerIDs(heard)
	return r, err
}

// reopen opens the settled history again if t remembers a later version of it than the database
// has: somebody has put an earlier state back. Then no change is accepted until the brokers have
// agreed anew. It returns true if it did so.
func (r record) reopen(ctx context.Context, tx pgx.Tx, t metadata.Testimony) (bool, error) {
	if !t.Reopens || t.Memory == nil || r.server == "" || r.settled != r.server || t.Memory.History.ID != r.id {
		return false, nil
	}
	tag, err := tx.Exec(ctx,
		`UPDATE history SET server = 'put back: ' || server WHERE (SELECT v FROM meta_version) < $1`, t.Memory.Version)
	return tag.RowsAffected() > 0, err
}

// openHearing returns r with a new hearing, about what the server writes now.
func openHearing(ctx context.Context, tx pgx.Tx, r record) (record, error) {
	brokers, err := readBrokers(ctx, tx, ``)
	if err != nil {
		return r, err
	}
	var version int64
	if err := tx.QueryRow(ctx, `SELECT v FROM meta_version`).Scan(&version); err != nil {
		return r, err
	}

	r.opened = r.server
	r.known = r.id
	r.hearing = metadata.OpenHearing(version, brokers, r.now)
	return r, nil
}

// save writes how far the hearing has come.
func (r record) save(ctx context.Context, tx pgx.Tx) error {
	h := r.hearing
	_, err := tx.Exec(ctx,
		`UPDATE history SET opened = $1, opened_at = $2, found_version = $3, known_version = $4, awaited = $5,
			heard = $6, attested = $7, objected_until = $8, known_id = $9`,
		r.opened, h.OpenedAt, h.Found, h.Known, int32s(h.Awaited), int32s(h.Heard), h.Attested, h.ObjectedUntil,
		r.known)
	return err
}

// settleHistory makes what the server writes the history that the brokers agree on. It has
// everything begin new epochs: the lost commits may have given out some that nobody remembers.
func (r record) settleHistory(ctx context.Context, tx pgx.Tx) error {
	floor := metadata.EpochFloor(r.now)
	_, err := tx.Exec(ctx,
		`UPDATE history SET server = opened, before_id = known_id, history_id = gen_random_uuid(),
			settled_at = clock_timestamp(), settled_version = (SELECT greatest(v, $1) + $2 FROM meta_version)`,
		max(r.hearing.Known, int64(floor)), metadata.EpochGap)
	if err != nil {
		return err
	}

	// A broker that comes late is compared with the partitions as they are before their epochs
	// rise.
	for _, sql := range []string{`DELETE FROM settled_partition`,
		`INSERT INTO settled_partition SELECT topic_id, partition, partition_epoch FROM partition`} {
		if _, err := tx.Exec(ctx, sql); err != nil {
			return err
		}
	}
	if err := raiseAll(ctx, tx, floor, metadata.EpochGap); err != nil {
		return err
	}

	// No more testimonies are awaited. So it is known which transactions are decided.
	if _, err := tx.Exec(ctx, commitDecidedOffsets, int16(metadata.Committed)); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, dropDecidedOffsets, withoutDecision); err != nil {
		return err
	}

	// nextVersion adds the one that is missing here.
	if _, err := tx.Exec(ctx, `UPDATE meta_version SET v = (SELECT settled_version - 1 FROM history)`); err != nil {
		return err
	}
	_, err = nextVersion(ctx, tx)
	return err
}

// recall writes what the database has forgotten and t remembers.
func (s *Store) recall(ctx context.Context, tx pgx.Tx, r record, t metadata.Testimony) error {
	if t.Memory == nil || t.Objects {
		return nil
	}
	if t.Memory.ClusterID != uuid.Nil {
		if err := sameCluster(ctx, tx, t.Memory.ClusterID); err != nil {
			return err
		}
	}

	found, err := readAll(ctx, tx)
	if err != nil {
		return err
	}
	f := metadata.Recall(found, t, r.hearing.Known)
	if f.Empty() {
		return nil
	}

	s.cfg.Logger.Warn("metadata database was told what it had forgotten", "version", t.Memory.Version,
		"version_before", r.hearing.Found, "topics_created", len(f.Topics), "topics_deleted", len(f.Deleted),
		"topics_renamed", len(f.Renamed), "topics_configured", len(f.Configs), "partitions", len(f.Partitions))
	return s.remember(ctx, tx, found, t.Memory, f)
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

// readAll reads all metadata as this transaction sees it.
func readAll(ctx context.Context, tx pgx.Tx) (*metadata.Image, error) {
	im := &metadata.Image{GroupConfigs: map[string]map[string]string{}}
	return im, (&loader{}).load(ctx, tx, im)
}

// remember writes f, which memory has and found lacks. It keeps the order of locks: topics, then
// partitions.
func (s *Store) remember(ctx context.Context, tx pgx.Tx, found, memory *metadata.Image, f metadata.Forgotten) error {
	// Deletions come first, then renames: a topic that is created below may have the name of one.
	if len(f.Deleted) > 0 {
		if err := s.rememberRemoval(ctx, tx, f.Deleted); err != nil {
			return err
		}
	}
	if err := s.rememberHiding(ctx, tx, found, f.Renamed); err != nil {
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
		if err := insertTopic(ctx, tx, t.ID, t.Name); err != nil {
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
	if err := insertPartitions(ctx, tx, created); err != nil {
		return err
	}

	if err := rememberConfigs(ctx, tx, slices.Concat(f.Configs, f.Topics), memory, f.Defaults); err != nil {
		return err
	}

	if err := rememberFirstEpochs(ctx, tx, slices.Concat(f.Renamed, f.Topics)); err != nil {
		return err
	}
	if err := s.rememberKept(ctx, tx, f.Topics); err != nil {
		return err
	}
	if err := rememberAccess(ctx, tx, f); err != nil {
		return err
	}
	return rememberPartitions(ctx, tx, partitions)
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

// rememberPartitions writes the states of partitions, and their log starts, which savePartitions
// leaves alone.
func rememberPartitions(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition) error {
	if err := savePartitions(ctx, tx, partitions); err != nil {
		return err
	}

	var b pgx.Batch
	for _, p := range partitions {
		if p.LogStartOffset > 0 {
			b.Queue(`UPDATE partition SET log_start_offset = greatest(log_start_offset, $3)
				WHERE topic_id = $1 AND partition = $2`,
				p.TopicID, p.TopicPartition.Partition, p.LogStartOffset)
		}
	}
	if b.Len() == 0 {
		return nil
	}
	return tx.SendBatch(ctx, &b).Close()
}

// rememberConfigs makes the configurations of topics what these say. With defaults, it also makes
// those of brokers and groups what memory has.
func rememberConfigs(ctx context.Context, tx pgx.Tx, topics []*metadata.Topic, memory *metadata.Image,
	defaults bool) error {
	var b pgx.Batch
	for _, t := range topics {
		b.Queue(`DELETE FROM topic_config WHERE topic_id = $1`, t.ID)
		b.Queue(`INSERT INTO topic_config (topic_id, name, value) SELECT $1, * FROM unnest($2::text[], $3::text[])`,
			t.ID, names(t.Configs), values(t.Configs))
	}

	if defaults {
		b.Queue(`DELETE FROM broker_config`)
		for id, c := range memory.BrokerConfigs {
			b.Queue(`INSERT INTO broker_config (broker_id, name, value)
				SELECT $1, * FROM unnest($2::text[], $3::text[])`, int32(id), names(c), values(c))
		}
		b.Queue(`DELETE FROM group_config`)
		for id, c := range memory.GroupConfigs {
			b.Queue(`INSERT INTO group_config (group_id, name, value)
				SELECT $1, * FROM unnest($2::text[], $3::text[])`, id, names(c), values(c))
		}
	}

	if b.Len() == 0 {
		return nil
	}
	return tx.SendBatch(ctx, &b).Close()
}

func names(configs map[string]string) []string { return slices.Sorted(maps.Keys(configs)) }

// values are in the order of names.
func values(configs map[string]string) (out []string) {
	for _, name := range names(configs) {
		out = append(out, configs[name])
	}
	return out
}

// testifyLate takes in the testimony of a broker that comes when the history is settled already.
func (s *Store) testifyLate(ctx context.Context, tx pgx.Tx, r record, t metadata.Testimony) error {
	if t.Memory == nil || t.Objects {
		return nil
	}

	// A broker may testify several times. Only its first memory is compared.
	changed := false
	if !slices.Contains(r.hearing.Heard, t.By) {
		var err error
		changed, err = s.hearLate(ctx, tx, r, t)
		if err != nil {
			return err
		}
	}

	raised, err := recallLevel(ctx, tx, t.Memory)
	if err != nil {
		return err
	}

	// A broker accepts no lower version than it has seen.
	tag, err := tx.Exec(ctx, `UPDATE meta_version SET v = $1 WHERE v < $1`, t.Memory.Version)
	if err == nil && (changed || raised || tag.RowsAffected() > 0) {
		_, err = nextVersion(ctx, tx)
	}
	return err
}

// hearLate hears a broker that was away while the history was settled, and notes that it has
// testified. Its memory can be compared with the database only if it is of the history that was
// settled before this one. The result is true if the database was changed.
func (s *Store) hearLate(ctx context.Context, tx pgx.Tx, r record, t metadata.Testimony) (changed bool, err error) {
	switch {
	case t.Memory.History.ID == r.before:
		changed, err = s.compareLate(ctx, tx, r, t)
		if err != nil {
			return false, err
		}
	case t.Memory.Version > r.hearing.Known:
		s.cfg.Logger.Error("memory of the metadata came too late: acknowledged records may be lost",
			"version", t.Memory.Version, "hint", "the other brokers had agreed on a history without this broker")
	}

	r.hearing.Heard = r.hearing.Hear(metadata.Testimony{By: t.By}, r.now).Heard
	return changed, r.save(ctx, tx)
}

// compareLate writes what of a late memory still counts. It returns true if there was any.
func (s *Store) compareLate(ctx context.Context, tx pgx.Tx, r record, t metadata.Testimony) (changed bool, err error) {
	// What the database lacks may be in many tables. Locking them first keeps the order.
	if err := lockAll(ctx, tx); err != nil {
		return false, err
	}

	if err := s.transactions.all().recallLate(ctx, tx, r.hearing.OpenedAt); err != nil {
		return false, err
	}

	found, err := readAll(ctx, tx)
	if err != nil {
		return false, err
	}
	f, lost, err := recallLate(ctx, tx, r, found, t)
	if err != nil {
		return false, err
	}

	if len(lost) > 0 {
		s.cfg.Logger.Error("changes of partitions came too late: acknowledged records may be lost",
			"partitions", len(lost), "example", lost[0],
			"hint", "brokers that were away had acknowledged them, and the others went on")
	}

	if f.Empty() {
		return false, nil
	}
	s.cfg.Logger.Warn("later changes of this broker taken over", "partitions", len(f.Partitions),
		"topics", len(f.Topics))

	if err := s.remember(ctx, tx, found, t.Memory, f); err != nil {
		return false, err
	}

	// Topics that were created here count as settled, too: the next broker that comes late must not
	// bring them back when they are deleted.
	settled := f.Partitions
	for _, topic := range f.Topics {
		settled = append(settled, topic.Partitions...)
	}
	return true, saveSettledEpochs(ctx, tx, settled, t.Memory)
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

// recallLate returns what of a late memory still counts, and the partitions of which it has changes
// that are lost. found is what the database has now.
func recallLate(ctx context.Context, tx pgx.Tx, r record, found *metadata.Image,
	t metadata.Testimony) (f metadata.Forgotten, lost []metadata.TopicPartition, err error) {
	epochs, err := readSettledEpochs(ctx, tx)
	if err != nil {
		return f, nil, err
	}

	settlement := metadata.Settlement{Version: r.version, Heard: r.hearing.Heard, Brokers: found.Brokers}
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

	f.Topics = metadata.RecallTopics(found, t.Memory, r.hearing.Known, func(id metadata.TopicID) bool {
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
