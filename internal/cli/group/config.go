package group

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
)

// An alterConfigOptions is one run of varve group alter-config.
type alterConfigOptions struct {
	connect.ClientFlags
	review output.Review
	edit   topic.ConfigEdit
}

func alterConfigCommand() *cobra.Command {
	var o alterConfigOptions
	cmd := &cobra.Command{
		Use:   "alter-config NAME...",
		Short: "Change settings of groups, also before they exist",
		Example: `  varve group alter-config workers --set share.auto.offset.reset=earliest
  varve group alter-config workers --delete share.delivery.count.limit`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			values, err := o.edit.Parse()
			if err != nil {
				return err
			}
			return o.Ask(cmd, func(ctx context.Context, _ *kadm.Client) error { return o.run(ctx, cmd, names, values) })
		},
	}

	o.AddFlags(cmd)
	o.review.AddFlags(cmd)
	o.edit.AddFlags(cmd)
	return cmd
}

func (o *alterConfigOptions) run(ctx context.Context, cmd *cobra.Command, names []string,
	values map[string]*string) error {
	refusals := map[string]error{}

	// The plan has no side effects, and so matters only if somebody reads it.
	if o.review.DryRun || o.review.Asks(cmd) && !o.edit.ValidateOnly {
		var all plan.Plan
		checked := connect.TryEach(ctx, names, func(ctx context.Context, name string) error {
			p, err := o.plan(ctx, name, values)
			all.Add(p)
			refusals[name] = err
			return err
		})
		approved, err := o.review.Approve(cmd, o, o.Format, all)
		if err != nil {
			return err
		}
		if !approved {
			return topic.FirstFailure("group", checked)
		}
	}

	outcomes := connect.TryEach(ctx, names, func(ctx context.Context, name string) error {
		if refusals[name] != nil {
			return refusals[name]
		}
		return kafkaops.AlterGroupConfigs(ctx, o.Client, name, values, o.edit.ValidateOnly)
	})
	return o.PrintOutcomes(cmd, "GROUP", outcomes)
}

// plan returns the consequences for a group, if the brokers accept the change.
func (o *alterConfigOptions) plan(ctx context.Context, group string, values map[string]*string) (plan.Plan, error) {
	if err := kafkaops.AlterGroupConfigs(ctx, o.Client, group, values, true); err != nil {
		return plan.Plan{}, err
	}
	return kafkaops.PlanGroupConfigs(ctx, o.Client, group, o.edit.Set, o.edit.Unset)
}

func describeConfigCommand() *cobra.Command {
	var a connect.ClientFlags
	cmd := &cobra.Command{
		Use:     "describe-config NAME",
		Short:   "Show the settings of a group, also before it exists",
		Example: `  varve group describe-config workers`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.Ask(cmd, func(ctx context.Context, _ *kadm.Client) error {
				configs, err := kafkaops.GroupConfigs(ctx, a.Client, args[0])
				if err != nil {
					return fmt.Errorf("group %q: %s", args[0], kafkaops.Reason(err))
				}
				settings := []topic.SettingReport{}
				t := &textfmt.Table{Header: []string{"KEY", "VALUE", "SOURCE"}}
				for _, c := range configs {
					s := topic.SettingReport{Key: c.Name, Value: c.Value, Source: c.Source.String()}
					settings = append(settings, s)
					t.Add(s.Key, textfmt.OrDash(s.Value), s.Source)
				}
				return a.Print(cmd.OutOrStdout(), settings, t)
			})
		},
	}
	a.AddFlags(cmd)
	return cmd
}
