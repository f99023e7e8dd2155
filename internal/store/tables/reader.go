package tables

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
)

// A reader runs one query at a time, on a connection of the Store or in a transaction.
type reader func(func(context.Context, db.Querier) error) error

// reader holds no connection between queries, each of which has its own timeout.
func (s *Store) reader(ctx context.Context) reader {
	return func(f func(context.Context, db.Querier) error) error {
		return s.conn().QueryWithin(ctx, readOp, db.OperationTimeout, f)
	}
}

func readerOf(ctx context.Context, q db.Querier) reader {
	return func(f func(context.Context, db.Querier) error) error { return f(ctx, q) }
}

// query returns the rows of a statement. It is planned for its arguments, which decide the index.
func query[T any](r reader, scan pgx.RowToFunc[T], sql string, args ...any) (all []T, err error) {
	err = r(func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, sql, append([]any{pgx.QueryExecModeCacheDescribe}, args...)...)
		if err == nil {
			all, err = pgx.CollectRows(rows, scan)
		}
		return err
	})
	return all, err
}

func collect[T any](r reader, sql string, args ...any) ([]T, error) {
	return query(r, pgx.RowToStructByPos[T], sql, args...)
}

func (r reader) keys(sql string, args ...any) ([]string, error) {
	return query(r, pgx.RowTo[string], sql, args...)
}
