package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// passLimit bounds the partitions that one transaction of a controller elects leaders for.
const passLimit = 10_000

// ControllerPass does the controller's duties once: it fences one broker whose session has expired,
// elects leaders for the partitions that need one and assigns the coordinator shards of absent
// owners. It returns how many things it changed; call it again at once while that is not zero.
// NOT_CONTROLLER: the epoch is over.
func (s *Store) ControllerPass(ctx context.Context, controllerEpoch int64) (changed int, err error) {
	fenced, err := s.doDuty(ctx, controllerEpoch, s.fenceExpired)
	if err != nil {
		return 0, err
	}

	// Clients wait for both. One after the other takes seconds where Postgres is far away.
	var elected, assigned int
	var both errgroup.Group
	both.Go(func() (err error) {
		elected, err = s.doDuty(ctx, controllerEpoch, s.electMissing)
		return err
	})
	both.Go(func() (err error) {
		assigned, err = s.doDuty(ctx, controllerEpoch, assignShards)
		return err
	})
	if err := both.Wait(); err != nil {
		return 0, err
	}
	return fenced + elected + assigned, nil
}

// doDuty does one of the controller's duties in a transaction of its own, and returns how many
// things that changed.
func (s *Store) doDuty(ctx context.Context, controllerEpoch int64,
	duty func(context.Context, pgx.Tx) (int, error)) (changed int, err error) {
	err = s.db.Change(ctx, db.AdminOp("controller pass"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		err := fenceController(ctx, tx, controllerEpoch)
		if err != nil {
			return false, err
		}
		changed, err = duty(ctx, tx)
		return changed > 0, err
	})
	return changed, err
}

// fenceExpired fences one broker whose session has run out. One at a time, as Kafka does: if all
// look dead, it is more likely that nobody could renew.
func (s *Store) fenceExpired(ctx context.Context, tx pgx.Tx) (int, error) {
	var id metadata.BrokerID
	err := tx.QueryRow(ctx, `SELECT broker_id FROM broker_lease JOIN broker USING (broker_id)
		WHERE NOT fenced AND expires_at < clock_timestamp() ORDER BY expires_at LIMIT 1`).Scan(&id)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}

	brokers, err := image.ReadBrokers(ctx, tx, `FOR UPDATE`)
	if err != nil {
		return 0, err
	}

	// The broker may have sent a heartbeat while this transaction waited for the locks.
	return s.fenceIfExpired(ctx, tx, id, brokers)
}

// fenceIfExpired returns 1 if it has fenced broker id. REQUIRES: brokers are locked FOR UPDATE.
func (s *Store) fenceIfExpired(ctx context.Context, tx pgx.Tx, id metadata.BrokerID,
	brokers image.BrokersByID) (int, error) {
	tag, err := tx.Exec(ctx, `UPDATE broker SET fenced = true WHERE broker_id = $1 AND NOT fenced AND EXISTS
		(SELECT FROM broker_lease WHERE broker_id = $1 AND expires_at < clock_timestamp())`, id)
	if err != nil || tag.RowsAffected() == 0 {
		return 0, err
	}
	brokers[id].Fenced = true
	return 1, s.takeAll(ctx, tx, id, brokers, CleanEnd)
}

// electMissing elects leaders where there is none that can lead, and returns for how many
// partitions. Those that a broker leads while it shuts down are left to it: it gives them up
// itself, or it is fenced.
func (s *Store) electMissing(ctx context.Context, tx pgx.Tx) (int, error) {
	brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
	if err != nil {
		return 0, err
	}

	// The first look locks nothing, and has no limit: most leaderless partitions stay so, and must
	// not hide others behind passLimit.
	var candidates []*metadata.Partition
	where := `WHERE leader = -1 OR leader <> ALL ($1) ORDER BY topic_id, partition`
	live := idsOf(brokers, func(b *metadata.Broker) bool { return !b.Fenced })
	err = image.ReadPartitions(ctx, tx, where, []any{live}, func(p *metadata.Partition) error {
		candidates = append(candidates, p)
		return nil
	})
	if err != nil || len(candidates) == 0 {
		return 0, err
	}

	unclean, err := s.uncleanTopics(ctx, tx, candidates)
	if err != nil {
		return 0, err
	}
	minISR, err := minISR(ctx, s.db, tx, candidates)
	if err != nil {
		return 0, err
	}

	elect := func(p *metadata.Partition) *metadata.Partition {
		mayLose := unclean(p.TopicID) && !metadata.AwaitsLog(p, brokers)
		return metadata.Elect(p, brokers, metadata.KeepLeader, mayLose, minISR(p.TopicID))
	}

	var electable []metadata.TopicPartition
	for _, p := range candidates {
		if elect(p) != p && len(electable) < passLimit {
			electable = append(electable, p.TopicPartition)
		}
	}
	if len(electable) == 0 {
		return 0, nil
	}

	// The partitions may have changed before they were locked, so the election is held again.
	locked, err := image.LockSome(ctx, tx, electable)
	if err != nil {
		return 0, err
	}

	var changed []*metadata.Partition
	for _, p := range locked {
		if next := elect(p); next != p {
			changed = append(changed, next)
		}
	}
	return len(changed), image.SavePartitions(ctx, tx, changed)
}

func idsOf(brokers image.BrokersByID, f func(*metadata.Broker) bool) []int32 {
	ids := []int32{}
	for id, b := range brokers {
		if f(b) {
			ids = append(ids, int32(id))
		}
	}
	return ids
}

const uncleanSetting = "unclean.leader.election.enable"

// uncleanTopics returns a function that tells which of the topics that partitions belong to may
// elect uncleanly.
func (s *Store) uncleanTopics(ctx context.Context, tx pgx.Tx,
	partitions []*metadata.Partition) (func(metadata.TopicID) bool, error) {
	overrides, err := topicOverrides(ctx, tx, uncleanSetting, partitions)
	if err != nil || s.db.Unclean != nil {
		return oncePerTopic(func(id metadata.TopicID) bool { return s.db.Unclean(overrides[id]) }), err
	}

	var byDefault bool
	err = tx.QueryRow(ctx,
		`SELECT EXISTS (SELECT FROM broker_config WHERE broker_id = -1 AND name = $1 AND value = 'true')`,
		uncleanSetting).Scan(&byDefault)
	return func(id metadata.TopicID) bool {
		v, set := overrides[id][uncleanSetting]
		return v == "true" || !set && byDefault
	}, err
}

// assignShards gives the coordinator shards to the live brokers, and returns how many have another
// owner now.
func assignShards(ctx context.Context, tx pgx.Tx) (int, error) {
	brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
	if err != nil {
		return 0, err
	}
	live := db.BrokerIDs(idsOf(brokers, func(b *metadata.Broker) bool { return !b.Fenced && !b.InShutdown }))

	// Mostly there is nothing to do, and then no coordinator has to wait for a lock.
	shards, err := image.ReadShards(ctx, tx)
	if err != nil || slices.Equal(shards, metadata.AssignShards(shards, live)) {
		return 0, err
	}

	// The owners may have changed before the rows were locked, so they are read again.
	rows, err := tx.Query(ctx, image.SelectShards+` FOR UPDATE`)
	if err != nil {
		return 0, err
	}
	shards, err = image.ScanShards(rows)
	if err != nil {
		return 0, err
	}

	next := metadata.AssignShards(shards, live)
	batch := &pgx.Batch{}
	for i := range next {
		if next[i] != shards[i] {
			batch.Queue(`UPDATE coordinator_shard SET owner = $2, epoch = $3 WHERE kind = 'group' AND shard = $1`, i,
				next[i].Owner, next[i].Epoch)
		}
	}
	return batch.Len(), tx.SendBatch(ctx, batch).Close()
}
