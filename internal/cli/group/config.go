package group

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
)

func alterConfigCommand() *cobra.Command {
	var a connect.ClientFlags
	var set, remove []string
	var dry bool
	cmd := &cobra.Command{
		Use:   "alter-config NAME...",
		Short: "Change settings of groups, also before they exist",
		Example: `  varve group alter-config workers --set share.auto.offset.reset=earliest
  varve group alter-config workers --delete share.delivery.count.limit`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			values, err := topic.ParseSettings("--set", set)
			if err != nil {
				return err
			}
			for _, key := range remove {
				if values[key] != nil {
					return fmt.Errorf("%s has both --set and --delete: give one of them", key)
				}
				values[key] = nil
			}
			if len(values) == 0 {
				return errors.New("nothing to change: give --set KEY=VALUE or --delete KEY")
			}
			return a.AskForEach(cmd, "GROUP", names, func(ctx context.Context, _ *kadm.Client, name string) error {
				return kafkaops.AlterGroupConfigs(ctx, a.Client, name, values, dry)
			})
		},
	}

	a.AddFlags(cmd)
	cmd.Flags().StringArrayVarP(&set, "set", "s", nil, "KEY=VALUE to set; may be repeated")
	cmd.Flags().StringArrayVarP(&remove, "delete", "d", nil,
		"key to set back to the cluster's default; may be repeated")
	cmd.Flags().BoolVar(&dry, "dry", false, "only check whether the settings could be changed")
	return cmd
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
