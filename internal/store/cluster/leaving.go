package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

const (
	// handOverSteps is in how many transactions a broker gives up its leaderships: the partitions
	// of one wait for each other.
	handOverSteps = 8
	// leastHandedOver is how many one of them takes at least, if there are as many.
	leastHandedOver = 16
)

// BeginShutdown is the beginning of a controlled shutdown. In one transaction the broker leaves the
// ISRs that have another member that can lead, gives up its coordinator shards, and is no longer
// the controller. Then it gives up the leaderships that others in sync can have, some at a time.
//
// The broker stays unfenced: until Unregister it leads what only it can lead, and its replicas can
// be fetched from. Repeating it is harmless. It fails with STALE_BROKER_EPOCH if another process
// has taken over.
func (s *Store) BeginShutdown(ctx context.Context, id metadata.BrokerID, epoch metadata.BrokerEpoch) error {
	var led []metadata.TopicPartition
	err := s.leave(ctx, db.BrokerOp("begin shutdown"), id, epoch, func(tx pgx.Tx, brokers image.BrokersByID) error {
		brokers[id].InShutdown = true
		if _, err := tx.Exec(ctx, `UPDATE broker SET in_shutdown = true WHERE broker_id = $1`, id); err != nil {
			return err
		}

		// What the broker leads is only listed here, and handed over below.
		led = nil
		err := image.ReadPartitions(ctx, tx, `WHERE leader = $1 ORDER BY topic_id, partition`, []any{id},
			func(p *metadata.Partition) error {
				led = append(led, p.TopicPartition)
				return nil
			})
		if err != nil {
			return err
		}

		// Leaders must not wait for the replicas of a broker that is about to end.
		followed, err := image.LockPartitions(ctx, tx, `WHERE replicas @> ARRAY[$1::int] AND leader <> $1`, id)
		if err != nil {
			return err
		}
		return TakeAway(ctx, s.db, tx, followed, id, brokers, CleanEnd)
	})
	if err != nil {
		return err
	}

	atOnce := max(leastHandedOver, (len(led)+handOverSteps-1)/handOverSteps)
	for some := range slices.Chunk(led, atOnce) {
		if err := s.handOver(ctx, id, epoch, some); err != nil {
			return err
		}
	}
	return nil
}

// handOver has broker id, which is shutting down, give up those of the partitions that others in
// sync can lead.
func (s *Store) handOver(ctx context.Context, id metadata.BrokerID, epoch metadata.BrokerEpoch,
	led []metadata.TopicPartition) error {
	return s.db.Change(ctx, db.BrokerOp("hand over leaderships"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		if b := brokers[id]; b == nil || b.Epoch != epoch {
			return false, staleIfNone(pgx.ErrNoRows, id, epoch)
		}

		partitions, err := image.LockSome(ctx, tx, led)
		if err != nil {
			return false, err
		}
		return true, TakeAway(ctx, s.db, tx, partitions, id, brokers, CleanEnd)
	})
}

// Unregister is the end of a controlled shutdown: as BeginShutdown, and the broker is fenced; what
// only it can lead has no leader from now on. Its registration stays, so that its partitions wait
// for it, with the mark of a clean end: a session that ended at '-infinity'. STALE_BROKER_EPOCH
// when another process has taken over.
func (s *Store) Unregister(ctx context.Context, id metadata.BrokerID, epoch metadata.BrokerEpoch) error {
	return s.leave(ctx, db.BrokerOp("unregister broker"), id, epoch, func(tx pgx.Tx, brokers image.BrokersByID) error {
		brokers[id].Fenced = true
		brokers[id].InShutdown = true
		if _, err := tx.Exec(ctx, `UPDATE broker SET fenced = true, in_shutdown = true WHERE broker_id = $1`,
			id); err != nil {
			return err
		}

		if _, err := tx.Exec(ctx, `UPDATE broker_lease SET expires_at = '-infinity' WHERE broker_id = $1`,
			id); err != nil {
			return err
		}

		return s.takeAll(ctx, tx, id, brokers, CleanEnd)
	})
}

// leave takes the controller's role and the coordinator shards away from a broker. In between, as
// the order of locks wants it, it locks all brokers and calls f with them. It fails with
// STALE_BROKER_EPOCH if the broker has another epoch.
func (s *Store) leave(ctx context.Context, o db.Op, id metadata.BrokerID, epoch metadata.BrokerEpoch,
	f func(pgx.Tx, image.BrokersByID) error) error {
	return s.db.Change(ctx, o, func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := releaseController(ctx, tx, id); err != nil {
			return false, err
		}
		brokers, err := image.ReadBrokers(ctx, tx, `FOR UPDATE`)
		if err != nil {
			return false, err
		}
		b := brokers[id]
		if b == nil || b.Epoch != epoch {
			return false, staleIfNone(pgx.ErrNoRows, id, epoch)
		}
		if err := f(tx, brokers); err != nil {
			return false, err
		}
		return true, takeShards(ctx, tx, id)
	})
}

// FenceSuspect fences a broker of which another one, x.By, knows that it has died. It needs no
// controller, and does not wait until the session has run out. In one transaction the suspect loses
// its session, leaderships, places in ISRs, coordinator shards and the controller's role. If the
// suspicion is wrong, that costs the suspect a heartbeat, with which it comes back.
//
// fenced is false if there was nothing to do: x.By is not live; or the suspect is not, has another
// epoch, has been heard of, or is shutting down and leads nothing that others could.
func (s *Store) FenceSuspect(ctx context.Context, x metadata.Suspicion) (fenced bool, err error) {
	suspect := x.Suspect
	err = s.db.Change(ctx, db.BrokerOp("fence a suspect"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		fenced = false

		// All brokers suspect the same one at the same time. So the first look takes no locks, for
		// which all but the first would wait in vain.
		brokers, err := image.ReadBrokers(ctx, tx, ``)
		if err != nil || !stands(x, brokers) {
			return false, err
		}
		if heard, err := heardOf(ctx, tx, suspect, x.Unheard); err != nil || heard {
			return false, err
		}

		// A broker that shuts down hands its partitions over itself. It is fenced only if
		// it still leads some that others could lead.
		if brokers[suspect].InShutdown {
			if leads, err := leadsForOthers(ctx, tx, suspect); err != nil || !leads {
				return false, err
			}
		}

		// The suspect may have come back, or another broker may have fenced it, while this
		// transaction waited for locks.
		if err := releaseController(ctx, tx, suspect); err != nil {
			return false, err
		}
		brokers, err = image.ReadBrokers(ctx, tx, `FOR UPDATE`)
		if err != nil || !stands(x, brokers) {
			return false, cmp.Or(err, db.ErrRollback)
		}
		if heard, err := heardOf(ctx, tx, suspect, x.Unheard); err != nil || heard {
			return false, cmp.Or(err, db.ErrRollback)
		}

		brokers[suspect].Fenced = true
		if _, err := tx.Exec(ctx, `UPDATE broker SET fenced = true WHERE broker_id = $1`, suspect); err != nil {
			return false, err
		}
		_, err = tx.Exec(ctx, `UPDATE broker_lease SET expires_at = clock_timestamp() WHERE broker_id = $1`, suspect)
		if err != nil {
			return false, err
		}

		fenced = true
		if err := s.takeAll(ctx, tx, suspect, brokers, CleanEnd); err != nil {
			return false, err
		}
		return true, takeShards(ctx, tx, suspect)
	})
	return fenced && err == nil, err
}

// stands returns true if suspicion x still counts: x.By is live, and the suspect is another broker,
// not fenced, and in the epoch in which it was suspected.
func stands(x metadata.Suspicion, brokers image.BrokersByID) bool {
	by := brokers[x.By]
	suspect := brokers[x.Suspect]
	if x.By == x.Suspect || by == nil || suspect == nil {
		return false
	}
	return by.Epoch == x.ByEpoch && !by.Fenced && !by.InShutdown && suspect.Epoch == x.Epoch && !suspect.Fenced
}

// heardOf reports whether a broker has sent a heartbeat within the time given, 0: it does not
// matter.
func heardOf(ctx context.Context, tx pgx.Tx, id metadata.BrokerID, within time.Duration) (heard bool, err error) {
	if within == 0 {
		return false, nil
	}
	err = tx.QueryRow(ctx,
		`SELECT `+heardAt+` > clock_timestamp() - $2::interval FROM broker_lease WHERE broker_id = $1`, id,
		within).Scan(&heard)
	return heard, err
}

// leadsForOthers reports whether a broker leads partitions that another one in sync could.
func leadsForOthers(ctx context.Context, tx pgx.Tx, id metadata.BrokerID) (leads bool, err error) {
	err = tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM partition WHERE leader = $1
		AND isr && ARRAY(SELECT broker_id FROM broker WHERE NOT fenced AND NOT in_shutdown))`, id).Scan(&leads)
	return leads, err
}

// An End is how a broker's process ended. What the broker keeps depends on it.
type End int8

// The ways in which a broker ends.
const (
	CleanEnd   End = iota // it took its leave, or may still live
	uncleanEnd            // it did not, and may have lost what it acknowledged
	durableEnd            // it did not, and has all that it acknowledged on its disks
)

// takeAll is TakeAway of all partitions.
func (s *Store) takeAll(ctx context.Context, tx pgx.Tx, id metadata.BrokerID, brokers image.BrokersByID,
	how End) error {
	partitions, err := image.LockPartitions(ctx, tx, `WHERE replicas @> ARRAY[$1::int]`, id)
	if err != nil {
		return err
	}
	return TakeAway(ctx, s.db, tx, partitions, id, brokers, how)
}

// TakeAway moves leadership and in-sync membership of partitions away from broker id, where brokers
// say that it cannot have them. how is how its process ended. REQUIRES: partitions and brokers are
// locked.
func TakeAway(ctx context.Context, pg *db.DB, tx pgx.Tx, partitions []*metadata.Partition, id metadata.BrokerID,
	brokers image.BrokersByID, how End) error {
	minISR, err := minISR(ctx, pg, tx, partitions)
	if err != nil {
		return err
	}

	// An election may complete a reassignment, which changes more than image.SaveCleanElections
	// writes.
	var elected, moving []*metadata.Partition
	for _, p := range partitions {
		if !lost(p, id, brokers) {
			continue
		}
		next := without(p, id, brokers, minISR(p.TopicID), how)
		switch {
		case how == uncleanEnd && next.BucketInSync && slices.Contains(next.ISR, id):
			// Its page cache may have lost what the bucket has. As in LogLost, no directory has the new id.
			lostLog := metadata.WithDir(p, id, uuid.New(), true)
			moving = append(moving, without(lostLog, id, brokers, minISR(p.TopicID), how))
		case next == p:
		case p.Reassigning():
			moving = append(moving, next)
		default:
			elected = append(elected, next)
		}
	}

	if err := image.SavePartitions(ctx, tx, moving); err != nil {
		return err
	}
	return image.SaveCleanElections(ctx, tx, elected)
}

// without returns what p becomes without broker id, whose process ended in this way. One that has
// all that it acknowledged on its disks only stops leading.
func without(p *metadata.Partition, id metadata.BrokerID, brokers image.BrokersByID, minISR int,
	how End) *metadata.Partition {
	if how == durableEnd {
		return metadata.WithoutLeader(p, id, brokers, minISR)
	}
	return metadata.WithoutBroker(p, id, brokers, minISR, how == uncleanEnd)
}

// takeShards takes the coordinator shards that broker id owns away from it.
func takeShards(ctx context.Context, tx pgx.Tx, id metadata.BrokerID) error {
	// UPDATE takes them as they come, and commits of offsets lock several.
	if _, err := tx.Exec(ctx, `SELECT FROM coordinator_shard WHERE owner = $1 ORDER BY kind, shard FOR UPDATE`,
		id); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `UPDATE coordinator_shard SET owner = -1, epoch = epoch + 1 WHERE owner = $1`, id)
	return err
}

// lost returns true if broker id has a replica of p that can no longer lead or be in sync.
func lost(p *metadata.Partition, id metadata.BrokerID, brokers map[metadata.BrokerID]*metadata.Broker) bool {
	for i, r := range p.Replicas {
		if r == id {
			return !metadata.Electable(p, i, brokers)
		}
	}
	return false
}
