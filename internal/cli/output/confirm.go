package output

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"varve/internal/base/textfmt"
)

// ErrDeclined ends a command that a person has not confirmed.
var ErrDeclined = errors.New("nothing was changed")

// A Confirmation is the flag of commands that ask a person before they do what cannot be undone.
type Confirmation struct{ skip bool }

// AddFlag adds --no-confirm to a command.
func (c *Confirmation) AddFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&c.skip, "no-confirm", false, "do not ask on a terminal")
}

// A Target is the cluster that a question is about.
type Target interface {
	// Describe names it in one line.
	Describe(context.Context) (string, error)
}

// Ask asks a person who sits at a terminal whether to go on. It returns ErrDeclined if they say no.
// A script is not asked.
func (c *Confirmation) Ask(cmd *cobra.Command, target Target, question string) error {
	if !c.isAsked(cmd) {
		return nil
	}
	cluster, err := target.Describe(cmd.Context())
	if err != nil {
		return err
	}
	cmd.PrintErrln(textfmt.Printable(cluster))
	return confirm(cmd.Context(), cmd.InOrStdin(), cmd.ErrOrStderr(), question)
}

// AskAbout is ask for a question about a table, which the person sees first.
func (c *Confirmation) AskAbout(cmd *cobra.Command, target Target, about *textfmt.Table, question string) error {
	if c.isAsked(cmd) {
		if err := about.Print(cmd.ErrOrStderr(), false); err != nil {
			return err
		}
	}
	return c.Ask(cmd, target, question)
}

// isAsked returns true if a person sits at a terminal, and wants to be asked.
func (c *Confirmation) isAsked(cmd *cobra.Command) bool {
	console, isFile := cmd.InOrStdin().(*os.File)
	return !c.skip && isFile && term.IsTerminal(int(console.Fd()))
}

// confirm writes a question, and returns ErrDeclined unless the answer is yes. The end of ctx, as
// by Ctrl-C, is a no.
func confirm(ctx context.Context, in io.Reader, out io.Writer, question string) error {
	fmt.Fprintf(out, "%s [y/N] ", textfmt.Printable(question))
	answered := make(chan string, 1)
	go func() {
		answer, _ := bufio.NewReader(in).ReadString('\n') // without an answer, nothing is changed
		answered <- answer
	}()

	select {
	case answer := <-answered:
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case "y", "yes":
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(out)
	}
	return ErrDeclined
}
