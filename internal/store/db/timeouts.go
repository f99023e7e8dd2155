package db

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// timeUnits are those that Postgres takes in settings of time, which are in milliseconds without
// one.
var timeUnits = map[string]time.Duration{"": time.Millisecond, "us": time.Microsecond, "ms": time.Millisecond,
	"s": time.Second, "min": time.Minute, "h": time.Hour, "d": 24 * time.Hour}

// responseTimeoutFor returns how long brokers wait for the answer to a statement when the URL sets
// statement_timeout to limit, which may be empty: longer than the server works on it, so that its
// refusal arrives, and no longer than any transaction may take.
func responseTimeoutFor(limit string) time.Duration {
	end := strings.LastIndexAny(limit, "0123456789") + 1
	number, err := strconv.ParseFloat(strings.TrimSpace(limit[:end]), 64)
	unit, known := timeUnits[strings.TrimSpace(limit[end:])]

	if err != nil || !known { // Postgres refuses it, too
		return responseTimeout
	}
	if number == 0 { // without an end
		return maxTimeout
	}

	allowed := time.Duration(number * float64(unit))
	return min(max(allowed+time.Second, responseTimeout), maxTimeout)
}

// responseTimer is how long each statement, and each batch, may take. On a slow network a transaction
// of many statements takes longer than that, and an election has to get through; a connection whose
// other end has gone is given up all the same. pgx lets a tracer set the context of a statement.
type responseTimer time.Duration

var _ interface {
	pgx.QueryTracer
	pgx.BatchTracer
} = responseTimer(0)

// cancelKey is the context's key of the function that ends its timer.
type cancelKey struct{}

func (a responseTimer) begin(ctx context.Context) context.Context {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(a))
	return context.WithValue(ctx, cancelKey{}, cancel)
}

func (responseTimer) end(ctx context.Context) { ctx.Value(cancelKey{}).(context.CancelFunc)() }

func (a responseTimer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return a.begin(ctx)
}

func (a responseTimer) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryEndData) {
	a.end(ctx)
}

func (a responseTimer) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return a.begin(ctx)
}

func (responseTimer) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}

func (a responseTimer) TraceBatchEnd(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchEndData) {
	a.end(ctx)
}
