package topics

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// topicsAtOnce is how many topics one transaction creates. It holds the brokers, and nobody can be
// fenced, nor others elected, until it ends.
const topicsAtOnce = 20

// CreateTopics creates topics; index i of the result belongs to topic i. Errors per topic:
// TOPIC_ALREADY_EXISTS, INVALID_TOPIC_EXCEPTION when the name collides with another ('.' counts as
// '_'), INVALID_REPLICA_ASSIGNMENT when a replica is not registered or no replica of a partition is
// live; and whatever ended the work after others were created. validateOnly checks all of it and
// changes nothing.
func (s *Store) CreateTopics(ctx context.Context, topics []metadata.NewTopic,
	validateOnly bool) ([]metadata.CreatedTopic,
	error) {
	out := make([]metadata.CreatedTopic, len(topics))

	// In the order of names, so that two creators of several topics do not wait for each other.
	order := make([]int, len(topics))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return strings.Compare(topics[a].Name, topics[b].Name) })

	var failure error
	for some := range slices.Chunk(order, topicsAtOnce) {
		if failure == nil {
			failure = s.createSome(ctx, topics, some, validateOnly, out)
		}
		if failure != nil && some[0] == order[0] {
			return nil, failure
		}
		for _, i := range some {
			if failure != nil {
				out[i] = metadata.CreatedTopic{Err: failure}
			}
		}
	}
	return out, nil
}

// createSome creates the topics with these indexes in one transaction, and writes their outcomes to
// out.
func (s *Store) createSome(ctx context.Context, topics []metadata.NewTopic, indexes []int, validateOnly bool,
	out []metadata.CreatedTopic) error {
	return s.db.Change(ctx, db.AdminOp("create topics"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}

		// Only an error of Postgres ends the transaction. One that has a Kafka code is about its
		// topic alone, and comes before anything of that topic is written.
		changed := false
		for _, i := range indexes {
			out[i] = metadata.CreatedTopic{}
			out[i].ID, err = createTopic(ctx, tx, topics[i], brokers)
			var kafka *kerr.Error
			if errors.As(err, &kafka) {
				out[i].Err = err
				continue
			}
			if err != nil {
				return false, err
			}
			changed = true
		}
		if validateOnly {
			return false, db.ErrRollback
		}
		return changed, nil
	})
}

func createTopic(ctx context.Context, tx pgx.Tx, t metadata.NewTopic,
	brokers map[metadata.BrokerID]*metadata.Broker) (metadata.TopicID, error) {
	id := uuid.New()
	partitions, err := NewPartitions(id, 0, t.Assignment, brokers)
	if err != nil {
		return uuid.Nil, err
	}

	for k, v := range t.Configs {
		if !storable(k) || !storable(v) {
			return uuid.Nil, kafkaerr.New(kerr.InvalidConfig, "%q of topic %s is not valid UTF-8", k, t.Name)
		}
	}

	if err := Insert(ctx, tx, id, t.Name); err != nil {
		return uuid.Nil, err
	}
	for k, v := range t.Configs {
		if _, err := tx.Exec(ctx, `INSERT INTO topic_config (topic_id, name, value) VALUES ($1, $2, $3)`, id, k,
			v); err != nil {
			return uuid.Nil, err
		}
	}
	if err := InsertPartitions(ctx, tx, partitions); err != nil || !t.Manual {
		return id, err
	}
	return id, cluster.MarkPlaced(ctx, tx, partitions)
}

// storable reports whether Postgres can keep s as text.
func storable(s string) bool { return utf8.ValidString(s) && !strings.ContainsRune(s, 0) }

// Insert adds the row of a topic, and fails if its name is taken.
func Insert(ctx context.Context, tx pgx.Tx, id metadata.TopicID, name string) error {
	if !storable(name) {
		return kafkaerr.New(kerr.InvalidTopicException, "%q", name)
	}

	// ON CONFLICT waits for another creator of the name and does not abort the transaction.
	tag, err := tx.Exec(ctx, `INSERT INTO topic (topic_id, name, name_norm) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`,
		id, name, strings.ReplaceAll(name, ".", "_"))
	if err != nil || tag.RowsAffected() > 0 {
		return err
	}

	// Kafka's metrics do not tell '.' from '_', so the name that is taken may differ.
	var other string
	err = tx.QueryRow(ctx, `SELECT name FROM topic WHERE name_norm = $1`,
		strings.ReplaceAll(name, ".", "_")).Scan(&other)
	if err == nil && other != name {
		return kafkaerr.New(kerr.InvalidTopicException, "topic %q collides with existing topic %q", name, other)
	}
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return err
	}
	return kafkaerr.New(kerr.TopicAlreadyExists, "topic %q", name)
}

// NewPartitions returns partitions [from, from+len(assignment)) of topic id: led by the first live
// replica, with all live ones in the ISR.
func NewPartitions(id metadata.TopicID, from int, assignment [][]metadata.BrokerID,
	brokers map[metadata.BrokerID]*metadata.Broker) ([]*metadata.Partition, error) {
	out := make([]*metadata.Partition, 0, len(assignment))
	for i, replicas := range assignment {
		p := &metadata.Partition{
			TopicPartition: metadata.TopicPartition{TopicID: id, Partition: int32(from + i)},
			Replicas:       replicas,
			Dirs:           make([]metadata.DirID, len(replicas)),
		}
		for r, b := range replicas {
			if brokers[b] == nil {
				return nil, kafkaerr.New(kerr.InvalidReplicaAssignment, "partition %d: broker %d is not registered",
					from+i, b)
			}

			// A new partition has no records, so every live replica is in sync.
			if metadata.Electable(p, r, brokers) {
				p.ISR = append(p.ISR, b)
			}
		}
		if len(p.ISR) == 0 {
			return nil, kafkaerr.New(kerr.InvalidReplicaAssignment, "partition %d: none of brokers %v is live",
				from+i, replicas)
		}
		p.Leader = p.ISR[0]
		out = append(out, p)
	}
	return out, nil
}

// InsertPartitions adds the rows of new partitions.
func InsertPartitions(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition) error {
	columns := []string{"topic_id", "partition", "leader", "replicas", "isr", "dirs"}
	row := func(i int) ([]any, error) {
		p := partitions[i]
		return []any{p.TopicID, p.TopicPartition.Partition, int32(p.Leader), db.Int32s(p.Replicas), db.Int32s(p.ISR),
			p.Dirs}, nil
	}

	_, err := tx.CopyFrom(ctx, pgx.Identifier{"partition"}, columns, pgx.CopyFromSlice(len(partitions), row))
	if err != nil {
		return err
	}
	return cluster.AddBucketToNew(ctx, tx, partitions)
}

// findTopic returns the id of an existing topic, Nil when there is none.
func findTopic(ctx context.Context, q db.Querier, ref metadata.TopicRef) (id metadata.TopicID, err error) {
	switch {
	case ref.ID != uuid.Nil:
		err = q.QueryRow(ctx, `SELECT topic_id FROM topic WHERE topic_id = $1`, ref.ID).Scan(&id)
	case storable(ref.Name):
		err = q.QueryRow(ctx, `SELECT topic_id FROM topic WHERE name = $1`, ref.Name).Scan(&id)
	}
	if errors.Is(err, pgx.ErrNoRows) {
		return uuid.Nil, nil
	}
	return id, err
}

// Unknown returns the Kafka error for a topic that does not exist.
func Unknown(ref metadata.TopicRef) error {
	if ref.Name == "" {
		return kafkaerr.New(kerr.UnknownTopicID, "%s", ref.ID)
	}
	return kafkaerr.New(kerr.UnknownTopicOrPartition, "topic %q", ref.Name)
}

// lockTopic locks a topic by name FOR UPDATE.
func lockTopic(ctx context.Context, tx pgx.Tx, name string) (id metadata.TopicID, err error) {
	if storable(name) {
		err = tx.QueryRow(ctx, `SELECT topic_id FROM topic WHERE name = $1 FOR UPDATE`, name).Scan(&id)
	}
	if errors.Is(err, pgx.ErrNoRows) || (err == nil && id == uuid.Nil) {
		return uuid.Nil, Unknown(metadata.TopicRef{Name: name})
	}
	return id, err
}

// AddPartitions adds partitions [from, from+len(added)) to a topic. With validateOnly it checks all
// of it and changes nothing.
//
// It fails with UNKNOWN_TOPIC_OR_PARTITION; with INVALID_PARTITIONS if the topic does not have from
// partitions now; and with INVALID_REPLICA_ASSIGNMENT as CreateTopics, or if the replication factor
// is not that of partition 0.
func (s *Store) AddPartitions(ctx context.Context, topic string, added [][]metadata.BrokerID, from int,
	validateOnly bool) error {
	return s.addPartitions(ctx, topic, added, from, validateOnly, false)
}

// AddManualPartitions is AddPartitions with replicas that a client has chosen (metadata.NewTopic.Manual).
func (s *Store) AddManualPartitions(ctx context.Context, topic string, added [][]metadata.BrokerID, from int,
	validateOnly bool) error {
	return s.addPartitions(ctx, topic, added, from, validateOnly, true)
}

func (s *Store) addPartitions(ctx context.Context, topic string, added [][]metadata.BrokerID, from int,
	validateOnly, manual bool) error {
	return s.db.Change(ctx, db.AdminOp("add partitions"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		id, err := lockTopic(ctx, tx, topic)
		if err != nil {
			return false, err
		}

		// Replicas that a reassignment removes do not count for the replication factor.
		var count, factor int
		err = tx.QueryRow(ctx,
			`SELECT count(*), max(cardinality(replicas) - cardinality(removing)) FILTER (WHERE partition = 0)
			FROM partition WHERE topic_id = $1`, id).Scan(&count, &factor)
		if err != nil {
			return false, err
		}
		if count != from {
			return false, kafkaerr.New(kerr.InvalidPartitions, "topic %s has %d partitions now, not %d", topic, count,
				from)
		}

		for i, replicas := range added {
			if len(replicas) != factor {
				return false, kafkaerr.New(kerr.InvalidReplicaAssignment,
					"partition %d has %d replicas, the topic's replication factor is %d", from+i, len(replicas), factor)
			}
		}

		partitions, err := NewPartitions(id, from, added, brokers)
		if err != nil {
			return false, err
		}
		if err := InsertPartitions(ctx, tx, partitions); err != nil {
			return false, err
		}
		if validateOnly {
			return false, db.ErrRollback
		}
		if manual {
			return true, cluster.MarkPlaced(ctx, tx, partitions)
		}
		return true, nil
	})
}

// SavePartitionStates writes the states of partitions, and their log starts, which
// image.SavePartitions leaves alone.
func SavePartitionStates(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition) error {
	if err := image.SavePartitions(ctx, tx, partitions); err != nil {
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

// ConfigNames returns the names of configs, sorted.
func ConfigNames(configs map[string]string) []string { return slices.Sorted(maps.Keys(configs)) }

// ConfigValues are in the order of names.
func ConfigValues(configs map[string]string) (out []string) {
	for _, name := range ConfigNames(configs) {
		out = append(out, configs[name])
	}
	return out
}

// InsertFound adds a topic with unlimited retention, for records that exist already.
func InsertFound(ctx context.Context, tx pgx.Tx, id metadata.TopicID, name string) error {
	if err := Insert(ctx, tx, id, name); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `INSERT INTO topic_config (topic_id, name, value)
		VALUES ($1, 'retention.ms', '-1'), ($1, 'retention.bytes', '-1')`, id)
	return err
}
