package admin

import (
	"context"
	"log/slog"

	"varve/backup"
	"varve/internal/store/postgres"
)

// A Scratch is a schema beside the live one, in which a drill restores. It is not safe for concurrent use.
type Scratch struct {
	postgres.Refill
	Store  *postgres.Store // what Open has returned
	schema *postgres.Scratch
}

// NewScratch makes a Scratch in the database at url. The caller drops it.
func NewScratch(ctx context.Context, url string, log *slog.Logger) (*Scratch, error) {
	schema, err := postgres.NewScratch(ctx, url)
	if err != nil {
		return nil, err
	}
	return &Scratch{Refill: postgres.Refill{URL: schema.URL, Logger: log}, schema: schema}, nil
}

// ScratchBeside returns what makes a scratch in the database at url.
func ScratchBeside(url string, log *slog.Logger) func(context.Context) (backup.Scratch, error) {
	return func(ctx context.Context) (backup.Scratch, error) { return NewScratch(ctx, url, log) }
}

// Open connects to what Fill has restored.
func (s *Scratch) Open(ctx context.Context) (_ backup.Restored, err error) {
	s.Store, err = postgres.Open(ctx, postgres.Config{URL: s.URL, Logger: s.Logger})
	return s.Store, err
}

// Drop removes the schema.
func (s *Scratch) Drop(ctx context.Context) error { return s.schema.Drop(ctx) }
