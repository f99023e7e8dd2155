package output

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
)

// HasPlan is the annotation of a command that has a Review.
const HasPlan = "varve.plan"

// A Review has the flags of a command that can remove data or access, and decides whether its plan runs.
type Review struct {
	Confirmation
	DryRun    bool
	AllowLoss bool
}

// AddFlags adds --dry-run and --no-confirm to a command, and marks it with HasPlan.
func (r *Review) AddFlags(cmd *cobra.Command) {
	r.AddFlag(cmd)
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "only check, and print what would change")

	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[HasPlan] = "true"
}

// AddAllowLossFlag adds --allow-loss to a command whose plans can have side effects.
func (r *Review) AddAllowLossFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&r.AllowLoss, "allow-loss", false, "also if data is removed as a side effect")
}

// Asks reports whether Approve would ask a person about a plan that removes something.
func (r *Review) Asks(cmd *cobra.Command) bool { return !r.DryRun && r.isAsked(cmd) }

// Approve reports whether to run a plan. A dry run prints it in format, and fails where the real run would. Side
// effects need --allow-loss. A person at a terminal sees a plan that removes something, and is asked.
func (r *Review) Approve(cmd *cobra.Command, target Target, format Format, p plan.Plan) (bool, error) {
	if r.DryRun {
		if err := printDryRun(cmd, format, p); err != nil {
			return false, err
		}
		return false, p.Check(r.AllowLoss)
	}

	if err := p.Check(r.AllowLoss); err != nil {
		return false, err
	}
	if !p.Removes() || !r.isAsked(cmd) {
		return true, nil
	}

	if err := printLines(cmd.ErrOrStderr(), p.Lines()); err != nil {
		return false, err
	}
	err := r.Ask(cmd, target, "Go on?")
	return err == nil, err
}

func printDryRun(cmd *cobra.Command, format Format, p plan.Plan) error {
	if format.IsForPrograms() {
		return format.Print(cmd.OutOrStdout(), p)
	}
	return printLines(cmd.OutOrStdout(), append(p.Lines(), "nothing was changed"))
}

func printLines(out io.Writer, lines []string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(out, textfmt.Printable(line)); err != nil {
			return err
		}
	}
	return nil
}
