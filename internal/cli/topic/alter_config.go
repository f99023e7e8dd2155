package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
	"varve/internal/replication/bucketpath"
)

func alterConfigCommand() *cobra.Command {
	var a connect.ClientFlags
	var set, remove []string
	var dry bool
	cmd := &cobra.Command{
		Use:   "alter-config NAME...",
		Short: "Change settings of topics",
		Example: `  varve topic alter-config orders --set retention.ms=7d --set max.message.bytes=2000000
  varve topic alter-config orders --delete retention.ms`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			settings, err := ParseSettings("--set", set)
			if err != nil {
				return err
			}
			var changes []kadm.AlterConfig
			for key, value := range settings {
				changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: value})
			}
			for _, key := range remove {
				changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
			}
			if len(changes) == 0 {
				return errors.New("nothing to change: give --set KEY=VALUE or --delete KEY")
			}

			err = a.AskForEach(cmd, "TOPIC", names, func(ctx context.Context, admin *kadm.Client, name string) error {
				alter := admin.AlterTopicConfigs
				if dry {
					alter = admin.ValidateAlterTopicConfigs
				}
				altered, err := alter(ctx, changes, name)
				response, missing := altered.On(name, nil)
				return cmp.Or(err, missing, kafkaops.WithMessage(response.Err, response.ErrMessage))
			})
			if err == nil {
				fmt.Fprint(cmd.ErrOrStderr(), bucketpath.AdviceFor(settings))
			}
			return err
		},
	}

	a.AddFlags(cmd)
	cmd.Flags().StringArrayVarP(&set, "set", "s", nil, "KEY=VALUE to set; may be repeated")
	cmd.Flags().StringArrayVarP(&remove, "delete", "d", nil,
		"key to set back to the cluster's default; may be repeated")
	cmd.Flags().BoolVar(&dry, "dry", false, "only check whether the settings could be changed")
	return cmd
}
