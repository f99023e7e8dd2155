package cluster

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/metadata"
)

// AcquireController makes broker id the controller for ttl, in a new epoch. ok is false if another
// broker holds the lease, or tries to take it at this moment. A lease of the same broker is that of
// an earlier process, and does not count.
//
// A new controller does not know for how long the brokers have been silent: Postgres may have been
// away. So it first gives every unfenced broker a full session.
func (s *Store) AcquireController(ctx context.Context, id metadata.BrokerID, ttl time.Duration) (epoch int64, ok bool,
	err error) {
	ctx, cancel := context.WithTimeout(ctx, db.TakeoverTimeout)
	defer cancel()
	err = s.db.Transact(ctx, db.ForLeases, db.BrokerOp("acquire controller"), pgx.TxOptions{},
		func(ctx context.Context, tx pgx.Tx) error {
			ok = false

			// The first look takes no locks, for which a working controller would have to wait. After a
			// failover it fails until the brokers have agreed: heartbeats would wait for their locks, too.
			if held, err := leaseOfOthers(ctx, tx, id, `WHERE settled_history()`); err != nil || held > 0 {
				return cmp.Or(err, db.ErrRollback)
			}

			// A broker that has locked this row is taking the role, or still works as the
			// controller. This broker looks again later, and does not wait.
			err := tx.QueryRow(ctx, `SELECT epoch FROM controller_epoch FOR UPDATE SKIP LOCKED`).Scan(&epoch)
			if errors.Is(err, pgx.ErrNoRows) {
				return db.ErrRollback
			}
			if err != nil {
				return err
			}

			// Another broker may have taken the lease between the first look and the lock.
			if held, err := leaseOfOthers(ctx, tx, id, `FOR UPDATE OF l`); err != nil || held > 0 {
				return cmp.Or(err, db.ErrRollback)
			}

			epoch++
			ok = true
			return takeOver(ctx, tx, id, epoch, ttl)
		})
	if err != nil || !ok {
		return 0, false, err
	}
	return epoch, true, nil
}

// ControllerLease returns for how long from now another broker than id holds the controller's
// lease, and the version of the metadata that is in force. If held is 0, AcquireController may
// succeed.
//
// Holders ask for a lease of ttl. One that lasts longer was made before Postgres's clock went back,
// and is cut to ttl.
func (s *Store) ControllerLease(ctx context.Context, id metadata.BrokerID, ttl time.Duration) (held time.Duration,
	version int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, db.LeaseTimeout)
	defer cancel()
	err = s.db.Transact(ctx, db.ForLeases, db.BrokerOp("controller lease"), pgx.TxOptions{},
		func(ctx context.Context, tx pgx.Tx) (err error) {
			held, err = leaseOfOthers(ctx, tx, id, ``)
			if err != nil {
				return err
			}

			if held > ttl+time.Second {
				held = ttl
				_, err := tx.Exec(ctx,
					`UPDATE controller_lease SET expires_at = least(expires_at, clock_timestamp() + $1)`, ttl)
				if err != nil {
					return err
				}
			}

			return tx.QueryRow(ctx, `SELECT v FROM meta_version`).Scan(&version)
		})
	return held, version, err
}

// leaseOfOthers returns for how long another broker than id holds the controller's lease, 0 when it
// is free.
func leaseOfOthers(ctx context.Context, tx pgx.Tx, id metadata.BrokerID, clause string) (time.Duration, error) {
	var ms int64
	err := tx.QueryRow(ctx, `SELECT CASE WHEN l.expires_at < clock_timestamp() OR e.broker_id = $1 THEN 0
		ELSE 1 + (1000 * extract(epoch FROM l.expires_at - clock_timestamp()))::bigint END
		FROM controller_lease l, controller_epoch e `+clause, id).Scan(&ms)
	return time.Duration(ms) * time.Millisecond, err
}

// takeOver makes broker id the controller. It is one round trip, so that most of the lease is left
// even if Postgres is slow.
func takeOver(ctx context.Context, tx pgx.Tx, id metadata.BrokerID, epoch int64, ttl time.Duration) error {
	b := &pgx.Batch{}
	b.Queue(`UPDATE controller_epoch SET epoch = $1, broker_id = $2`, epoch, id)
	b.Queue(`UPDATE controller_lease SET epoch = $1, expires_at = clock_timestamp() + $2`, epoch, ttl)
	b.Queue(freshSessions)
	b.Queue(db.RaiseVersion, db.NotifyChannel)
	return tx.SendBatch(ctx, b).Close()
}

// freshSessions gives every broker a full session from now, and keeps when it was heard of.
const freshSessions = `WITH t AS MATERIALIZED (SELECT clock_timestamp() AS now)
	UPDATE broker_lease SET expires_at = now + ttl, extended_to = now + ttl, heard_at = ` + heardAt + `
	FROM t WHERE broker_id IN (SELECT broker_id FROM broker WHERE NOT fenced)`

// heardAt is when a broker sent its last heartbeat, as its row in broker_lease tells.
const heardAt = `CASE WHEN expires_at = extended_to THEN heard_at ELSE expires_at - ttl END`

// RenewController extends the lease by ttl from now if epoch is still in force. The result has Held
// false if it is not.
//
// A lease that ran out without a successor goes on. But it means that nobody could renew anything,
// so the brokers get full sessions, as after a takeover. They also get them if a session lasts
// longer than it can: Postgres's clock went back, and a dead broker would seem alive for as long.
func (s *Store) RenewController(ctx context.Context, epoch int64, ttl time.Duration) (metadata.Renewal, error) {
	ctx, cancel := context.WithTimeout(ctx, db.LeaseTimeout)
	defer cancel()
	var r metadata.Renewal
	err := s.db.Transact(ctx, db.ForLeases, db.BrokerOp("renew controller"), pgx.TxOptions{},
		func(ctx context.Context, tx pgx.Tx) error {
			// transact may run this several times, each time from the beginning.
			r = metadata.Renewal{}
			var doubtful bool // the ends of sessions say nothing about who lives
			err := tx.QueryRow(ctx, readRenewal, epoch).Scan(&doubtful, &r.Version, &r.SessionExpired)
			if errors.Is(err, pgx.ErrNoRows) {
				return db.ErrRollback
			}
			if err != nil {
				return err
			}

			if doubtful {
				r.SessionExpired = false
				if _, err := tx.Exec(ctx, freshSessions); err != nil {
					return err
				}
			}

			r.Held = true
			_, err = tx.Exec(ctx, `UPDATE controller_lease SET expires_at = clock_timestamp() + $1`, ttl)
			return err
		})
	if err != nil {
		return metadata.Renewal{}, err
	}
	return r, nil
}

// readRenewal locks the lease of epoch $1, and selects nothing if another epoch is in force. The
// columns are: whether the lease ran out, or a session lasts longer than it can; the version of the
// metadata; whether a session has ended.
const readRenewal = `SELECT l.expires_at < clock_timestamp() OR
		EXISTS (SELECT FROM broker_lease b JOIN broker USING (broker_id)
			WHERE NOT fenced AND b.expires_at > clock_timestamp() + b.ttl), v,
		EXISTS (SELECT FROM broker_lease b JOIN broker USING (broker_id)
			WHERE NOT fenced AND b.expires_at < clock_timestamp())
	FROM controller_lease l, meta_version WHERE epoch = $1 FOR UPDATE OF l`

// releaseController gives up the role when broker id holds it, so that another can take it at once.
// It locks controller_epoch either way: that and the lease are the first in the order of locks.
func releaseController(ctx context.Context, tx pgx.Tx, id metadata.BrokerID) error {
	var holder metadata.BrokerID
	if err := tx.QueryRow(ctx, `SELECT broker_id FROM controller_epoch FOR UPDATE`).Scan(&holder); err != nil ||
		holder != id {
		return err
	}

	// With the next epoch, Postgres refuses what the former controller still does.
	if _, err := tx.Exec(ctx, `UPDATE controller_epoch SET epoch = epoch + 1, broker_id = -1`); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `UPDATE controller_lease SET epoch = epoch + 1, expires_at = '-infinity'`)
	return err
}

// fenceController fails with NOT_CONTROLLER unless epoch is in force and its lease has not run out,
// and keeps a takeover out until the transaction ends.
func fenceController(ctx context.Context, tx pgx.Tx, epoch int64) error {
	var live bool
	err := tx.QueryRow(ctx, `SELECT l.expires_at > clock_timestamp() FROM controller_epoch e, controller_lease l
		WHERE e.epoch = $1 FOR SHARE OF e`, epoch).Scan(&live)
	if errors.Is(err, pgx.ErrNoRows) || (err == nil && !live) {
		return kafkaerr.New(kerr.NotController, "controller epoch %d is no longer in force", epoch)
	}
	return err
}
