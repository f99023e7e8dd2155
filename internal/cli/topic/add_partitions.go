package topic

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

// An addPartitionsOptions is one run of varve topic add-partitions.
type addPartitionsOptions struct {
	connect.ClientFlags
	review output.Review
	add    int
}

func addPartitionsCommand() *cobra.Command {
	var o addPartitionsOptions
	cmd := &cobra.Command{
		Use:   "add-partitions NAME...",
		Short: "Give topics more partitions",
		Long: `Give topics more partitions. They cannot be taken away again, and producers write many keys to other
partitions than before.`,
		Example: `  varve topic add-partitions orders --num 6`,
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			if o.add < 1 {
				return fmt.Errorf("--num %d: take 1 or more", o.add)
			}
			return o.Ask(cmd, func(ctx context.Context, _ *kadm.Client) error {
				return o.run(ctx, cmd, distinct(names))
			})
		},
	}

	o.AddFlags(cmd)
	o.review.AddFlags(cmd)
	cmd.Flags().IntVarP(&o.add, "num", "n", 0, "how many partitions to add to each topic")
	_ = cmd.MarkFlagRequired("num") // fails only for a flag that is not there
	return cmd
}

func (o *addPartitionsOptions) run(ctx context.Context, cmd *cobra.Command, names []string) error {
	topics, err := lookUpTopics(ctx, &o.ClientFlags, names)
	if err != nil {
		return err
	}

	var p plan.Plan
	totals := map[string]int32{}
	failures := map[string]error{}
	for _, t := range topics {
		if t.Err != nil {
			failures[t.Name] = t.Err
			continue
		}
		added, total, err := kafkaops.PlanPartitions(t.Name, len(t.Partitions), o.add)
		if err != nil {
			return err
		}
		p.Add(added)
		totals[t.Name] = total
	}

	// Nothing is removed, but the change cannot be undone either.
	if o.review.Asks(cmd) && len(totals) > 0 {
		for _, line := range p.Lines() {
			cmd.PrintErrln(textfmt.Printable(line))
		}
		if err := o.review.Ask(cmd, o, "Go on?"); err != nil {
			return err
		}
	}

	outcomes := connect.TryEach(ctx, names, func(ctx context.Context, name string) error {
		if failures[name] != nil {
			return failures[name]
		}
		return kafkaops.SetPartitionCount(ctx, o.Client, name, totals[name], o.review.DryRun)
	})
	if !o.review.DryRun {
		return o.PrintOutcomes(cmd, "TOPIC", outcomes)
	}
	if err := FirstFailure("topic", outcomes); err != nil {
		return err
	}
	_, err = o.review.Approve(cmd, o, o.Format, p)
	return err
}
