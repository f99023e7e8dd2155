package cluster

import (
	"context"
	"maps"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// AssignDirs records in which log directories broker self keeps its replicas, before they take
// their first record: from then on a disk that is lost is noticed. Index i of the result belongs to
// assignment i. Repeating it is harmless.
//
// It fails with STALE_BROKER_EPOCH if self is no longer registered with this epoch: another process
// keeps the replicas now, and knows where. Nothing has changed then.
//
// An assignment fails with REPLICA_NOT_AVAILABLE if self has no such replica, and with
// LOG_DIR_NOT_FOUND if self has not registered the directory. It fails with KAFKA_STORAGE_ERROR if
// the replica is in the ISR by what it had in another directory that is gone: a new log is empty,
// and taking it would lose what was acknowledged. Only an unclean election frees such a replica. A
// log that was moved in time is no new one.
func (s *Store) AssignDirs(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
	assignments []metadata.DirAssignment) ([]error, error) {
	var out []error
	err := s.db.Change(ctx, db.BrokerOp("assign directories"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		out = make([]error, len(assignments))

		// The shared lock keeps other registrations of self out until this is written.
		var registered []metadata.DirID
		err := tx.QueryRow(ctx, `SELECT dirs FROM broker WHERE broker_id = $1 AND epoch = $2 FOR SHARE`, self,
			epoch).Scan(&registered)
		if err != nil {
			return false, staleIfNone(err, self, epoch)
		}

		tps := make([]metadata.TopicPartition, len(assignments))
		for i, a := range assignments {
			tps[i] = a.TopicPartition
		}
		locked, err := image.LockSome(ctx, tx, tps)
		if err != nil {
			return false, err
		}
		current := map[metadata.TopicPartition]*metadata.Partition{}
		for _, p := range locked {
			current[p.TopicPartition] = p
		}

		// A partition may be assigned twice. The second assignment then finds what the first one
		// made of it, and only the last state is written.
		changed := map[metadata.TopicPartition]*metadata.Partition{}
		for i, a := range assignments {
			p := current[a.TopicPartition]
			next, err := assignDir(p, self, a, registered)
			out[i] = err
			if err == nil && next != p {
				current[a.TopicPartition] = next
				changed[a.TopicPartition] = next
			}
		}
		return len(changed) > 0, image.SavePartitions(ctx, tx, slices.Collect(maps.Values(changed)))
	})
	return out, err
}

// assignDir decides one assignment; p nil: there is no such partition. The result is p itself when
// nothing changes.
func assignDir(p *metadata.Partition, self metadata.BrokerID, a metadata.DirAssignment,
	registered []metadata.DirID) (*metadata.Partition, error) {
	dir := a.Dir
	if p == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	if !slices.Contains(registered, dir) {
		return nil, kafkaerr.New(kerr.LogDirNotFound, "broker %d has not registered directory %s", self, dir)
	}

	i := slices.Index(p.Replicas, self)
	if i < 0 {
		return nil, kafkaerr.New(kerr.ReplicaNotAvailable, "broker %d has no replica of %s", self, p.TopicPartition)
	}
	old := p.Dirs[i]
	if old == dir {
		return p, nil
	}

	lost := old != uuid.Nil && !slices.Contains(registered, old) && !a.Moved
	if lost && slices.Contains(p.ISR, self) {
		return nil, kafkaerr.New(kerr.KafkaStorageError, "broker %d lost directory %s with its in-sync replica of %s",
			self, old, p.TopicPartition)
	}
	return metadata.WithDir(p, self, dir, lost), nil
}

// LogLost records that broker self no longer has its replica of tp although the directory that held
// it is online: somebody removed the log. From then on the replica counts as being in a directory
// that does not exist, as after the loss of a whole disk: it leads only after a takeover or an unclean
// election, which rebuild it from the bucket. It fails with STALE_BROKER_EPOCH if self is no longer
// registered with this epoch: the process that is may have the log.
func (s *Store) LogLost(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	epoch metadata.BrokerEpoch) error {
	return s.changeOne(ctx, "record a lost log", tp, self, epoch, func(p *metadata.Partition,
		brokers map[metadata.BrokerID]*metadata.Broker, minISR int) *metadata.Partition {
		i := slices.Index(p.Replicas, self)
		b := brokers[self] // perhaps fenced: it opens its logs while it starts
		if i < 0 || p.Dirs[i] != uuid.Nil && !slices.Contains(b.Dirs, p.Dirs[i]) {
			return p // known already
		}

		// No directory has this new id, so the replica counts as lost.
		return metadata.WithoutBroker(metadata.WithDir(p, self, uuid.New(), true), self, brokers, minISR, true)
	})
}

// LogLacks records that broker self's replica of tp lacks records that it had acknowledged: its
// disk forgot or spoilt them. Unless it is the only one that counts, it leaves the in-sync and the
// eligible replicas and leads no more (metadata.WithoutLacking). The log stays, and is filled up as
// a follower's. Repeating it is harmless. It fails with STALE_BROKER_EPOCH as LogLost does.
func (s *Store) LogLacks(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	epoch metadata.BrokerEpoch) error {
	return s.changeOne(ctx, "record that a log lacks records", tp, self, epoch,
		func(p *metadata.Partition, brokers map[metadata.BrokerID]*metadata.Broker, minISR int) *metadata.Partition {
			return metadata.WithoutLacking(p, self, brokers, minISR)
		})
}

// anyProcess stands for the epoch of a broker whose change is fenced by something else.
const anyProcess metadata.BrokerEpoch = -1

// changeOne replaces the partition tp by what rule makes of it, for broker self, which has to be
// registered with epoch. Nothing changes if rule returns p itself, or if there is no such
// partition.
func (s *Store) changeOne(ctx context.Context, what string, tp metadata.TopicPartition, self metadata.BrokerID,
	epoch metadata.BrokerEpoch, rule func(p *metadata.Partition, brokers map[metadata.BrokerID]*metadata.Broker,
		minISR int) *metadata.Partition) error {
	return s.db.Change(ctx, db.BrokerOp(what), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		if b := brokers[self]; epoch != anyProcess && (b == nil || b.Epoch != epoch) {
			return false, staleIfNone(pgx.ErrNoRows, self, epoch)
		}

		locked, err := image.LockSome(ctx, tx, []metadata.TopicPartition{tp})
		if err != nil || len(locked) == 0 {
			return false, err
		}
		minISR, err := minISR(ctx, s.db, tx, locked)
		if err != nil {
			return false, err
		}

		next := rule(locked[0], brokers, minISR(tp.TopicID))
		if next == locked[0] {
			return false, nil
		}
		return true, image.SavePartitions(ctx, tx, []*metadata.Partition{next})
	})
}
