package tier

import (
	"errors"
	"slices"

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
what still cannot be read. It never gives up a segment of which only the index is lost: the leader rebuilds that.`

func tierAcceptLossCommand() *cobra.Command {
	var place connect.Flags
	var out output.Format
	var review output.Review
	var all bool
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
			if err := out.Check(); err != nil {
				return err
			}
			req := admin.LossRequest{All: all, DryRun: review.DryRun}
			if !all {
				req.Topic = args[0]
			}

			if review.Asks(cmd) {
				if err := askAboutLosses(cmd, &place, &review, req); err != nil {
					return err
				}
			}
			return connect.Run(cmd, &place, httpapi.AcceptLoss, req, out, out.Sentences(cmd))
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "in place of TOPIC: all topics in which health shows a loss")
	place.AddAdminFlags(cmd)
	out.AddFlag(cmd)
	review.AddFlags(cmd)
	return cmd
}

// askAboutLosses shows a person what req would give up, and returns an error unless they agree to just that.
func askAboutLosses(cmd *cobra.Command, place *connect.Flags, review *output.Review, req admin.LossRequest) error {
	req.DryRun = true
	return place.Admin(cmd.Context(), func(a connect.Admin) error {
		shown, err := connect.Do(cmd.Context(), a, httpapi.AcceptLoss, req)
		if err != nil {
			return err
		}
		if _, err := review.Approve(cmd, place, output.Format{}, admin.PlanOfLosses(shown)); err != nil {
			return err
		}

		// A person may take long to answer.
		current, err := connect.Do(cmd.Context(), a, httpapi.AcceptLoss, req)
		if err == nil && !slices.Equal(shown, current) {
			return errors.New("nothing was changed, because the losses are others by now: repeat the command")
		}
		return err
	})
}
