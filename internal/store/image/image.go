package image

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"varve/internal/config/feature"
	"varve/internal/store/db"
	"varve/metadata"
)

// ReadBrokers reads all brokers by id; locking is a locking clause or empty.
func ReadBrokers(ctx context.Context, q db.Querier, locking string) (map[metadata.BrokerID]*metadata.Broker, error) {
	rows, err := q.Query(ctx, selectBrokers+`ORDER BY broker_id `+locking)
	if err != nil {
		return nil, err
	}
	return ScanBrokers(rows)
}

// selectBrokers leaves out endpoints that an earlier registration told: a broker of a release that
// does not know them has registered since.
const selectBrokers = `SELECT broker_id, epoch, host, port, rack, dirs, fenced, in_shutdown,
	CASE WHEN endpoints_epoch = epoch THEN endpoints END,
	auto_id AND flags_epoch = epoch, CASE WHEN flags_epoch = epoch THEN cordoned END,
	broker_id::text IN (SELECT name FROM broker_config AS c WHERE c.broker_id = ` + DrainingID + `) FROM broker `

// UncomparedID is the id in broker_config under which brokers note that they have started without comparing the
// database with the bucket's newest backup. Each setting is named after the time of a start, and has the version then.
const UncomparedID metadata.BrokerID = -8

// DrainingID is the id in broker_config whose settings are named after the draining brokers. Unlike
// a broker's row, these are written back after Postgres has lost commits, by released versions too.
const DrainingID = "-4"

// storedEndpoint is one element of the column broker.endpoints.
// It also has the broker's level: the released versions replace or outdate this column when they
// register, so no level outlives a downgrade.
type storedEndpoint struct {
	Listener string            `json:"listener"`
	Host     string            `json:"host"`
	Port     int32             `json:"port"`
	Security metadata.Security `json:"security"`
	MaxLevel feature.Level     `json:"max_feature_level,omitempty"`
}

// EncodeEndpoints returns the value of the column broker.endpoints: null if there are none.
func EncodeEndpoints(b *metadata.Broker) ([]byte, error) {
	if len(b.Endpoints) == 0 {
		return nil, nil
	}

	stored := make([]storedEndpoint, len(b.Endpoints))
	for i, e := range b.Endpoints {
		stored[i] = storedEndpoint{e.Listener, e.Host, e.Port, e.Security, b.MaxFeatureLevel}
	}
	return json.Marshal(stored)
}

// ScanBrokers reads rows with the columns of selectBrokers.
func ScanBrokers(rows pgx.Rows) (map[metadata.BrokerID]*metadata.Broker, error) {
	brokers := map[metadata.BrokerID]*metadata.Broker{}
	var b metadata.Broker
	var endpoints []storedEndpoint
	row := []any{&b.ID, &b.Epoch, &b.Host, &b.Port, &b.Rack, &b.Dirs, &b.Fenced, &b.InShutdown, &endpoints,
		&b.AutoID, &b.Cordoned, &b.Draining}

	_, err := pgx.ForEachRow(rows, row, func() error {
		broker := b
		for _, e := range endpoints {
			broker.Endpoints = append(broker.Endpoints,
				metadata.Endpoint{Listener: e.Listener, Host: e.Host, Port: e.Port, Security: e.Security})
			broker.MaxFeatureLevel = e.MaxLevel
		}
		brokers[b.ID] = &broker
		b.Dirs, b.Cordoned = nil, nil
		endpoints = nil
		return nil
	})
	return brokers, err
}

// Queries for the parts of an image.
const (
	selectTopics        = `SELECT topic_id, name, first_epochs FROM topic `
	SelectTopicConfigs  = `SELECT topic_id, c.name, c.value FROM topic_config AS c `
	selectBrokerConfigs = `SELECT broker_id, name, value FROM broker_config `
	SelectShards        = `SELECT owner, epoch FROM coordinator_shard WHERE kind = 'group' ORDER BY shard`
)

func scanTopics(rows pgx.Rows, im *metadata.Image) error {
	var id metadata.TopicID
	var name string
	var firstEpochs []int32
	_, err := pgx.ForEachRow(rows, []any{&id, &name, &firstEpochs}, func() error {
		t := &metadata.Topic{ID: id, Name: name, Configs: map[string]string{}, FirstEpochs: firstEpochs}
		firstEpochs = nil
		im.Topics[id] = t
		im.ByName[name] = t
		return nil
	})
	return err
}

func scanTopicConfigs(rows pgx.Rows, im *metadata.Image) error {
	var id metadata.TopicID
	var name, value string
	_, err := pgx.ForEachRow(rows, []any{&id, &name, &value}, func() error {
		if t := im.Topics[id]; t != nil {
			t.Configs[name] = value
		}
		return nil
	})
	return err
}

// ScanConfigs reads settings by their owner.
func ScanConfigs[K comparable](rows pgx.Rows, configs map[K]map[string]string) error {
	var owner K
	var name, value string
	_, err := pgx.ForEachRow(rows, []any{&owner, &name, &value}, func() error {
		if configs[owner] == nil {
			configs[owner] = map[string]string{}
		}
		configs[owner][name] = value
		return nil
	})
	return err
}

// ReadPartitions calls f for each partition that clause (WHERE, ORDER BY, locking) selects.
func ReadPartitions(ctx context.Context, q db.Querier, clause string, args []any,
	f func(*metadata.Partition) error) error {
	rows, err := q.Query(ctx, selectPartitions+clause, args...)
	if err != nil {
		return err
	}
	return scanPartitions(rows, f)
}

// selectPartitions selects some sets as NULL if they are empty, which they nearly always are: then
// there is nothing to convert, in perhaps many thousand rows.
const selectPartitions = `SELECT topic_id, partition, leader, leader_epoch, partition_epoch, replicas, isr, dirs,
	recovery, log_start_offset, bucket_in_sync, coalesce(compacted_offset, 0),
	nullif(elr, '{}'), nullif(last_known_elr, '{}'), nullif(adding, '{}'), nullif(removing, '{}'),
	CASE WHEN move_replicas = replicas AND adding || removing <> '{}' THEN move_reason ELSE '' END FROM partition `

func scanPartitions(rows pgx.Rows, f func(*metadata.Partition) error) error {
	var p metadata.Partition
	var replicas, isr, elr, lastKnown, adding, removing []int32
	dirs := (*pgtype.FlatArray[metadata.DirID])(&p.Dirs) // spares pgx reflection
	fields := []any{&p.TopicID, &p.TopicPartition.Partition, &p.Leader, &p.LeaderEpoch, &p.PartitionEpoch, &replicas,
		&isr, dirs, &p.Recovery, &p.LogStartOffset, &p.BucketInSync, &p.CompactedOffset, &elr, &lastKnown, &adding,
		&removing, &p.MoveReason}
	_, err := pgx.ForEachRow(rows, fields, func() error {
		row := p
		row.Replicas = db.BrokerIDs(replicas)
		row.ISR = db.BrokerIDs(isr)
		row.ELR = db.BrokerIDs(elr)
		row.LastKnownELR = db.BrokerIDs(lastKnown)
		row.Adding = db.BrokerIDs(adding)
		row.Removing = db.BrokerIDs(removing)

		replicas = nil
		isr = nil
		elr = nil
		lastKnown = nil
		adding = nil
		removing = nil
		p.Dirs = nil
		return f(&row)
	})
	return err
}

// LockPartitions reads and locks partitions FOR UPDATE in key order.
func LockPartitions(ctx context.Context, tx pgx.Tx, where string, args ...any) ([]*metadata.Partition, error) {
	var out []*metadata.Partition
	err := ReadPartitions(ctx, tx, where+` ORDER BY topic_id, partition FOR UPDATE`, args,
		func(p *metadata.Partition) error {
			out = append(out, p)
			return nil
		})
	return out, err
}

// ReadShards reads the owners and epochs of the coordinator shards.
func ReadShards(ctx context.Context, q db.Querier) ([]metadata.Shard, error) {
	rows, err := q.Query(ctx, SelectShards)
	if err != nil {
		return nil, err
	}
	return ScanShards(rows)
}

// ScanShards reads the rows of SelectShards.
func ScanShards(rows pgx.Rows) ([]metadata.Shard, error) {
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (s metadata.Shard, err error) {
		err = row.Scan(&s.Owner, &s.Epoch)
		return s, err
	})
}

// LockSome locks the partitions tps, or all if tps is nil. Those that do not exist are left out.
func LockSome(ctx context.Context, tx pgx.Tx, tps []metadata.TopicPartition) ([]*metadata.Partition, error) {
	if tps == nil {
		return LockPartitions(ctx, tx, ``)
	}
	topics := make([]metadata.TopicID, len(tps))
	indexes := make([]int32, len(tps))
	for i, tp := range tps {
		topics[i] = tp.TopicID
		indexes[i] = tp.Partition
	}
	return LockPartitions(ctx, tx, `WHERE (topic_id, partition) IN (SELECT * FROM unnest($1::uuid[], $2::int[]))`,
		topics, indexes)
}

// BrokersByID indexes brokers by their ids.
type BrokersByID = map[metadata.BrokerID]*metadata.Broker
