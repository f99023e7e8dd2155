package logging

import (
	"io"
	"log/slog"
	"os"

	"golang.org/x/term"
)

// NewStderr is NewWriter for the standard error of the process.
func NewStderr() *slog.Logger { return NewWriter(os.Stderr) }

// NewWriter writes text if w is a terminal, and JSON otherwise.
func NewWriter(w io.Writer) *slog.Logger {
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return slog.New(slog.NewTextHandler(w, nil))
	}
	return slog.New(slog.NewJSONHandler(w, nil))
}
