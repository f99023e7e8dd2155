package spill

import (
	"context"
	"log/slog"
)

type spaceKey struct{}

// WithDir returns a context with InDir's Space. New code passes the Space itself.
func WithDir(ctx context.Context, dir string, log *slog.Logger) context.Context {
	return context.WithValue(ctx, spaceKey{}, InDir(dir, log))
}

// NewTable is Space.NewTable for the Space of WithDir.
func NewTable(ctx context.Context, valueBytes int) *Table {
	space, _ := ctx.Value(spaceKey{}).(*Space)
	return space.NewTable(valueBytes)
}
