package testpg

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
)

// A Session is one connection for tests that ask very often. It is not safe for concurrent use.
type Session struct{ conn *pgx.Conn }

// Connect returns a Session with the database at url, which lasts until the test ends.
func Connect(t testing.TB, url string) *Session {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return &Session{conn}
}

// Exec runs sql. Without args it may have several statements, which are one transaction.
func (s *Session) Exec(t testing.TB, sql string, args ...any) {
	t.Helper()
	if _, err := s.conn.Exec(t.Context(), sql, args...); err != nil {
		t.Fatal(err)
	}
}

// Select returns the rows of sql. The fields of T are its columns, in their order.
func Select[T any](t testing.TB, s *Session, sql string, args ...any) []T {
	t.Helper()
	rows, err := s.conn.Query(t.Context(), sql, args...)
	if err != nil {
		t.Fatal(err)
	}
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[T])
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Value returns the one value that sql selects.
func Value[T any](t testing.TB, s *Session, sql string, args ...any) (value T) {
	t.Helper()
	if err := s.conn.QueryRow(t.Context(), sql, args...).Scan(&value); err != nil {
		t.Fatal(err)
	}
	return value
}
