package db

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// CollectByPos returns the rows of a query, whose columns are the fields of T in their order.
func CollectByPos[T any](ctx context.Context, q Querier, sql string, args ...any) ([]T, error) {
	rows, err := q.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[T])
}

// CollectIDs returns the one column of a query.
func CollectIDs(ctx context.Context, q Querier, sql string, args ...any) ([]metadata.TopicID, error) {
	rows, err := q.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[metadata.TopicID])
}

// Int32s converts broker ids for an int[] column.
func Int32s(ids []metadata.BrokerID) []int32 {
	out := make([]int32, len(ids))
	for i, id := range ids {
		out[i] = int32(id)
	}
	return out
}

// BrokerIDs converts an int[] column to broker ids.
func BrokerIDs(ids []int32) []metadata.BrokerID {
	out := make([]metadata.BrokerID, len(ids))
	for i, id := range ids {
		out[i] = metadata.BrokerID(id)
	}
	return out
}
