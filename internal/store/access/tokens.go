package access

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// CreateToken adds a delegation token, once if it is called twice.
func (s *Store) CreateToken(ctx context.Context, t metadata.DelegationToken) error {
	return s.changeAccess(ctx, "create a delegation token", func(b *pgx.Batch) { queueToken(b, t) })
}

func queueToken(b *pgx.Batch, t metadata.DelegationToken) {
	renewers := make([][]byte, len(t.Renewers))
	for i, name := range t.Renewers {
		renewers[i] = []byte(name)
	}

	b.Queue(`INSERT INTO delegation_token (token_id, owner, requester, renewers, issued, expires, ends)
		VALUES ($1, $2, $3, $4, $5, $6, $7) ON CONFLICT DO NOTHING`, t.ID, []byte(t.Owner), []byte(t.Requester),
		renewers, t.Issued, t.Expires, t.Ends)
}

// RenewToken has a delegation token expire at another time. One that is gone stays so.
func (s *Store) RenewToken(ctx context.Context, id string, expires time.Time) error {
	return s.changeAccess(ctx, "renew a delegation token", func(b *pgx.Batch) {
		b.Queue(`UPDATE delegation_token SET expires = $2 WHERE token_id = $1`, id, expires)
	})
}

// DeleteTokens removes delegation tokens. Those that are gone already do not matter.
func (s *Store) DeleteTokens(ctx context.Context, ids []string) error {
	return s.changeAccess(ctx, "delete delegation tokens", func(b *pgx.Batch) {
		b.Queue(`DELETE FROM delegation_token WHERE token_id = ANY ($1)`, ids)
	})
}

// DeleteExpiredTokens removes the delegation tokens that have expired at now. One that was renewed
// meanwhile lives on, whatever the caller has last seen of it.
func (s *Store) DeleteExpiredTokens(ctx context.Context, now time.Time) error {
	return s.changeAccess(ctx, "delete expired delegation tokens", func(b *pgx.Batch) {
		b.Queue(`DELETE FROM delegation_token WHERE expires < $1`, now)
	})
}

func scanTokens(rows pgx.Rows, access *metadata.Access) error {
	var t metadata.DelegationToken
	var owner, requester []byte
	var renewers [][]byte
	fields := []any{&t.ID, &owner, &requester, &renewers, &t.Issued, &t.Expires, &t.Ends}

	_, err := pgx.ForEachRow(rows, fields, func() error {
		t.Owner = string(owner)
		t.Requester = string(requester)
		t.Renewers = nil
		for _, name := range renewers {
			t.Renewers = append(t.Renewers, string(name))
		}
		access.Tokens[t.ID] = t
		return nil
	})
	return err
}
