package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
	"varve/internal/cli/output"
)

// watchedCommands only look, so they can be run again and again.
var watchedCommands = []string{"cluster health", "cluster status", "group describe", "group list", "topic describe",
	"topic list", "topic describe-storage", "cluster partitions list", "cluster logdirs describe",
	"cluster plan", "cluster partitions move-status", "table list", "table describe"}

// clearScreen moves the cursor of a terminal to the top, and erases all below.
const clearScreen = "\x1b[H\x1b[J"

// A watcher runs a command again and again.
type watcher struct {
	isOn     bool
	interval time.Duration
	once     func(*cobra.Command, []string) error
}

// addWatch gives a command the flag --watch.
func addWatch(cmd *cobra.Command) {
	w := &watcher{once: cmd.RunE}
	cmd.RunE = w.run
	cmd.Flags().BoolVarP(&w.isOn, "watch", "w", false, "look again and again, and show what has changed; Ctrl-C stops")
	cmd.Flags().DurationVar(&w.interval, "interval", 2*time.Second, "pause between two looks of --watch")
}

// run prints the command's output each time that it differs. It shows errors and goes on, because
// people watch a cluster when it is in trouble.
func (w *watcher) run(cmd *cobra.Command, args []string) error {
	untilHealthy, _ := cmd.Flags().GetBool(output.UntilHealthyFlag) // most commands have no such flag
	if !w.isOn && !untilHealthy {
		return w.once(cmd, args)
	}
	if w.interval <= 0 {
		return cmd.FlagErrorFunc()(cmd, fmt.Errorf("--interval %s: take more than 0, as in 5s", w.interval))
	}
	format, _ := cmd.Flags().GetString("format") // all watched commands have it
	if err := (&output.Format{Name: format}).Check(); err != nil {
		return cmd.FlagErrorFunc()(cmd, err)
	}

	out := cmd.OutOrStdout()
	defer cmd.SetOut(out)
	shown := ""
	for ctx := cmd.Context(); ctx.Err() == nil; wait.Sleep(ctx, w.interval) {
		var text bytes.Buffer
		cmd.SetOut(&text)
		err := w.once(cmd, args)
		if ctx.Err() != nil {
			break
		}

		if now := fmt.Sprint(text.String(), err); now != shown {
			if err := showLook(out, cmd.ErrOrStderr(), format, text.String(), err); err != nil {
				return err
			}
			shown = now
		}
		if untilHealthy && err == nil {
			return nil
		}
	}

	if untilHealthy {
		return errors.New("interrupted before the cluster was healthy")
	}
	return nil
}

// showLook writes what one run has printed, and its error. A terminal shows only the last run. In
// a file the runs follow each other, so that JSON and YAML stay readable for programs.
func showLook(out, errOut io.Writer, format, text string, failure error) error {
	switch {
	case output.IsTerminal(out):
		text = fmt.Sprintf("%sas of %s; Ctrl-C stops\n\n%s", clearScreen, time.Now().Format(time.TimeOnly), text)
	case text == "" || format == output.FormatJSON:
	case format == output.FormatYAML:
		text = "---\n" + text
	default:
		text += "\n"
	}
	_, err := io.WriteString(out, text)
	if failure != nil {
		fmt.Fprintln(errOut, "varve:", textfmt.OneLine(failure))
	}
	return err
}
