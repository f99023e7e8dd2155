package manifest

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// SetDigest stores the digest of the records of an intent or a live segment, and ignores any other.
// The row counts as changed, for a backup reads only those that have.
func (s *Store) SetDigest(ctx context.Context, id uuid.UUID, digest []byte) error {
	return s.db.Update(ctx, db.TieringOp("store a digest"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE remote_segment SET records_digest = $2, changed_at = clock_timestamp()
			WHERE segment_id = $1 AND state IN (0, 1)`, id, digest)
		return err
	})
}

// DigestOf returns what SetDigest has stored: nil if nothing, or once the segment's objects are deleted.
func (s *Store) DigestOf(ctx context.Context, id uuid.UUID) (digest []byte, err error) {
	err = s.db.Query(ctx, db.TieringOp("read a digest"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT (SELECT records_digest FROM remote_segment WHERE segment_id = $1)`, id).
			Scan(&digest)
	})
	return digest, err
}

// LastWithoutDigest returns the last live segment of tp up to offset end that lacks a digest and may
// need one, or nil. It may if an erasure has found records at its offsets, or if its uploader is not
// known: a restore adopts segments of erasures that the backup lacks. Damaged ones are left out.
func (s *Store) LastWithoutDigest(ctx context.Context, tp metadata.TopicPartition,
	end int64) (last *metadata.RemoteSegment, err error) {
	const (
		live     = ` FROM remote_segment WHERE topic_id = $1 AND partition = $2 AND state = 1 AND `
		lastThat = ` AND records_digest IS NULL AND shares IS NULL
			AND NOT EXISTS (SELECT FROM damaged_segment AS d WHERE d.segment_id = remote_segment.segment_id)
			ORDER BY end_offset DESC LIMIT 1`
	)
	err = s.db.Query(ctx, db.TieringOp("find a missing digest"), func(ctx context.Context, q db.Querier) error {
		// Each new leader asks, so both halves search a range of an index.
		rows, err := q.Query(ctx, `WITH erased AS MATERIALIZED (SELECT DISTINCT first_offset, last_offset
				FROM erasure JOIN erasure_finding USING (erasure_id)
				WHERE topic_id = $1 AND partition = $2 AND records > 0 AND NOT dry_run)
			(SELECT `+SegmentColumns+live+`end_offset <= $3 AND uploader = -1`+lastThat+`)
			UNION ALL SELECT s.* FROM erased, LATERAL (SELECT `+SegmentColumns+live+`end_offset > first_offset
				AND end_offset <= least($3, (SELECT min(end_offset)`+live+`end_offset > last_offset))
				AND base_offset <= last_offset`+lastThat+`) AS s
			ORDER BY end_offset DESC LIMIT 1`, tp.TopicID, tp.Partition, end)
		if err != nil {
			return err
		}
		found, err := pgx.CollectRows(rows, ScanSegment)
		if len(found) > 0 {
			last = &found[0]
		}
		return err
	})
	return last, err
}

// reportSharers reports the segments of forks as damaged that still share the objects of old after
// their repair, because the new ones have other bytes. Their leaders then copy the records from these.
func reportSharers(ctx context.Context, tx pgx.Tx, old []uuid.UUID) error {
	_, err := tx.Exec(ctx, `INSERT INTO damaged_segment (segment_id, problem)
		SELECT segment_id, 'it shares a damaged object' FROM remote_segment WHERE shares = ANY ($1) AND state = 1
		ON CONFLICT (segment_id) DO UPDATE SET refused = ''`, old)
	return err
}
