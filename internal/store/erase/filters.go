package erase

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/bucket/skipindex"
	"varve/internal/store/db"
)

// hashForFilters returns erasure.filter_hashes. A filter's seed is the id of the topic that built it. A fork's sources
// are taken from a sample of its oldest segments: one that is missed only costs reads.
func hashForFilters(ctx context.Context, tx pgx.Tx, r ErasureRequest) (all [][]byte, err error) {
	var sources []uuid.UUID
	err = tx.QueryRow(ctx, `SELECT ARRAY(SELECT DISTINCT topic_id FROM remote_segment WHERE segment_id = ANY (ARRAY(
		SELECT shares FROM generate_series(0, 15) AS p, LATERAL (SELECT shares FROM remote_segment
			WHERE topic_id = $1 AND partition = p AND state = 1 ORDER BY end_offset LIMIT 64) AS s
		WHERE shares IS NOT NULL)) LIMIT 3)`, r.Topic).Scan(&sources)
	for _, seed := range append(sources, r.Topic) {
		data := slices.Clone(seed[:])
		for _, key := range r.Keys {
			data = binary.BigEndian.AppendUint64(data, skipindex.HashKey(seed, key))
		}
		all = append(all, data)
	}
	return all, err
}

// ErasureFilterHashes returns the hashes of an erasure's keys by the seeds of key filters, and whether it has to read
// all segments nevertheless. There are none once it has ended, or if an earlier release has started it.
func (s *Store) ErasureFilterHashes(ctx context.Context, id uuid.UUID) (bySeed map[uuid.UUID][]uint64, fullScan bool,
	err error) {
	var all [][]byte
	err = s.db.Query(ctx, db.TieringOp("read the keys of an erasure"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT filter_hashes, full_scan FROM erasure WHERE erasure_id = $1`, id).
			Scan(&all, &fullScan)
	})
	bySeed = map[uuid.UUID][]uint64{}
	for _, data := range all {
		for at := len(uuid.Nil); at+8 <= len(data); at += 8 {
			bySeed[uuid.UUID(data)] = append(bySeed[uuid.UUID(data)], binary.BigEndian.Uint64(data[at:]))
		}
	}
	return bySeed, fullScan, err
}

// ErasureFilters returns how many segments an erasure has skipped for their key filters, and those of its findings
// that still exist and have a filter.
func (s *Store) ErasureFilters(ctx context.Context, id uuid.UUID) (skipped int64, kept []uuid.UUID, err error) {
	err = s.db.Update(ctx, db.AdminOp("look at an erasure"), func(ctx context.Context, tx pgx.Tx) error {
		return tx.QueryRow(ctx, `SELECT coalesce(sum(skipped), 0)::bigint,
				ARRAY(SELECT segment_id FROM erasure_finding JOIN remote_segment USING (segment_id)
					WHERE erasure_id = $1 AND state <> 3 AND key_filter)
			FROM erasure_partition WHERE erasure_id = $1`, id).Scan(&skipped, &kept)
	})
	return skipped, kept, err
}
