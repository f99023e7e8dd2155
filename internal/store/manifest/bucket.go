package manifest

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// HasHistory is true when something is in the cluster's bucket.
const HasHistory = `EXISTS (SELECT FROM remote_segment WHERE state = 1)`

// othersLive is true when there is another live broker than $1.
const othersLive = `EXISTS (SELECT FROM broker_lease WHERE broker_id <> $1 AND expires_at > clock_timestamp())`

// othersClaim is true when there is another live broker than $1 that keeps bucket_claimed up to
// date. Brokers before version 16 of the schema (see selectBrokers) leave it set when they give the
// bucket up.
const othersClaim = `EXISTS (SELECT FROM broker_lease JOIN broker USING (broker_id)
	WHERE broker_id <> $1 AND expires_at > clock_timestamp() AND endpoints_epoch = broker.epoch)`

// DoWithoutBucket reports whether broker id may run without a bucket: not if there are segments in
// the cluster's, nor if other live brokers have one. If there are no others, or only brokers of
// which nobody knows that, the cluster has no bucket from now on.
func (s *Store) DoWithoutBucket(ctx context.Context, id metadata.BrokerID) (may bool, err error) {
	err = s.db.Update(ctx, db.BrokerOp("do without a bucket"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE cluster SET bucket_by = NULL, bucket_at = NULL, bucket_claimed = false
			WHERE bucket_claimed AND NOT `+HasHistory+` AND NOT `+othersClaim, id)
		if err != nil {
			return err
		}

		return tx.QueryRow(ctx, `SELECT NOT (bucket_claimed OR `+HasHistory+`) FROM cluster`).Scan(&may)
	})
	return may, err
}

// ChooseBucket lets broker id make an empty place the cluster's bucket. If it may not, chosen is
// false, and claimed tells whether the cluster has a bucket already.
//
// The first broker that asks chooses. Until ClaimBucket it may choose again, and after a minute so
// may any other: the first one may have died before it wrote anything. After ClaimBucket, a broker
// may choose another place only if it is the only live one. Nobody may while segments are in the
// bucket.
func (s *Store) ChooseBucket(ctx context.Context, id metadata.BrokerID) (chosen, claimed bool, err error) {
	err = s.db.Update(ctx, db.BrokerOp("choose the bucket"), func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx,
			`UPDATE cluster SET bucket_by = $1, bucket_at = clock_timestamp(), bucket_claimed = false
			WHERE NOT `+HasHistory+` AND CASE WHEN bucket_claimed
				THEN NOT `+othersLive+`
				ELSE bucket_by IS NULL OR bucket_by = $1 OR bucket_at < clock_timestamp() - interval '1 minute' END`,
			id)
		chosen = tag.RowsAffected() > 0
		if err != nil || chosen {
			return err
		}

		return tx.QueryRow(ctx, `SELECT bucket_claimed OR `+HasHistory+` FROM cluster`).Scan(&claimed)
	})
	return chosen, claimed, err
}

// ClaimBucket records that the cluster has a bucket: its owner object is written.
func (s *Store) ClaimBucket(ctx context.Context) error {
	return s.db.Update(ctx, db.BrokerOp("claim the bucket"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE cluster SET bucket_claimed = true WHERE NOT bucket_claimed`)
		return err
	})
}
