package access

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/store/db"
	"varve/metadata"
)

// CreateACLs adds access control lists. Those that are there already stay.
func (s *Store) CreateACLs(ctx context.Context, acls []metadata.ACL) error {
	return s.changeAccess(ctx, "create ACLs", func(b *pgx.Batch) {
		for _, a := range acls {
			queueACL(b, a)
		}
	})
}

func queueACL(b *pgx.Batch, a metadata.ACL) {
	b.Queue(`INSERT INTO acl (id, resource_type, pattern_type, name, principal, host, operation, allow)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT DO NOTHING`, idOf(a), int16(a.Resource), int16(a.Pattern),
		[]byte(a.Name), []byte(a.Principal), []byte(a.Host), int16(a.Operation), a.Allow)
}

// CopyTopicACLs has the ACLs that apply to one topic name apply to another one, too.
func CopyTopicACLs(ctx context.Context, tx pgx.Tx, from, to string) error {
	all, err := Load(ctx, tx, 0, nil)
	if err != nil {
		return err
	}
	var b pgx.Batch
	b.Queue(lockAccess)
	for _, a := range all.ACLs {
		matches := func(name string) bool {
			return a.Name == name || a.Pattern == kmsg.ACLResourcePatternTypePrefixed && strings.HasPrefix(name, a.Name)
		}
		if a.Resource == kmsg.ACLResourceTypeTopic && matches(from) && !matches(to) {
			a.Name, a.Pattern = to, kmsg.ACLResourcePatternTypeLiteral
			queueACL(&b, a)
		}
	}
	if b.Len() == 1 {
		return nil
	}
	return tx.SendBatch(ctx, &b).Close()
}

// DeleteACLs removes access control lists. Those that are gone already do not matter.
func (s *Store) DeleteACLs(ctx context.Context, acls []metadata.ACL) error {
	return s.changeAccess(ctx, "delete ACLs", func(b *pgx.Batch) {
		b.Queue(`DELETE FROM acl WHERE id = ANY ($1)`, idsOfACLs(acls))
	})
}

func idsOfACLs(acls []metadata.ACL) [][]byte {
	ids := make([][]byte, len(acls))
	for i, a := range acls {
		ids[i] = idOf(a)
	}
	return ids
}

// AlterUsers sets and removes credentials, all or none.
func (s *Store) AlterUsers(ctx context.Context, changes []metadata.UserChange) error {
	return s.changeAccess(ctx, "alter users", func(b *pgx.Batch) {
		for _, c := range changes {
			if c.Credential == nil {
				b.Queue(`DELETE FROM scram_credential WHERE user_name = $1 AND mechanism = $2`, []byte(c.User),
					int16(c.Mechanism))
				continue
			}
			queueCredential(b, c.User, c.Mechanism, *c.Credential)
		}
	})
}

func queueCredential(b *pgx.Batch, user string, m metadata.SCRAMMechanism, c metadata.SCRAMCredential) {
	b.Queue(`INSERT INTO scram_credential (user_name, mechanism, salt, iterations, stored_key, server_key)
		VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (user_name, mechanism)
		DO UPDATE SET salt = $3, iterations = $4, stored_key = $5, server_key = $6`, []byte(user), int16(m), c.Salt,
		c.Iterations, c.StoredKey, c.ServerKey)
}

// Recover replaces users, ACLs and delegation tokens by those of f, and quotas, too. What f
// does not have stays as it is.
func Recover(ctx context.Context, tx pgx.Tx, f metadata.Forgotten) error {
	var b pgx.Batch
	if f.Access != nil {
		b.Queue(`UPDATE access SET v = $1`, f.Access.Version)

		// What was taken away must not come back, so the tables are replaced as a whole.
		for _, table := range []string{"acl", "scram_credential", "delegation_token"} {
			b.Queue(`DELETE FROM ` + table)
		}

		for _, a := range f.Access.ACLs {
			queueACL(&b, a)
		}
		for user, credentials := range f.Access.Users {
			for mechanism, c := range credentials {
				queueCredential(&b, user, mechanism, c)
			}
		}
		for _, t := range f.Access.Tokens {
			queueToken(&b, t)
		}
	}

	if f.Quotas != nil {
		b.Queue(`UPDATE quotas SET v = $1`, f.Quotas.Version)
		b.Queue(`DELETE FROM client_quota`)
		for entity, limits := range f.Quotas.Limits {
			for name, value := range limits {
				queueQuota(&b, entity, name, value)
			}
		}
	}

	if b.Len() == 0 {
		return nil
	}
	return tx.SendBatch(ctx, &b).Close()
}

// changeAccess runs the statements that queue adds, in one transaction. It raises the version of
// the table access, by which brokers see that they have to read ACLs, users and tokens anew.
func (s *Store) changeAccess(ctx context.Context, what string, queue func(*pgx.Batch)) error {
	return s.db.Change(ctx, db.AdminOp(what), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		var b pgx.Batch
		b.Queue(lockAccess)
		queue(&b)
		return true, tx.SendBatch(ctx, &b).Close()
	})
}

// lockAccess begins each change of access: it is the lock that keeps two of them apart.
const lockAccess = `UPDATE access SET v = v + 1`

// idOf returns a hash of all that an ACL says: two with the same one are the same.
func idOf(a metadata.ACL) []byte {
	h := sha256.New()
	allow := byte(0)
	if a.Allow {
		allow = 1
	}
	h.Write([]byte{byte(a.Resource), byte(a.Pattern), byte(a.Operation), allow})

	// Lengths keep texts apart: "ab" and "c" must differ from "a" and "bc".
	for _, text := range []string{a.Name, a.Principal, a.Host} {
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(len(text))))
		h.Write([]byte(text))
	}
	return h.Sum(nil)
}

// Load reads ACLs, users and delegation tokens, unless prev has this version of them already.
func Load(ctx context.Context, tx pgx.Tx, version int64, prev *metadata.Access) (*metadata.Access, error) {
	if prev != nil && prev.Version == version {
		return prev, nil
	}

	access := &metadata.Access{Version: version,
		Users:  map[string]map[metadata.SCRAMMechanism]metadata.SCRAMCredential{},
		Tokens: map[string]metadata.DelegationToken{}}

	var b pgx.Batch
	b.Queue(`SELECT resource_type, pattern_type, name, principal, host, operation, allow FROM acl ORDER BY id`).
		Query(func(rows pgx.Rows) error { return scanACLs(rows, access) })
	b.Queue(`SELECT user_name, mechanism, salt, iterations, stored_key, server_key FROM scram_credential`).
		Query(func(rows pgx.Rows) error { return scanUsers(rows, access) })
	b.Queue(`SELECT token_id, owner, requester, renewers, issued, expires, ends FROM delegation_token`).
		Query(func(rows pgx.Rows) error { return scanTokens(rows, access) })
	return access, tx.SendBatch(ctx, &b).Close()
}

func scanACLs(rows pgx.Rows, access *metadata.Access) error {
	var a metadata.ACL
	// Clients choose these strings, which may not be valid UTF-8. So they are bytes.
	var name, principal, host []byte
	fields := []any{(*int8)(&a.Resource), (*int8)(&a.Pattern), &name, &principal, &host, (*int8)(&a.Operation),
		&a.Allow}

	_, err := pgx.ForEachRow(rows, fields, func() error {
		a.Name = string(name)
		a.Principal = string(principal)
		a.Host = string(host)
		access.ACLs = append(access.ACLs, a)
		return nil
	})
	return err
}

func scanUsers(rows pgx.Rows, access *metadata.Access) error {
	var user []byte
	var mechanism metadata.SCRAMMechanism
	var c metadata.SCRAMCredential
	fields := []any{&user, (*int8)(&mechanism), &c.Salt, &c.Iterations, &c.StoredKey, &c.ServerKey}

	_, err := pgx.ForEachRow(rows, fields, func() error {
		if access.Users[string(user)] == nil {
			access.Users[string(user)] = map[metadata.SCRAMMechanism]metadata.SCRAMCredential{}
		}
		access.Users[string(user)][mechanism] = c
		c = metadata.SCRAMCredential{} // its slices belong to the map now
		return nil
	})
	return err
}
