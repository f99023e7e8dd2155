package logging

import (
	"log/slog"
	"os"

	"golang.org/x/term"
)

// NewStderr writes text to a terminal and JSON otherwise.
func NewStderr() *slog.Logger {
	if term.IsTerminal(int(os.Stderr.Fd())) {
		return slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	return slog.New(slog.NewJSONHandler(os.Stderr, nil))
}
