package cluster

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/schema"
	"varve/metadata"
)

// RemoveBroker forgets a broker that will not come back. It fails with BROKER_ID_NOT_REGISTERED,
// and with INVALID_REQUEST while the broker is active or starting, or has replicas: they have to be
// moved away first. Those of deleted topics move by themselves, unless no other replica is in sync.
//
// The caller vouches that the broker's disks are destroyed, which it may do after RemoveDeadBroker, too.
func (s *Store) RemoveBroker(ctx context.Context, id metadata.BrokerID) error {
	return s.remove(ctx, id, false)
}

// RemoveDeadBroker is RemoveBroker for the controller, which cannot vouch for the disks: erasures
// name the broker as unreached until RemoveBroker, or until it registers again. It also fails with
// INVALID_REQUEST if the broker is neither automatic nor draining, or a deleted topic would lose a replica.
func (s *Store) RemoveDeadBroker(ctx context.Context, id metadata.BrokerID) error {
	return s.remove(ctx, id, true)
}

func (s *Store) remove(ctx context.Context, id metadata.BrokerID, byController bool) error {
	return s.db.Change(ctx, db.AdminOp("unregister broker"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		im, err := LockLevel(ctx, tx)
		if err != nil {
			return false, err
		}

		// What places replicas locks the brokers, too, so this one gets none meanwhile.
		brokers, err := image.ReadBrokers(ctx, tx, `FOR UPDATE`)
		if err != nil {
			return false, err
		}
		b, err := readRegistered(ctx, tx, brokers[id])
		if err != nil {
			return false, err
		}
		if b == nil {
			return false, confirmRemoval(ctx, tx, id, byController)
		}
		if byController {
			if err := abandon(ctx, tx, &b.Broker); err != nil {
				return false, err
			}
		}
		if !b.Fenced || b.LeaseLive {
			return false, kafkaerr.New(kerr.InvalidRequest,
				"broker %d is active at %s:%d, or was until a moment ago: stop it first", id, b.Host, b.Port)
		}

		var replicas int
		if err := tx.QueryRow(ctx, `SELECT count(*) FROM partition JOIN topic AS t USING (topic_id)
			WHERE replicas @> ARRAY[$1::int] AND NOT `+schema.IsHidden, id).Scan(&replicas); err != nil {
			return false, err
		}
		if replicas > 0 {
			return false, kafkaerr.New(kerr.InvalidRequest,
				"broker %d has replicas of %d partitions: move them to other brokers first "+
					"(varve cluster drain %[1]d)", id, replicas)
		}

		if err := moveHidden(ctx, tx, id, brokers, byController && !b.Draining); err != nil {
			return false, err
		}

		// The level may follow only from this broker's version.
		if err := SaveLevel(ctx, tx, im.FeatureLevel()); err != nil {
			return false, err
		}
		if _, err := saveDraining(ctx, tx, id, false); err != nil {
			return false, err
		}
		if err := saveUnwritable(ctx, tx, id, nil); err != nil {
			return false, err
		}
		_, err = tx.Exec(ctx, `DELETE FROM broker WHERE broker_id = $1`, id)
		return true, err
	})
}

// ReportEmpty records that a broker stops without a record on its disks, so that erasures need not
// name it after RemoveDeadBroker. It counts until the next registration; a stale epoch is ignored.
func (s *Store) ReportEmpty(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch) error {
	return s.db.Update(ctx, db.BrokerOp("report empty disks"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE broker SET empty_epoch = epoch WHERE broker_id = $1 AND epoch = $2`, self, epoch)
		return err
	})
}

// abandon notes which topics the disks of b may have. Nobody knows its strays and its cache, so
// these are all that exist.
func abandon(ctx context.Context, tx pgx.Tx, b *metadata.Broker) error {
	if !b.AutoID && !b.Draining {
		return kafkaerr.New(kerr.InvalidRequest, "broker %d has a node.id, and is not draining", b.ID)
	}
	_, err := tx.Exec(ctx, `UPDATE log_dir SET node_id = $1, abandoned = ARRAY(
			SELECT topic_id FROM (SELECT topic_id FROM topic UNION SELECT topic_id FROM kept_topic) AS t
			WHERE NOT EXISTS (SELECT FROM broker WHERE broker_id = $1 AND empty_epoch = epoch))
		WHERE dir_id = ANY ($2)`, b.ID, b.Dirs)
	return err
}

// confirmRemoval removes a broker that is not registered: an operator takes back what abandon noted.
func confirmRemoval(ctx context.Context, tx pgx.Tx, id metadata.BrokerID, byController bool) error {
	if !byController {
		tag, err := tx.Exec(ctx, `UPDATE log_dir SET abandoned = NULL WHERE node_id = $1 AND abandoned IS NOT NULL`, id)
		if err != nil || tag.RowsAffected() > 0 {
			return err
		}
	}
	return kafkaerr.New(kerr.BrokerIDNotRegistered, "broker %d is not registered", id)
}

// moveHidden gives the replicas that a stopped broker has of deleted topics to other brokers. It
// fails if that would give up records or, with keepFactor, a replica.
func moveHidden(ctx context.Context, tx pgx.Tx, id metadata.BrokerID, brokers image.BrokersByID,
	keepFactor bool) error {
	partitions, err := image.LockPartitions(ctx, tx, `WHERE replicas @> ARRAY[$1::int]`, id)
	if err != nil {
		return err
	}

	var sole []metadata.TopicID
	for i, p := range partitions {
		if !InSyncBeside(p, id) {
			sole = append(sole, p.TopicID)
		}
		spare := metadata.SpareBroker(p, brokers, i)
		if spare == metadata.NoBroker && keepFactor {
			return kafkaerr.New(kerr.InvalidRequest, "no broker can take broker %d's replicas of deleted topics", id)
		}
		partitions[i] = metadata.ReplaceReplica(p, id, spare)
	}
	if len(sole) == 0 {
		return image.SavePartitions(ctx, tx, partitions)
	}

	var names string
	err = tx.QueryRow(ctx, `SELECT string_agg(t.name || coalesce(' (' || k.name || ')', ''), ', ' ORDER BY k.name)
		FROM topic AS t LEFT JOIN kept_topic AS k USING (topic_id) WHERE topic_id = ANY ($1)`, sole).Scan(&names)
	if err != nil {
		return err
	}
	return kafkaerr.New(kerr.InvalidRequest, "broker %d has the only in-sync replicas of deleted topics that can be "+
		"restored: %s. Start it and move them (varve cluster drain), or delete these names to keep only what "+
		"the bucket has", id, names)
}

// InSyncBeside reports whether p has an in-sync replica on another broker than id.
func InSyncBeside(p *metadata.Partition, id metadata.BrokerID) bool {
	return slices.ContainsFunc(p.ISR, func(other metadata.BrokerID) bool { return other != id })
}
