package tier

import (
	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/httpapi"
)

// acceptLossLong is the help of varve tier accept-loss.
const acceptLossLong = `Accept that records of a topic are lost.

varve cluster health, the console and the alert VarveRecordsLost show each known loss until it is accepted, such as
that of an unclean election. The command also gives up the records that the bucket has lost.

Consumers wait at a segment whose objects are missing or damaged, and varve tier verify fails, because the objects may
come back. After this command consumers pass over these offsets, and they are no problem any more. All other records
stay. Objects that come back later are not read.

It gives up only what a restore, a consumer or varve tier verify has reported, what no replica has on its disk, and
what still cannot be read.`

func tierAcceptLossCommand() *cobra.Command {
	var place connect.Flags
	var out output.Format
	var confirmation output.Confirmation
	var dryRun, all bool
	cmd := &cobra.Command{
		Use:   "accept-loss TOPIC",
		Short: "Accept that records of a topic are lost",
		Long:  acceptLossLong,
		Example: `  varve tier accept-loss payments --dry-run
  varve tier accept-loss --all
  varve tier accept-loss payments --config /etc/varve/varve.yaml`,
		Args: func(cmd *cobra.Command, args []string) error {
			if all {
				return cobra.MaximumNArgs(0)(cmd, args)
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			req, which := admin.LossRequest{All: all, DryRun: dryRun}, "all topics"
			if !all {
				req.Topic, which = args[0], args[0]
			}
			err := out.Check()
			if err == nil && !dryRun {
				err = confirmation.Ask(cmd, &place, "Give up the lost records of "+which+" for good?")
			}
			if err != nil {
				return err
			}
			return connect.Run(cmd, &place, httpapi.AcceptLoss, req, out, out.Sentences(cmd))
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be given up")
	cmd.Flags().BoolVar(&all, "all", false, "in place of TOPIC: all topics in which health shows a loss")
	place.AddAdminFlags(cmd)
	out.AddFlag(cmd)
	confirmation.AddFlag(cmd)
	return cmd
}
