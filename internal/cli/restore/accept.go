package restore

import (
	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/httpapi"
)

// acceptLong is the help of varve restore accept.
const acceptLong = `Keep the result of a restore, and let the cluster delete objects from before it.

Until then a restored cluster deletes no segment and no backup that the bucket had at the restore, except for an
erasure. So another restore can take this one back. Afterwards brokers delete what retention has removed meanwhile,
deleted topics whose time is over, and old backups. Health and alerts stop showing that the restore may have lost the
last records.

Run varve tier verify first, and look at the topics that matter.`

func acceptCommand() *cobra.Command {
	var place connect.Flags
	var out output.Format
	var confirmation output.Confirmation
	cmd := &cobra.Command{
		Use:   "accept",
		Short: "Keep the result of a restore, and let the cluster delete objects from before it",
		Long:  acceptLong,
		Example: `  varve restore accept --config /etc/varve/varve.yaml
  varve restore accept --brokers broker-1:9092`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			const question = "The restore cannot be taken back afterwards. Accept it?"
			if err := confirmation.Ask(cmd, &place, question); err != nil {
				return err
			}
			return connect.Run(cmd, &place, httpapi.AcceptRestore, admin.AcceptRequest{}, out, out.Sentences(cmd))
		},
	}
	place.AddAdminFlags(cmd)
	out.AddFlag(cmd)
	confirmation.AddFlag(cmd)
	return cmd
}
