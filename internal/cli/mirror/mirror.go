// Package mirror has the commands varve mirror.
package mirror

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"varve/internal/admin/mirrorops"
	"varve/internal/base/textfmt"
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
	cmd.AddCommand(createCommand(), statusCommand(), promoteCommand(), failoverCommand(), resyncCommand(),
		new(change).bind(httpapi.PauseMirror, &cobra.Command{Use: "pause NAME [TOPIC...]",
			Short: "Stop copying a mirror, or some of its topics", Example: "  varve mirror pause prod"}),
		new(change).bind(httpapi.ResumeMirror, &cobra.Command{Use: "resume NAME [TOPIC...]",
			Short: "Compare with the source, and go on copying", Example: "  varve mirror resume prod"}),
		new(change).bind(httpapi.DeleteMirror, &cobra.Command{Use: "delete NAME",
			Short: "Forget a source, and keep its topics read-only", Example: "  varve mirror delete prod"}))
	return cmd
}

type options struct {
	place connect.Flags
	out   output.Format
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

const dryRunUsage = "only check, and say what would change"

func createCommand() *cobra.Command {
	var o options
	var req mirrorops.CreateRequest
	var settings []string
	var rate float64
	cmd := &cobra.Command{Use: "create NAME", Short: "Begin to follow a cluster", Args: cobra.ExactArgs(1),
		Long: `Begin to follow the cluster of NAME.properties, a client file in each broker's varve.mirror.sources.dir.
Its topics, also later ones, get read-only copies that keep their records for ever. The source is only read.`,
		Example: `  varve mirror create prod --include 'orders.*' --set varve.table.enable=true
  varve mirror create primary --follow-deletes --acls --schemas`}
	flags := cmd.Flags()
	flags.StringVar(&req.Include, "include", "", "copy the topics whose whole name matches this regular expression")
	flags.StringVar(&req.Exclude, "exclude", "", "leave out the topics whose whole name matches this one")
	flags.StringVar(&req.Groups, "groups", "", "copy the offsets of the groups that match this one (default: all)")
	flags.StringVar(&req.Prefix, "prefix", "", "put this before the names of the topics")
	flags.StringArrayVar(&settings, "set", nil, "NAME=VALUE: a setting of all topics, in place of the source's")
	flags.BoolVar(&req.ACLs, "acls", false, "follow the source's ACLs")
	flags.BoolVar(&req.Schemas, "schemas", false, "follow the registry at the file's schema.registry.url")
	flags.BoolVar(&req.FollowDeletes, "follow-deletes", false, "delete records when the source does, as a standby")
	flags.Float64Var(&rate, "rate", 0, "most MB per second that each broker fetches (default: no limit)")
	flags.BoolVar(&req.Update, "update", false, "replace all options of an existing mirror by these")
	flags.BoolVar(&req.DryRun, "dry-run", false, dryRunUsage)
	return o.bind(cmd, func(args []string) error {
		req.Name, req.Rate, req.Settings = args[0], int64(math.Ceil(rate*1e6)), map[string]string{}
		for _, text := range settings {
			name, value, found := strings.Cut(text, "=")
			if !found {
				return fmt.Errorf("--set %s: want NAME=VALUE", text)
			}
			req.Settings[name] = value
		}
		return connect.Run(cmd, &o.place, httpapi.CreateMirror, req, o.out, o.out.Sentences(cmd))
	})
}

// A change is a command with a mirrorops.Request.
type change struct {
	options
	mirrorops.Request
	quiet    time.Duration
	question string // empty: it does not ask
}

func (c *change) bind(op httpapi.Operation[mirrorops.Request, mirrorops.Change], cmd *cobra.Command) *cobra.Command {
	var confirmation output.Confirmation
	if cmd.Args = cobra.MinimumNArgs(1); c.question != "" {
		confirmation.AddFlag(cmd)
	}
	cmd.Flags().BoolVar(&c.DryRun, "dry-run", false, dryRunUsage)
	return c.options.bind(cmd, func(args []string) error {
		c.Name, c.Topics, c.QuietMs = args[0], args[1:], c.quiet.Milliseconds()
		if c.question != "" && !c.DryRun {
			about := &textfmt.Table{Header: []string{"MIRROR", "TOPICS"}}
			about.Add(c.Name, cmp.Or(strings.Join(c.Topics, " "), "all"))
			if err := confirmation.AskAbout(cmd, &c.place, about, c.question); err != nil {
				return err
			}
		}
		return connect.Run(cmd, &c.place, op, c.Request, c.out, c.out.Sentences(cmd))
	})
}

func promoteCommand() *cobra.Command {
	var c change
	cmd := &cobra.Command{Use: "promote NAME [TOPIC...]", Short: "Make topics writable, without losing anything",
		Long: `Make topics writable that have all of their source. Stop their producers and consumers there first.
The command refuses while records come, a transaction is open, or a group is in use. It is safe to repeat.`,
		Example: "  varve mirror promote prod orders"}
	cmd.Flags().BoolVar(&c.All, "all", false, "all topics of the mirror")
	cmd.Flags().DurationVar(&c.quiet, "quiet-for", mirrorops.DefaultQuiet,
		"for how long no record may come to the source")
	cmd.Flags().BoolVar(&c.RunningGroups, "running-groups", false, "although groups are in use at the source")
	return c.bind(httpapi.PromoteMirror, cmd)
}

func failoverCommand() *cobra.Command {
	c := change{question: "Give up what is not copied, and make these topics writable?"}
	cmd := &cobra.Command{Use: "failover NAME [TOPIC...]", Short: "Make topics writable whose source is gone",
		Long: `Make topics writable as they are, without asking the source. Open transactions are aborted.
Partitions end at different moments, so a transaction may be split, and input may be processed twice.
It cannot be undone.`,
		Example: "  varve mirror failover prod --all"}
	cmd.Flags().BoolVar(&c.All, "all", false, "all topics of the mirror")
	return c.bind(httpapi.FailoverMirror, cmd)
}

func resyncCommand() *cobra.Command {
	var c change
	cmd := &cobra.Command{Use: "resync NAME TOPIC", Short: "Copy a topic anew, and keep the old copy",
		Example: "  varve mirror resync prod orders --keep-as orders-2026"}
	cmd.Flags().StringVar(&c.KeepAs, "keep-as", "", "the new name of the old copy, unless you have deleted that")
	return c.bind(httpapi.ResyncMirror, cmd)
}
