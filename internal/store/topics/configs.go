package topics

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// AlterConfigs sets and removes configurations of one resource, all or none. With replaceAll it
// also removes what edits do not name, as Kafka's old AlterConfigs API does. The caller has checked
// names and values.
//
// It fails with UNKNOWN_TOPIC_OR_PARTITION if there is no such topic, and with
// INVALID_UPDATE_VERSION if an edit was made for another value than the setting has by now.
func (s *Store) AlterConfigs(ctx context.Context, res metadata.ConfigResource, edits []metadata.ConfigEdit,
	replaceAll bool) error {
	return s.db.Change(ctx, db.AdminOp("alter configs"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		table, err := lockConfigs(ctx, tx, res)
		if err != nil {
			return false, err
		}

		if replaceAll {
			if err := table.clear(ctx, tx); err != nil {
				return false, err
			}
		}
		for _, e := range edits {
			if config.IsReserved(e.Name) {
				return false, kafkaerr.New(kerr.InvalidConfig, "Only varve mirror changes %s.", e.Name)
			}
			if err := table.apply(ctx, tx, e); err != nil {
				return false, err
			}
		}

		// Which replicas are eligible to lead depends on min.insync.replicas, which groups do not
		// have.
		mayAlterMinISR := res.Group == "" && (replaceAll ||
			slices.ContainsFunc(edits, func(e metadata.ConfigEdit) bool { return e.Name == cluster.MinISRSetting }))
		if mayAlterMinISR {
			return true, clearELR(ctx, tx, table)
		}
		return true, nil
	})
}

// ReplaceConfigs gives a locked topic exactly these settings, reserved ones included.
func ReplaceConfigs(ctx context.Context, tx pgx.Tx, t *metadata.Topic, configs map[string]string) error {
	var b pgx.Batch
	b.Queue(`DELETE FROM topic_config WHERE topic_id = $1`, t.ID)
	b.Queue(`INSERT INTO topic_config (topic_id, name, value) SELECT $1, * FROM unnest($2::text[], $3::text[])`,
		t.ID, ConfigNames(configs), ConfigValues(configs))
	err := tx.SendBatch(ctx, &b).Close()
	if err != nil || t.Configs[cluster.MinISRSetting] == configs[cluster.MinISRSetting] {
		return err
	}
	return clearELR(ctx, tx, configTable{table: "topic_config", key: t.ID})
}

// lockConfigs returns where the configurations of res are. If res is a topic, it is locked FOR
// UPDATE.
func lockConfigs(ctx context.Context, tx pgx.Tx, res metadata.ConfigResource) (configTable, error) {
	switch {
	case res.Group != "" && !storable(res.Group):
		return configTable{}, kafkaerr.New(kerr.InvalidRequest, "the group id is not valid UTF-8")
	case res.Topic != "":
		id, err := lockTopic(ctx, tx, res.Topic)
		return configTable{table: "topic_config", column: "topic_id", key: id}, err
	case res.Group != "":
		return configTable{table: "group_config", column: "group_id", key: res.Group}, nil
	}
	return configTable{table: "broker_config", column: "broker_id", key: int32(res.Broker)}, nil
}

// configTable is the part of a table of configurations that belongs to one resource. table and
// column are constants of this file.
type configTable struct {
	table, column string
	key           any
}

func (c configTable) clear(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, fmt.Sprintf(`DELETE FROM %s WHERE %s = $1 AND name NOT IN ($2, $3)`, c.table, c.column),
		c.key, config.MirrorState, config.MirrorOrigin)
	return err
}

// apply writes one edit. A nil e.Value deletes the setting, whatever value it has. An edit that
// writes a value fails with INVALID_UPDATE_VERSION if e.Stands is true and the setting is no longer
// e.Was.
func (c configTable) apply(ctx context.Context, tx pgx.Tx, e metadata.ConfigEdit) error {
	if !storable(e.Name) || (e.Value != nil && !storable(*e.Value)) {
		return kafkaerr.New(kerr.InvalidConfig, "%q is not valid UTF-8", e.Name)
	}

	if e.Value == nil {
		_, err := tx.Exec(ctx, fmt.Sprintf(`DELETE FROM %s WHERE %s = $1 AND name = $2`, c.table, c.column), c.key,
			e.Name)
		return err
	}

	tag, err := c.set(ctx, tx, e)
	if err == nil && tag.RowsAffected() == 0 {
		return kafkaerr.New(kerr.InvalidUpdateVersion, "%s was changed meanwhile", e.Name)
	}
	return err
}

// set writes a value. With e.Stands it does so only if the setting is still e.Was, or still not set
// if that is nil. Otherwise it affects no row.
func (c configTable) set(ctx context.Context, tx pgx.Tx, e metadata.ConfigEdit) (pgconn.CommandTag, error) {
	if e.Stands && e.Was != nil {
		return tx.Exec(ctx, fmt.Sprintf(`UPDATE %s SET value = $3 WHERE %s = $1 AND name = $2 AND value = $4`, c.table,
			c.column), c.key, e.Name, *e.Value, *e.Was)
	}

	// With e.Stands, the setting had no value when the edit was made. One that it has by
	// now came from somebody else, and stays.
	return tx.Exec(ctx, fmt.Sprintf(`INSERT INTO %s (%s, name, value) VALUES ($1, $2, $3)
		ON CONFLICT (%s, name) DO UPDATE SET value = $3 WHERE NOT $4`, c.table, c.column, c.column), c.key, e.Name,
		*e.Value, e.Stands)
}

// clearELR empties the sets of eligible replicas, which go by the old min.insync.replicas: in the
// topic that configs belongs to, or everywhere.
func clearELR(ctx context.Context, tx pgx.Tx, configs configTable) error {
	where := `WHERE elr <> '{}' OR last_known_elr <> '{}'`
	args := []any(nil)
	if configs.table == "topic_config" {
		where = `WHERE topic_id = $1 AND (elr <> '{}' OR last_known_elr <> '{}')`
		args = []any{configs.key}
	}

	locked, err := image.LockPartitions(ctx, tx, where, args...)
	if err != nil {
		return err
	}

	for i, p := range locked {
		locked[i] = metadata.WithoutELR(p)
	}
	return image.SavePartitions(ctx, tx, locked)
}
