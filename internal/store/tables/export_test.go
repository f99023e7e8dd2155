package tables

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/table"
)

// CountIn makes the reads of Trim, and of Objects with f, in tx. It returns the number of objects.
func CountIn(ctx context.Context, tx pgx.Tx, t table.Table, f table.Filter) (n int, _ error) {
	r := readerOf(ctx, tx)
	for _, err := range r.objects(f) {
		if n++; err != nil {
			return 0, err
		}
	}
	_, err := r.trimmable(t)
	return n, err
}
