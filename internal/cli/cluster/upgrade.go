package cluster

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/health"
	"varve/internal/base/plan"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/config"
	"varve/internal/store/postgres"
)

func clusterUpgradeCommand() *cobra.Command {
	var target connect.Flags
	var out output.Format
	var review output.Review
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Raise the feature level, after all brokers are upgraded",
		Long: `Raise the cluster's feature level to the newest one, after all brokers are upgraded.

Until then brokers write nothing that the version before cannot read, and going back to it is a restart. Afterwards
older versions cannot join, and the level cannot be lowered. varve cluster status says what waits for this command.

It is refused while a registered broker runs an older version, also one that is stopped. Through a broker it needs
ALTER on the cluster.`,
		Example: `  varve cluster upgrade --brokers 127.0.0.1:9092 --dry-run
  varve cluster upgrade --config /etc/varve/varve.yaml`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			if review.Asks(cmd) {
				planned, err := raiseLevel(cmd.Context(), &target, true)
				if err != nil {
					return err
				}
				if ok, err := review.Approve(cmd, &target, out, planUpgrade(planned)); !ok {
					return err
				}
			}

			upgrade, err := raiseLevel(cmd.Context(), &target, review.DryRun)
			if err != nil {
				return err
			}
			return out.PrintOrSay(cmd.OutOrStdout(), upgrade, upgrade.String()+"\n")
		},
	}

	target.AddKafkaOrDirectFlags(cmd)
	out.AddFlag(cmd)
	review.AddFlags(cmd)
	return cmd
}

func raiseLevel(ctx context.Context, target *connect.Flags, dryRun bool) (upgrade health.Upgrade, err error) {
	err = target.KafkaOrDirect(ctx, func(ctx context.Context, client *kgo.Client) (err error) {
		upgrade, err = health.UpgradeByBrokers(ctx, client, dryRun)
		return err
	}, func(ctx context.Context, _ *config.Broker, store *postgres.Store) (err error) {
		upgrade, err = health.UpgradeInPostgres(ctx, store, dryRun)
		return err
	})
	return upgrade, err
}

// planUpgrade takes the result of a dry run.
func planUpgrade(u health.Upgrade) (p plan.Plan) {
	if u.From == u.To {
		return p
	}
	p.Changes = strings.Split(u.String(), "\n")
	p.Remove("the way back: the level cannot be lowered, and versions without level %d can no longer join", u.To)
	return p
}
