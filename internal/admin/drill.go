package admin

import (
	"context"
	"log/slog"

	"varve/backup"
	"varve/internal/store/postgres"
)

// A scratch is a schema beside the live one, in which a drill restores.
type scratch struct {
	postgres.Refill
	schema *postgres.Scratch
}

// ScratchBeside returns what makes a scratch in the database at url.
func ScratchBeside(url string, log *slog.Logger) func(context.Context) (backup.Scratch, error) {
	return func(ctx context.Context) (backup.Scratch, error) {
		schema, err := postgres.NewScratch(ctx, url)
		if err != nil {
			return nil, err
		}
		return scratch{postgres.Refill{URL: schema.URL, Logger: log}, schema}, nil
	}
}

// Open connects to what Fill has restored.
func (s scratch) Open(ctx context.Context) (backup.Restored, error) {
	return postgres.Open(ctx, postgres.Config{URL: s.URL, Logger: s.Logger})
}

// Drop removes the schema.
func (s scratch) Drop(ctx context.Context) error { return s.schema.Drop(ctx) }
