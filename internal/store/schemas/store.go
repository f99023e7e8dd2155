package schemas

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"varve/internal/registry/changelog/logstore"
	"varve/internal/store/db"
)

// pageRows keeps each statement of a long read within its timeout.
const pageRows = 5000

var readOp = db.BrokerOp("read schemas")

// Store implements logstore.Store, which documents the methods.
type Store struct {
	db *db.DB
	*Memory
}

// New returns a Store that uses the connections of pg.
func New(pg *db.DB) *Store { return &Store{db: pg, Memory: &Memory{}} }

// Head implements logstore.Store.
func (s *Store) Head(ctx context.Context) (h logstore.Head, err error) {
	err = s.db.Query(ctx, readOp, func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT last_epoch, last_seq, published_epoch, published_seq, appended_at, revision,
				r.history_id IS DISTINCT FROM h.history_id,
				coalesce((SELECT cluster_id FROM cluster), '00000000-0000-0000-0000-000000000000'),
				EXISTS (SELECT FROM cluster WHERE bucket_claimed), h.history_id, server_history() IN ('', h.server),
				greatest(settled_at, 'epoch'), pg_postmaster_start_time(), clock_timestamp()
			FROM registry_head AS r, history AS h WHERE r.id = 1 AND h.id = 1`).
			Scan(&h.Last.Epoch, &h.Last.Seq, &h.Published.Epoch, &h.Published.Seq, &h.AppendedAt, &h.Revision,
				&h.Stale, &h.Cluster, &h.HasBucket, &h.History, &h.Settled, &h.SettledAt, &h.StartedAt, &h.Now)
	})
	return h, err
}

// Read implements logstore.Store.
func (s *Store) Read(ctx context.Context, after, through logstore.Position) ([]logstore.Row, error) {
	var all []logstore.Row
	for {
		before := len(all)
		err := s.db.QueryWithin(ctx, readOp, db.OperationTimeout, func(ctx context.Context, q db.Querier) error {
			rows, err := q.Query(ctx, `SELECT epoch, seq, data FROM registry_entry
				WHERE (epoch, seq) > ($1, $2) ORDER BY epoch, seq LIMIT $3`,
				after.Epoch, after.Seq, pageSize(after, through))
			if err != nil {
				return err
			}

			all = all[:before]
			var p logstore.Position
			var data pgtype.DriverBytes
			_, err = pgx.ForEachRow(rows, []any{&p.Epoch, &p.Seq, &data}, func() error {
				if !p.After(through) {
					all = append(all, logstore.Row{Position: p, Data: string(data)})
				}
				return nil
			})
			return err
		})
		if err != nil || len(all)-before < pageRows {
			return all, err
		}
		after = all[len(all)-1].Position
	}
}

// pageSize returns how many rows to ask for.
func pageSize(after, through logstore.Position) int64 {
	if after.Epoch == through.Epoch {
		return min(max(through.Seq-after.Seq, 0), pageRows)
	}
	return pageRows
}

// Positions implements logstore.Store.
func (s *Store) Positions(ctx context.Context) (all []logstore.Position, err error) {
	err = s.db.View(ctx, readOp, func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT epoch, seq FROM registry_entry ORDER BY epoch, seq`)
		if err == nil {
			all, err = pgx.CollectRows(rows, pgx.RowToStructByPos[logstore.Position])
		}
		return err
	})
	return all, err
}

// Append implements logstore.Store.
func (s *Store) Append(ctx context.Context, seen logstore.Head, row *logstore.Row) (ok bool, err error) {
	last := seen.Last
	if row != nil {
		last = row.Position
	}
	err = s.db.Update(ctx, db.BrokerOp("change schemas"), func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, `UPDATE registry_head SET revision = revision + 1, history_id = $2, last_epoch = $4,
				last_seq = $5, appended_at = clock_timestamp()
			WHERE revision = $1 AND (SELECT history_id FROM history) = $2 AND pg_postmaster_start_time() = $3
				AND settled_history()`, seen.Revision, seen.History, seen.StartedAt, last.Epoch, last.Seq)
		if ok = tag.RowsAffected() > 0; ok && row != nil {
			_, err = tx.Exec(ctx, `INSERT INTO registry_entry (epoch, seq, data) VALUES ($1, $2, $3)`,
				row.Epoch, row.Seq, []byte(row.Data))
		}
		return err
	})
	return ok && err == nil, err
}

// Publish implements logstore.Store.
func (s *Store) Publish(ctx context.Context, p logstore.Position) (ok bool, err error) {
	err = s.db.Change(ctx, db.BrokerOp("publish schemas"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		tag, err := tx.Exec(ctx, `UPDATE registry_head SET published_epoch = $1,
				published_seq = CASE WHEN published_epoch = $1 THEN greatest(published_seq, $2) ELSE $2 END
			WHERE last_epoch = $1 AND last_seq >= $2 AND history_id = (SELECT history_id FROM history)`,
			p.Epoch, p.Seq)
		ok = tag.RowsAffected() > 0
		return ok, err
	})
	return ok && err == nil, err
}

// Insert implements logstore.Store.
func (s *Store) Insert(ctx context.Context, rows []logstore.Row) error {
	return s.db.Update(ctx, db.BrokerOp("recover schemas"), func(ctx context.Context, tx pgx.Tx) error {
		return insertMissing(ctx, tx, rows)
	})
}

// insertMissing inserts the rows that the database lacks, and then marks the log as stale.
func insertMissing(ctx context.Context, tx pgx.Tx, rows []logstore.Row) error {
	if len(rows) == 0 {
		return nil
	}
	if _, err := tx.Exec(ctx, `SELECT FROM registry_head FOR UPDATE`); err != nil {
		return err
	}

	// Of a broker's report hardly any row is missing, so the data is sent only for those.
	var epochs, seqs, missing []int64
	for _, r := range rows {
		epochs, seqs = append(epochs, r.Epoch), append(seqs, r.Seq)
	}
	err := tx.QueryRow(ctx, `SELECT array_agg(n - 1)
		FROM unnest($1::bigint[], $2::bigint[]) WITH ORDINALITY AS p (epoch, seq, n)
		WHERE (SELECT true FROM registry_entry AS e WHERE e.epoch = p.epoch AND e.seq = p.seq) IS NULL`, epochs, seqs).
		Scan(&missing)
	if err != nil || len(missing) == 0 {
		return err
	}

	var b pgx.Batch
	for _, i := range missing {
		b.Queue(`INSERT INTO registry_entry (epoch, seq, data) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`,
			rows[i].Epoch, rows[i].Seq, []byte(rows[i].Data))
	}
	b.Queue(`UPDATE registry_head SET revision = revision + 1, history_id = NULL`)
	return tx.SendBatch(ctx, &b).Close()
}
