package group

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/plan"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

// A deleteOptions is one run of varve group delete.
type deleteOptions struct {
	connect.ClientFlags
	review output.Review
}

func groupDeleteCommand() *cobra.Command {
	var d deleteOptions
	cmd := &cobra.Command{
		Use:     "delete NAME...",
		Short:   "Delete groups with their offsets",
		Long:    "Delete groups with their offsets. A group that has members stays: stop its consumers first.",
		Example: `  varve group delete billing-test`,
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return d.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				return d.run(ctx, cmd, admin, names)
			})
		},
	}

	d.AddFlags(cmd)
	d.review.AddFlags(cmd)
	return cmd
}

func (d *deleteOptions) run(ctx context.Context, cmd *cobra.Command, admin *kadm.Client, names []string) error {
	unplanned := map[string]error{}

	// A script has named what goes, and nobody would read the plan.
	if d.review.DryRun || d.review.Asks(cmd) {
		var all plan.Plan
		var firstObstacle error
		for _, name := range names {
			p, obstacle := kafkaops.PlanGroupDeletion(ctx, d.Client, name)
			if obstacle != nil {
				p.Change("group %s cannot be deleted now: %s", name, kafkaops.Reason(obstacle))
				firstObstacle = cmp.Or(firstObstacle, fmt.Errorf("group %s: %s", name, kafkaops.Reason(obstacle)))
			}
			if !p.Removes() {
				unplanned[name] = obstacle
			}
			all.Add(p)
		}
		if approved, err := d.review.Approve(cmd, d, d.Format, all); !approved {
			return cmp.Or(err, firstObstacle)
		}
	}

	outcomes := connect.TryEach(ctx, names, func(ctx context.Context, name string) error {
		if unplanned[name] != nil {
			return unplanned[name]
		}
		deleted, err := admin.DeleteGroups(ctx, name)
		answer, missing := deleted.On(name, nil)
		return kafkaops.ShareOffsetsError(cmp.Or(err, missing, answer.Err))
	})
	return d.PrintOutcomes(cmd, "GROUP", outcomes)
}
