package erase

import (
	"context"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/table"
	"varve/metadata"
)

// noteMatches adds the matched keys of f to those of its erasure. noted is false if f does not say
// which keys it has.
//
// REQUIRES: tx holds no share lock on the erasure, or two brokers would deadlock.
func noteMatches(ctx context.Context, tx pgx.Tx, id uuid.UUID, f metadata.Finding) (noted bool, err error) {
	if f.Matched == "" || f.Records == 0 {
		return table.IsMetadata(f.Name) || strings.HasSuffix(f.Name, ".idx"), nil // neither has records
	}
	_, err = tx.Exec(ctx, `UPDATE erasure SET matched = coalesce(matched | bits, bits)
		FROM (SELECT $2::text::varbit AS bits) AS given
		WHERE erasure_id = $1 AND done_at IS NULL AND (matched IS NULL OR matched <> (matched | bits))`, id, f.Matched)
	return true, err
}

// UnmatchedKeys returns the indexes, in its KeySet, of the keys for which an erasure has found no
// record. known is false until it has ended, and if an unreadable object or one that a broker of
// an earlier release has found may have had them.
func (s *Store) UnmatchedKeys(ctx context.Context, id uuid.UUID) (indexes []int, known bool, err error) {
	var matched string
	var done, noted bool
	err = s.db.Query(ctx, db.AdminOp("look at an erasure"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT coalesce(matched::text, repeat('0', keys)), done_at IS NOT NULL,
				NOT EXISTS (SELECT FROM erasure_finding WHERE erasure_id = $1 AND NOT keys_noted)
			FROM erasure WHERE erasure_id = $1`, id).Scan(&matched, &done, &noted)
	})
	for i, bit := range matched {
		if bit == '0' {
			indexes = append(indexes, i)
		}
	}
	if err != nil || !done || !noted && len(indexes) > 0 {
		return nil, false, err
	}
	return indexes, true, nil
}
