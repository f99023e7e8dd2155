// Package mirror has the commands varve mirror.
package mirror

import (
	"time"

	"github.com/spf13/cobra"

	"varve/internal/admin/mirrorops"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/httpapi"
)

// Command returns varve mirror.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "mirror", Short: "Follow another cluster's topics at the same offsets",
		Example: `  varve mirror create prod --include 'orders.*'
  varve mirror status prod
  varve mirror promote prod orders`}
	cmd.AddCommand(createCommand(), alterCommand(), statusCommand(), promoteCommand(), failoverCommand(),
		resyncCommand(),
		new(change).bindSafe(httpapi.PauseMirror, &cobra.Command{Use: "pause NAME [TOPIC...]",
			Short: "Stop copying a mirror, or some of its topics", Example: "  varve mirror pause prod"}),
		new(change).bindSafe(httpapi.ResumeMirror, &cobra.Command{Use: "resume NAME [TOPIC...]",
			Short: "Compare with the source, and go on copying", Example: "  varve mirror resume prod"}),
		new(change).bind(httpapi.DeleteMirror, &cobra.Command{Use: "delete NAME",
			Short: "Forget a source, and keep its topics read-only", Example: "  varve mirror delete prod"}))
	return cmd
}

type options struct {
	place   connect.Flags
	out     output.Format
	review  output.Review
	removes string // what to ask about if the plan removes nothing: brokers of release 0.4.0 make none
}

func (o *options) bind(cmd *cobra.Command, run func(args []string) error) *cobra.Command {
	o.place.AddAdminFlags(cmd)
	o.out.AddFlag(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if err := o.out.Check(); err != nil {
			return err
		}
		return run(args)
	}
	return cmd
}

// runPlanned runs an operation that prints and checks its plan. A person at a terminal first sees the plan of the
// request preview, which must be a dry run, and is asked if that removes something.
func runPlanned[Req any](cmd *cobra.Command, o *options, op httpapi.Operation[Req, mirrorops.Change],
	req, preview Req) error {
	if o.review.Asks(cmd) {
		var planned mirrorops.Change
		err := o.place.Admin(cmd.Context(), func(a connect.Admin) (err error) {
			planned, err = connect.Do(cmd.Context(), a, op, preview)
			return err
		})
		if err != nil {
			return err
		}

		if !planned.Plan.Removes() && o.removes != "" {
			planned.Plan.Remove("%s", o.removes)
		}
		if _, err := o.review.Approve(cmd, &o.place, o.out, planned.Plan); err != nil {
			return err
		}
	}
	return connect.Run(cmd, &o.place, op, req, o.out, o.out.Sentences(cmd))
}

// A change is a command with a mirrorops.Request.
type change struct {
	options
	mirrorops.Request
	quiet time.Duration
}

type changeOperation = httpapi.Operation[mirrorops.Request, mirrorops.Change]

// bindSafe is bind for a command that removes nothing.
func (c *change) bindSafe(op changeOperation, cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.MinimumNArgs(1)
	cmd.Flags().BoolVar(&c.DryRun, "dry-run", false, "only check, and print what would change")
	return c.options.bind(cmd, func(args []string) error {
		c.Name, c.Topics = args[0], args[1:]
		return connect.Run(cmd, &c.place, op, c.Request, c.out, c.out.Sentences(cmd))
	})
}

func (c *change) bind(op changeOperation, cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.MinimumNArgs(1)
	c.review.AddFlags(cmd)
	return c.options.bind(cmd, func(args []string) error {
		c.Name, c.Topics = args[0], args[1:]
		c.QuietMs = c.quiet.Milliseconds()
		c.DryRun, c.AllowLoss = c.review.DryRun, c.review.AllowLoss

		// Only the real run has to watch the source.
		preview := c.Request
		preview.DryRun, preview.QuietMs = true, 0
		return runPlanned(cmd, &c.options, op, c.Request, preview)
	})
}

func (c *change) addFinishFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&c.All, "all", false, "all topics of the mirror")
	cmd.Flags().BoolVar(&c.DiscardHistory, "discard-history", false,
		"begin to compact without keeping the earlier values as a fork")
}

func promoteCommand() *cobra.Command {
	var c change
	cmd := &cobra.Command{Use: "promote NAME [TOPIC...]", Short: "Make topics writable, without losing anything",
		Long: `Make topics writable that have all of their source. Stop their producers and consumers there first.
The command refuses while records come, a transaction is open, or a group is in use, and if records or offsets
would differ from the source's. It is safe to repeat.

A topic whose source is compacted becomes compacted. A fork, history.TOPIC, keeps every value that it has had.`,
		Example: `  varve mirror promote prod orders --dry-run
  varve mirror promote prod orders`}
	c.addFinishFlags(cmd)
	c.review.AddAllowLossFlag(cmd)

	flags := cmd.Flags()
	flags.DurationVar(&c.quiet, "quiet-for", mirrorops.DefaultQuiet, "for how long no record may come to the source")
	flags.BoolVar(&c.RunningGroups, "running-groups", false, "although groups are in use at the source")
	flags.StringArrayVar(&c.SourceOffsets, "source-offsets", nil,
		"a group that gets the source's offsets although it has committed here; '*' for all")
	flags.StringArrayVar(&c.LocalOffsets, "local-offsets", nil,
		"a group that keeps its offsets here although the source has others; '*' for all")
	return c.bind(httpapi.PromoteMirror, cmd)
}

func failoverCommand() *cobra.Command {
	c := change{options: options{removes: "what is not copied yet"}}
	cmd := &cobra.Command{Use: "failover NAME [TOPIC...]", Short: "Make topics writable whose source is gone",
		Long: `Make topics writable as they are, without asking the source. Open transactions are aborted.
Partitions end at different moments, so a transaction may be split, and input may be processed twice.
It cannot be undone.`,
		Example: "  varve mirror failover prod --all"}
	c.addFinishFlags(cmd)
	return c.bind(httpapi.FailoverMirror, cmd)
}

func resyncCommand() *cobra.Command {
	var c change
	cmd := &cobra.Command{Use: "resync NAME TOPIC", Short: "Copy a topic anew, and keep the old copy",
		Example: "  varve mirror resync prod orders --keep-as orders-2026"}
	cmd.Flags().StringVar(&c.KeepAs, "keep-as", "", "the new name of the old copy (default: TOPIC-until-DATE)")
	return c.bind(httpapi.ResyncMirror, cmd)
}
