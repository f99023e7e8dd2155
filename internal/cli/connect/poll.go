package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
)

// The pause between two polls doubles from the first of these to the second.
const minPollPause, maxPollPause = 100 * time.Millisecond, time.Second

// Poll calls check until that is done, and returns its last error or that of ctx. It prints each status that differs
// from the one before. Errors before the end are only printed: the work outlasts restarts and outages. Only
// ErrPostgresMoved ends it early.
func Poll(ctx context.Context, out io.Writer, check func(context.Context) (status string, done bool, err error)) error {
	shown := ""
	for pause := minPollPause; ; pause = min(2*pause, maxPollPause) {
		attempt, cancel := context.WithTimeout(ctx, RequestTimeout)
		status, done, err := check(attempt)
		cancel()
		done = done || errors.Is(err, ErrPostgresMoved)
		if err != nil && !done {
			status = "progress is unknown, retrying: " + textfmt.OneLine(err)
		}
		if status != shown && status != "" && ctx.Err() == nil {
			fmt.Fprintln(out, textfmt.Printable(status))
			shown = status
		}
		if done {
			return err
		}
		if !wait.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}
