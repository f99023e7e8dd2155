package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
	"varve/internal/client/kafkaops/redrive"
	"varve/internal/share/sharestate"
)

// redriveReportInterval is how often progress is printed where there is no terminal.
const redriveReportInterval = 5 * time.Second

const groupRedriveLong = `Send the dead letters of a share group back to their source topics and partitions.

The records are appended again, so every group that reads these topics gets them again. Each is sent once, also if the
command is interrupted or repeated: the topic DEAD-LETTER-TOPIC.redrives notes which were. Dead letters stay in their
topic, and those written after the command began are left for the next run.

It sends the original record, or the dead letter's copy if the original has expired. Records that were erased, compacted
or aborted are skipped.

Exit code 0: all chosen dead letters are sent, now or earlier; 1: some were skipped, or the command has failed.`

type redriveOptions struct {
	connect.ClientFlags
	options      redrive.Options
	since, until string
	causes       []string
	review       output.Review
}

func groupRedriveCommand() *cobra.Command {
	var r redriveOptions
	cmd := &cobra.Command{
		Use:   "redrive GROUP",
		Short: "Send the dead letters of a share group back to their source topics",
		Long:  groupRedriveLong,
		Example: `  varve group redrive workers --dry-run
  varve group redrive workers --since -2h --cause delivery-limit --limit 100
  varve group redrive workers --topics jobs -p 3 --offsets 4711`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.options.Group = args[0]
			r.options.DryRun = r.review.DryRun
			if err := cmp.Or(r.Check(), r.readFlags(cmd)); err != nil {
				return err
			}
			return r.run(cmd)
		},
	}
	r.AddFlags(cmd)
	r.review.AddFlags(cmd)
	flags, o := cmd.Flags(), &r.options
	flags.StringVar(&o.From, "from", "", "the dead-letter topic (default: the group's)")
	flags.StringSliceVar(&o.Topics, "topics", nil, "only records of these source topics")
	flags.Int32SliceVarP(&o.Partitions, "partitions", "p", nil, "only records of these source partitions")
	flags.Int64SliceVar(&o.Offsets, "offsets", nil, "only records at these source offsets")
	flags.StringVar(&r.since, "since", "", "only dead letters from this time on, such as -2h or 2026-12-24T18:00:00Z")
	flags.StringVar(&r.until, "until", "", "only dead letters before this time")
	flags.StringArrayVar(&r.causes, "cause", nil,
		"only dead letters with this cause: rejected or delivery-limit; may be repeated")
	flags.Int64Var(&o.Limit, "limit", 0, "send at most this many records")
	flags.Lookup("dry-run").Usage = "only show what would be sent"
	flags.BoolVar(&o.CopiesErased, "copies-erased", false,
		"confirm that all keys erased in the sources were erased in the dead-letter topic too")
	topic.AllowOneValue(cmd, "from")
	return cmd
}

func (r *redriveOptions) readFlags(cmd *cobra.Command) (err error) {
	o, given, now := &r.options, cmd.Flags().Changed, time.Now()
	if given("since") {
		if o.Since, err = kafkaops.ParseTime(r.since, now); err != nil {
			return fmt.Errorf("--since %s: %w", r.since, err)
		}
	}
	if given("until") {
		if o.Until, err = kafkaops.ParseTime(r.until, now); err != nil {
			return fmt.Errorf("--until %s: %w", r.until, err)
		}
	}
	causes := map[string]sharestate.Cause{"rejected": sharestate.Rejected, "delivery-limit": sharestate.DeliveryLimit}
	for _, name := range r.causes {
		if causes[name] == 0 {
			return fmt.Errorf("--cause %q: want rejected or delivery-limit", name)
		}
		o.Causes = append(o.Causes, causes[name])
	}

	// An empty variable in a script must not choose everything.
	switch {
	case given("limit") && o.Limit < 1:
		return errors.New("--limit is at least 1: leave it out to send all")
	case given("topics") && len(o.Topics) == 0:
		return errors.New("--topics is empty: name some, or leave it out")
	case given("until") && !o.Since.Before(o.Until):
		return errors.New("--since must be before --until")
	case len(o.Offsets) > 0 && slices.Min(o.Offsets) < 0:
		return errors.New("--offsets must not be negative")
	}
	return nil
}

func (r *redriveOptions) run(cmd *cobra.Command) error {
	client, err := r.Open(cmd.Context(), redrive.ClientOptions(r.options.Group)...)
	if err != nil {
		return err
	}
	defer client.Close()
	preparing, cancel := context.WithTimeout(cmd.Context(), connect.RequestTimeout)
	defer cancel()
	run, err := redrive.Prepare(preparing, client, r.options)
	if err == nil && run.Total() > 0 {
		err = r.showPlan(preparing, cmd, client, run)
	}
	if err != nil {
		return err
	}

	bar := output.NewProgress(cmd.ErrOrStderr(), output.IsTerminal(cmd.ErrOrStderr()), run.Total(), "dead letters")
	read, reported := 0, time.Now()
	err = run.Run(cmd.Context(), func(n int) {
		bar.Add(n)
		if read += n; bar == nil && time.Since(reported) >= redriveReportInterval {
			cmd.PrintErrf("%d of %d dead letters done\n", read, run.Total())
			reported = time.Now()
		}
	})
	bar.Clear()
	if errors.Is(err, context.Canceled) {
		err = errors.New("interrupted: a repeat of the command sends only what is left")
	}
	if err != nil && run.Result.Sent == 0 {
		return err
	}
	return cmp.Or(err, r.print(cmd, run.Result))
}

// showPlan asks a person before any redrive, since it cannot be undone. A dry run has its own output, and gets only
// the removals.
func (r *redriveOptions) showPlan(ctx context.Context, cmd *cobra.Command, client *kgo.Client,
	run *redrive.Redrive) error {
	if !r.review.DryRun && !r.review.Asks(cmd) {
		return nil
	}
	p, err := kafkaops.PlanRedrive(ctx, client, r.options.Group, r.options.Topics)
	if err != nil {
		return err
	}
	for _, line := range p.Lines() {
		cmd.PrintErrln(textfmt.Printable(line))
	}

	if r.review.DryRun {
		return nil
	}
	return r.review.Ask(cmd, r, fmt.Sprintf("Send the dead letters of group %s in %s back? Every group that reads "+
		"their source topics gets the records again.", r.options.Group, run.Result.From))
}

// print shows a result, and fails if it has skipped dead letters.
func (r *redriveOptions) print(cmd *cobra.Command, result redrive.Result) error {
	column, verb, warning := "SENT", "sent", "get"
	if result.DryRun {
		column, verb, warning = "TO SEND", "nothing was changed: would send", "would get"
	}
	slices.SortFunc(result.Partitions, func(a, b *redrive.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	tables := []*textfmt.Table{{Header: []string{"TOPIC", "PARTITION", column, "ALREADY SENT"}}}
	for _, p := range result.Partitions {
		tables[0].Add(p.Topic, p.Partition, p.Sent, p.AlreadySent)
	}
	if result.Skipped > 0 {
		tables = append(tables, &textfmt.Table{Header: []string{"SKIPPED IN", "OFFSET", "OUTCOME", "REASON"}})
	}
	for _, s := range result.Skips {
		tables[1].Add(fmt.Sprintf("%s-%d", result.From, s.Partition), s.Offset, s.Outcome, s.Reason)
	}
	if err := r.Print(cmd.OutOrStdout(), result, tables...); err != nil {
		return err
	}

	summary := fmt.Sprintf("%s %s back from %s", verb, textfmt.Count(int(result.Sent), "record"), result.From)
	if result.Sent > 0 {
		summary += "; other groups of these topics " + warning + " them again, too"
	}
	fmt.Fprintln(r.Sentences(cmd), summary)
	if result.Skipped > 0 {
		return fmt.Errorf("%s cannot be sent back (%d listed): to pass over old ones, add --since",
			textfmt.Count(int(result.Skipped), "dead letter"), len(result.Skips))
	}
	return nil
}
