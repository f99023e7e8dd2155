package access

import (
	"context"
	"crypto/sha256"
	"encoding/binary"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// AlterQuotas sets and removes quotas, all or none. Those that are gone already do not matter.
func (s *Store) AlterQuotas(ctx context.Context, changes []metadata.QuotaChange) error {
	return s.db.Change(ctx, db.AdminOp("alter quotas"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		var b pgx.Batch
		b.Queue(`UPDATE quotas SET v = v + 1`) // first: it is the lock that keeps two changes apart

		for _, c := range changes {
			if c.Value == nil {
				b.Queue(`DELETE FROM client_quota WHERE entity = $1 AND name = $2`, idOfEntity(c.Entity), c.Key)
				continue
			}
			queueQuota(&b, c.Entity, c.Key, *c.Value)
		}
		return true, tx.SendBatch(ctx, &b).Close()
	})
}

func queueQuota(b *pgx.Batch, e metadata.QuotaEntity, name string, value float64) {
	b.Queue(`INSERT INTO client_quota (entity, name, value, user_name, client_id, ip)
		VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (entity, name) DO UPDATE SET value = $3`,
		idOfEntity(e), name, value,
		columnOf(e.User), columnOf(e.ClientID), columnOf(e.IP))
}

// columnOf returns what the table has for a part of an entity: NULL for none, and no bytes for the
// default, because a name has some.
func columnOf(p metadata.QuotaPart) []byte {
	if p.IsZero() {
		return nil
	}
	return append([]byte{}, p.Name...)
}

func partOf(column []byte) metadata.QuotaPart {
	return metadata.QuotaPart{Name: string(column), Default: column != nil && len(column) == 0}
}

// idOfEntity returns a hash of all that an entity says: two with the same one are the same.
func idOfEntity(e metadata.QuotaEntity) []byte {
	h := sha256.New()
	for _, part := range []metadata.QuotaPart{e.User, e.ClientID, e.IP} {
		// The default has an empty name, and -1 stands for an entity without this part.
		length := int32(len(part.Name))
		if part.IsZero() {
			length = -1
		}
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(length)))
		h.Write([]byte(part.Name))
	}
	return h.Sum(nil)
}

// LoadQuotas reads how much clients may use, unless prev has that version of it already.
func LoadQuotas(ctx context.Context, tx pgx.Tx, version int64, prev *metadata.Quotas) (*metadata.Quotas, error) {
	if prev != nil && prev.Version == version {
		return prev, nil
	}

	rows, err := tx.Query(ctx, `SELECT name, value, user_name, client_id, ip FROM client_quota`)
	if err != nil {
		return nil, err
	}

	quotas := &metadata.Quotas{Version: version, Limits: map[metadata.QuotaEntity]map[string]float64{}}
	var name string
	var value float64
	var user, clientID, ip []byte
	_, err = pgx.ForEachRow(rows, []any{&name, &value, &user, &clientID, &ip}, func() error {
		entity := metadata.QuotaEntity{User: partOf(user), ClientID: partOf(clientID), IP: partOf(ip)}
		if quotas.Limits[entity] == nil {
			quotas.Limits[entity] = map[string]float64{}
		}
		quotas.Limits[entity][name] = value
		return nil
	})
	return quotas, err
}
