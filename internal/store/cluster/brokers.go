package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config/feature"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// firstSession is a broker's session from its registration to its first heartbeat: Kafka's default.
const firstSession = 9 * time.Second

// registrationLock is the advisory lock of Register; it comes before all row locks. The number has
// no meaning.
const registrationLock = 0x76617276_0001

// Register makes a broker known. metadata.CheckRegistration has the rule for when it is refused.
// It also fails with UNSUPPORTED_VERSION if the cluster's feature level is too high for the broker.
//
// A new process gets a new epoch. It is fenced until its first heartbeat that has applied that
// epoch, and it leads nothing: in the same transaction its partitions get other leaders, or none,
// and its coordinator shards lose their owner.
//
// The process before it may have ended without taking its leave (Unregister), and with some of what
// it had acknowledged not yet on its disks. Then the broker is in sync and eligible only where
// nobody else can lead, until it has caught up.
func (s *Store) Register(ctx context.Context, r metadata.Registration) (metadata.BrokerEpoch, error) {
	var epoch metadata.BrokerEpoch
	err := s.db.Update(ctx, db.BrokerOp("register broker"), func(ctx context.Context, tx pgx.Tx) error {
		// A broker that was never seen has no row to lock. So registrations go one after another.
		im, err := LockLevel(ctx, tx)
		if err != nil {
			return err
		}
		next := &metadata.Broker{ID: r.ID, Host: r.Host, Port: r.Port, Endpoints: r.Endpoints, Rack: r.Rack,
			Dirs: r.Dirs, Fenced: true, AutoID: r.AutoID, Cordoned: r.Cordoned}
		if len(r.Endpoints) > 0 { // without them it registers as the first release did
			next.MaxFeatureLevel = feature.Newest
		}
		if err := admitLevel(ctx, tx, im, next); err != nil {
			return err
		}

		brokers, err := image.ReadBrokers(ctx, tx, `FOR UPDATE`)
		if err != nil {
			return err
		}
		old, err := readRegistered(ctx, tx, brokers[r.ID])
		if err != nil {
			return err
		}

		kind, err := metadata.CheckRegistration(old, r)
		if err != nil {
			return err
		}
		if err := s.claimAddress(ctx, tx, next, brokers); err != nil {
			return err
		}

		// A process that registers again has shown its directories before, and their generations
		// have moved on meanwhile. Only those of a new process tell something.
		ahead := false
		switch kind {
		case metadata.Replace:
			ahead, err = s.checkGenerations(ctx, tx, r)
			if err != nil {
				return err
			}
		case metadata.Amend:
			next.Epoch = old.Epoch
			next.Fenced = old.Fenced
			next.InShutdown = old.InShutdown
		}

		// The broker keeps only what it can hold as it is now: a new process is fenced, and a
		// running one may have lost a directory.
		brokers[r.ID] = next
		if err := s.takeAll(ctx, tx, r.ID, brokers, endBefore(kind, old)); err != nil {
			return err
		}
		if ahead {
			if err := leaveLostEpochs(ctx, tx, r.ID); err != nil {
				return err
			}
		}
		if kind == metadata.Replace {
			if err := takeShards(ctx, tx, r.ID); err != nil {
				return err
			}
		}

		// The epoch is the version of this transaction, so the row is written after meta_version is
		// locked. That keeps the order of locks: the row has been locked above, or is new.
		v, err := db.NextVersion(ctx, tx)
		if err != nil {
			return err
		}
		if kind == metadata.Replace {
			next.Epoch = metadata.BrokerEpoch(v)
		}
		epoch = next.Epoch
		return saveRegistration(ctx, tx, next, r)
	})
	return epoch, err
}

// endBefore returns how the process ended that a registration replaces. old is what was known of
// the broker, nil if it was never seen. A process that only registers again has not ended, which
// counts as clean.
func endBefore(kind metadata.RegistrationKind, old *metadata.Registered) End {
	switch {
	case kind != metadata.Replace || old == nil || old.Clean:
		return CleanEnd
	case old.Durable:
		return durableEnd
	}
	return uncleanEnd
}

// readRegistered returns b with what only the database knows of it, or nil if b is nil.
func readRegistered(ctx context.Context, tx pgx.Tx, b *metadata.Broker) (*metadata.Registered, error) {
	if b == nil {
		return nil, nil
	}

	// The lease is locked here, before the partitions: a takeover of the controller holds all
	// leases when it increments meta_version.
	r := &metadata.Registered{Broker: *b}
	err := tx.QueryRow(ctx,
		`WITH l AS (SELECT * FROM broker_lease WHERE broker_id = $1 FOR UPDATE)
		SELECT incarnation, coalesce(l.expires_at > clock_timestamp(), false),
			b.fenced AND b.in_shutdown AND coalesce(l.expires_at = '-infinity', false), b.durable_epoch = b.epoch
		FROM broker b LEFT JOIN l USING (broker_id) WHERE b.broker_id = $1`, b.ID).
		Scan(&r.Incarnation, &r.LeaseLive, &r.Clean, &r.Durable)
	return r, err
}

// claimAddress refuses the address of another live broker (see metadata.SharedAddress). It fences one
// whose session there has expired: a new controller would extend that session, and next would
// answer its probes.
func (s *Store) claimAddress(ctx context.Context, tx pgx.Tx, next *metadata.Broker,
	brokers map[metadata.BrokerID]*metadata.Broker) error {
	for id, other := range brokers {
		at, shared := metadata.SharedAddress(next, other)
		if id == next.ID || !shared {
			continue
		}
		var live bool
		err := tx.QueryRow(ctx, `SELECT expires_at > clock_timestamp() FROM broker_lease WHERE broker_id = $1`,
			id).Scan(&live)
		if err != nil && !errors.Is(err, pgx.ErrNoRows) {
			return err
		}
		if live {
			return kafkaerr.New(kerr.DuplicateBrokerRegistration,
				"broker %d is at %s:%d already; give this one advertised.listeners of its own", id, at.Host, at.Port)
		}
		if _, err := s.fenceIfExpired(ctx, tx, id, brokers); err != nil {
			return err
		}
	}
	return nil
}

func saveRegistration(ctx context.Context, tx pgx.Tx, b *metadata.Broker, r metadata.Registration) error {
	// Brokers of an earlier release leave durable_epoch as it is. It counts only if it is
	// the epoch of the registration.
	durable := metadata.BrokerEpoch(-1)
	if r.Durable {
		durable = b.Epoch
	}

	endpoints, err := image.EncodeEndpoints(b)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx,
		`INSERT INTO broker (broker_id, epoch, incarnation, host, port, rack, dirs, fenced, in_shutdown, durable_epoch,
			endpoints, endpoints_epoch, auto_id, cordoned, flags_epoch)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $2, $12, $13, $2)
		ON CONFLICT (broker_id) DO UPDATE SET epoch = $2, incarnation = $3, host = $4, port = $5, rack = $6, dirs = $7,
			fenced = $8, in_shutdown = $9, durable_epoch = $10, endpoints = $11, endpoints_epoch = $2,
			auto_id = $12, cordoned = $13, flags_epoch = $2`,
		b.ID, b.Epoch, r.Incarnation, b.Host, b.Port, b.Rack, b.Dirs, b.Fenced, b.InShutdown, durable, endpoints,
		b.AutoID, b.Cordoned)
	if err != nil {
		return err
	}

	// A process that registers again keeps its epoch, and so the session that it has.
	_, err = tx.Exec(ctx, `INSERT INTO broker_lease (broker_id, epoch, ttl, expires_at, applied_version)
		VALUES ($1, $2, $3, clock_timestamp() + $3, -1)
		ON CONFLICT (broker_id) DO UPDATE SET epoch = $2, expires_at = clock_timestamp() + $3, applied_version = -1
		WHERE broker_lease.epoch <> $2`, b.ID, b.Epoch, firstSession)
	return err
}

// Heartbeat renews a broker's session for ttl, and returns whether the broker is fenced. It also
// notes what else keeps the broker from using Postgres, for the cluster to see. It fails with
// STALE_BROKER_EPOCH if another process has registered as this broker.
//
// The first heartbeat of a broker that has applied the version of its own registration unfences it.
// That is a change of the metadata, and may take as long as one.
func (s *Store) Heartbeat(ctx context.Context, id metadata.BrokerID, epoch metadata.BrokerEpoch, applied int64,
	ttl time.Duration) (fenced bool, err error) {
	o := db.BrokerOp("heartbeat")
	var inShutdown bool
	var history *uuid.UUID // NULL while the brokers have yet to agree on it

	// A heartbeat has a connection of its own, and never waits behind other work.
	renewal, cancel := context.WithTimeout(ctx, db.LeaseTimeout)
	defer cancel()
	err = s.db.Transact(renewal, db.ForLeases, o, pgx.TxOptions{}, func(ctx context.Context, tx pgx.Tx) error {
		err := tx.QueryRow(ctx,
			`UPDATE broker_lease l SET ttl = $3, expires_at = clock_timestamp() + $3, applied_version = $4, trouble = $5
			FROM broker b WHERE l.broker_id = $1 AND l.epoch = $2 AND b.broker_id = $1
			RETURNING b.fenced, b.in_shutdown,
				(SELECT history_id FROM history WHERE server_history() IN (server, ''))`,
			id, epoch, ttl, applied, s.db.DescribeTrouble()).Scan(&fenced, &inShutdown, &history)
		return staleIfNone(err, id, epoch)
	})
	if err != nil {
		history = nil
	}
	s.shares.Forget(s.transactions.Confirm(history, time.Now()))
	if err != nil || !fenced || inShutdown || applied < int64(epoch) {
		return fenced, err
	}

	if err := s.unfence(ctx, o, id, epoch); err != nil {
		return true, err
	}
	return false, nil
}

func (s *Store) unfence(ctx context.Context, o db.Op, id metadata.BrokerID, epoch metadata.BrokerEpoch) error {
	return s.db.Update(ctx, o, func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx,
			`UPDATE broker SET fenced = false WHERE broker_id = $1 AND epoch = $2 AND NOT in_shutdown`, id, epoch)
		if err != nil {
			return err
		}
		if tag.RowsAffected() == 0 {
			return staleIfNone(pgx.ErrNoRows, id, epoch)
		}

		_, err = db.NextVersion(ctx, tx)
		return err
	})
}

// staleIfNone turns "no such row" into STALE_BROKER_EPOCH: the statement had the broker's epoch in
// its WHERE clause.
func staleIfNone(err error, id metadata.BrokerID, epoch metadata.BrokerEpoch) error {
	if errors.Is(err, pgx.ErrNoRows) {
		return kafkaerr.New(kerr.StaleBrokerEpoch, "broker %d is no longer registered with epoch %d", id, epoch)
	}
	return err
}
