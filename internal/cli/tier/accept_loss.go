package tier

import (
	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/httpapi"
)

// acceptLossLong is the help of varve tier accept-loss.
const acceptLossLong = `Give up the records of a topic that the bucket has lost.

Consumers wait at a segment whose objects are missing or damaged, and varve tier verify fails, because the objects may
come back. After this command consumers pass over these offsets, and they are no problem any more. All other records
stay. Objects that come back later are not read.

It gives up only what a restore, a consumer or varve tier verify has reported, what no replica has on its disk, and
what still cannot be read.`

func tierAcceptLossCommand() *cobra.Command {
	var place connect.Flags
	var out output.Format
	var confirmation output.Confirmation
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "accept-loss TOPIC",
		Short: "Give up the records of a topic that the bucket has lost",
		Long:  acceptLossLong,
		Example: `  varve tier accept-loss payments --dry-run
  varve tier accept-loss payments --config /etc/varve/varve.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := out.Check()
			if err == nil && !dryRun {
				err = confirmation.Ask(cmd, &place, "Give up the lost records of "+args[0]+" for good?")
			}
			if err != nil {
				return err
			}
			req := admin.LossRequest{Topic: args[0], DryRun: dryRun}
			return connect.Run(cmd, &place, httpapi.AcceptLoss, req, out, out.Sentences(cmd))
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be given up")
	place.AddAdminFlags(cmd)
	out.AddFlag(cmd)
	confirmation.AddFlag(cmd)
	return cmd
}
