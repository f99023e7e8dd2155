package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config/feature"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// RaiseFeatureLevel raises the cluster's feature level to level, and returns the one that it had. A
// cluster at that level or above stays there. It fails with INVALID_UPDATE_VERSION while a
// registered broker, live or not, supports less. With validateOnly it changes nothing.
func (s *Store) RaiseFeatureLevel(ctx context.Context, level feature.Level,
	validateOnly bool) (before feature.Level, err error) {
	err = s.db.Change(ctx, db.AdminOp("raise the feature level"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		im, err := LockLevel(ctx, tx)
		if err != nil {
			return false, err
		}
		before = im.FeatureLevel()

		if old := brokersBelow(im, level); level > before && len(old) > 0 {
			return false, kafkaerr.New(kerr.InvalidUpdateVersion, "feature level %d is too new for %s: upgrade all "+
				"brokers first, and run `varve cluster unregister` for any that will not come back",
				level, strings.Join(old, ", "))
		}
		if validateOnly {
			return false, nil
		}
		if err := RefuseReleasedBrokers(ctx, tx, im, max(level, before)); err != nil {
			return false, err
		}
		return level > before, SaveLevel(ctx, tx, level)
	})
	return before, err
}

// LockLevel keeps registrations and changes of the feature level away until tx ends. The image has
// only what the level depends on.
func LockLevel(ctx context.Context, tx pgx.Tx) (*metadata.Image, error) {
	// Not in the batch: pgx prepares all its statements first, which locks their tables. Waiting with
	// those locks would deadlock with RefuseReleasedBrokers.
	if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock($1)`, registrationLock); err != nil {
		return nil, err
	}
	im := &metadata.Image{}
	var b pgx.Batch
	image.QueueBrokers(&b, im)
	return im, tx.SendBatch(ctx, &b).Close()
}

// admitLevel refuses a broker that is too old for the cluster. Otherwise it stores the cluster's
// level, which until then may follow only from the registration that next replaces. im is from
// LockLevel.
func admitLevel(ctx context.Context, tx pgx.Tx, im *metadata.Image, next *metadata.Broker) error {
	level := im.FeatureLevel()
	if len(im.Brokers) == 0 && next.MaxFeatureLevel == 0 {
		return nil // as a released version begins a cluster
	}
	if level >= feature.Enforced && !next.Supports(level) {
		return kafkaerr.New(kerr.UnsupportedVersion, "the cluster is at feature level %d, which this version of Varve "+
			"does not support: start the broker with the version that the others run", level)
	}
	if next.MaxFeatureLevel == 0 {
		return nil
	}
	if err := RefuseReleasedBrokers(ctx, tx, im, level); err != nil {
		return err
	}
	if im.IsNew() {
		if err := balanceByDefault(ctx, tx); err != nil {
			return err
		}
	}
	return SaveLevel(ctx, tx, level)
}

// brokersBelow names the brokers that do not support level, in order.
func brokersBelow(im *metadata.Image, level feature.Level) (names []string) {
	for _, id := range slices.Sorted(maps.Keys(im.Brokers)) {
		if !im.Brokers[id].Supports(level) {
			names = append(names, fmt.Sprint("broker ", id))
		}
	}
	return names
}

// SaveLevel stores the level where metadata.Image.FeatureLevel reads it. It never lowers it.
func SaveLevel(ctx context.Context, tx pgx.Tx, level feature.Level) error {
	_, err := tx.Exec(ctx, `INSERT INTO broker_config AS c (broker_id, name, value) VALUES (-2, $1, $2)
		ON CONFLICT (broker_id, name) DO UPDATE SET value = $2 WHERE c.value::int < excluded.value::int`,
		feature.Name, strconv.Itoa(int(level)))
	return err
}

// RecoverLevel stores the level that a broker remembers, if the database has lost it. It returns
// true if it had.
func RecoverLevel(ctx context.Context, tx pgx.Tx, memory *metadata.Image) (bool, error) {
	im := &metadata.Image{}
	var b pgx.Batch
	image.QueueBrokers(&b, im)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return false, err
	}

	// A memory without brokers is of no cluster.
	if len(memory.Brokers) == 0 || memory.FeatureLevel() <= im.FeatureLevel() {
		return false, nil
	}
	return true, SaveLevel(ctx, tx, memory.FeatureLevel())
}

// tooOld names the constraint of RefuseReleasedBrokers. It is all that their error says.
const tooOld = "this_version_of_varve_is_too_old_for_the_clusters_feature_level"

// RefuseReleasedBrokers has Postgres refuse the two releases that check no level, once the cluster
// is at feature.Enforced. This is no migration, because they must run on the schema, and restore
// its backups, until then. It does nothing for a role that does not own the table.
//
// It locks table broker if the constraint is missing, so it has to come before all row locks.
func RefuseReleasedBrokers(ctx context.Context, tx pgx.Tx, im *metadata.Image, level feature.Level) error {
	if level < feature.Enforced || len(brokersBelow(im, feature.Enforced)) > 0 {
		return nil
	}

	var missing bool
	err := tx.QueryRow(ctx, `SELECT pg_has_role(relowner, 'USAGE')
			AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND conname = $1)
		FROM pg_class c WHERE oid = 'broker'::regclass`, tooOld).Scan(&missing)
	if err != nil || !missing {
		return err
	}
	_, err = tx.Exec(ctx, `ALTER TABLE broker ADD CONSTRAINT `+tooOld+`
		CHECK (endpoints_epoch = epoch AND endpoints #> '{0,max_feature_level}' IS NOT NULL)`)
	return err
}
