package restore

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/base/plan"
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
	var review output.Review
	cmd := &cobra.Command{
		Use:   "accept",
		Short: "Keep the result of a restore, and let the cluster delete objects from before it",
		Long:  acceptLong,
		Example: `  varve restore accept --config /etc/varve/varve.yaml --dry-run
  varve restore accept --brokers broker-1:9092`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			if review.DryRun || review.Asks(cmd) {
				p, err := planAcceptance(cmd.Context(), &place)
				if err != nil {
					return err
				}
				if approved, err := review.Approve(cmd, &place, out, p); !approved {
					return err
				}
			}
			return connect.Run(cmd, &place, httpapi.AcceptRestore, admin.AcceptRequest{}, out, out.Sentences(cmd))
		},
	}
	place.AddAdminFlags(cmd)
	out.AddFlag(cmd)
	review.AddFlags(cmd)
	return cmd
}

// planAcceptance asks the cluster what it would delete.
func planAcceptance(ctx context.Context, place *connect.Flags) (p plan.Plan, _ error) {
	var found admin.Acceptance
	err := place.Admin(ctx, func(a connect.Admin) (err error) {
		found, err = connect.Do(ctx, a, httpapi.AcceptRestore, admin.AcceptRequest{DryRun: true})
		return err
	})
	if err != nil && strings.Contains(err.Error(), `unknown field "dry_run"`) {
		p.Remove("the way to take back a pending restore, and what that keeps: this broker is too old to list it")
		return p, nil
	}
	if err != nil {
		return p, err
	}

	if found.RestoredAt == nil {
		p.Change("no restore waits to be accepted")
	}
	for _, what := range found.Removes {
		p.Remove("%s", what)
	}
	return p, nil
}
