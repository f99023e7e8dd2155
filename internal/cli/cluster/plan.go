package cluster

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
	"varve/internal/httpapi"
)

func planCommand() *cobra.Command {
	var place connect.Flags
	var out output.Format
	var req admin.PlanRequest
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "Show which replicas the controller will move and why, and what is blocked",
		Long: `Show which replicas the controller will move and why, what is blocked, and the brokers before and after.

It changes nothing, and needs Describe on the cluster. While varve.balance is off and no drain is previewed, it shows
what full would do. The controller plans again after every change, so later moves may differ.`,
		Example: `  varve cluster plan
  varve cluster plan --drain 4,5
  varve cluster plan --balance repair --config /etc/varve/varve.yaml`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			return place.Admin(cmd.Context(), func(a connect.Admin) error {
				plan, err := connect.Do(cmd.Context(), a, httpapi.Plan, req)
				if err != nil {
					return err
				}
				if err := out.Print(cmd.OutOrStdout(), plan, planTables(plan)...); err != nil {
					return err
				}
				printPlanSummary(connect.TablesOf(cmd, out), plan, req)
				return nil
			})
		},
	}
	place.AddAdminFlags(cmd)
	out.AddFlag(cmd)
	cmd.Flags().Int32SliceVar(&req.Drain, "drain", nil, "preview a drain of these brokers")
	cmd.Flags().StringVar(&req.Balance, "balance", "", "preview this value of varve.balance: off, repair or full")
	return cmd
}

func planTables(plan admin.Plan) (tables []*textfmt.Table) {
	if len(plan.Running) > 0 {
		tables = append(tables, movesTable("MOVING", plan.Running))
	}
	if len(plan.Moves) > 0 {
		tables = append(tables, movesTable("PLANNED", plan.Moves))
	}
	change := func(before, after any) string {
		if before == after {
			return fmt.Sprint(before)
		}
		return fmt.Sprint(before, " -> ", after)
	}
	t := &textfmt.Table{Header: []string{"BROKER", "RACK", "REPLICAS", "PREFERRED-LEADERS", "SIZE", "STATE"}}
	for _, b := range plan.Brokers {
		t.Add(b.ID, cmp.Or(b.Rack, "-"), change(b.Before.Replicas, b.After.Replicas),
			change(b.Before.Leaders, b.After.Leaders), change(bytesText(b.Before.Bytes), bytesText(b.After.Bytes)),
			b.State)
	}
	return append(tables, t)
}

// printPlanSummary comes last, where a terminal still shows it after a long plan.
func printPlanSummary(out io.Writer, plan admin.Plan, req admin.PlanRequest) {
	fmt.Fprintln(out)
	for _, b := range plan.Blocked {
		fmt.Fprintln(out, textfmt.Printable(b.String()))
	}
	bytes := new(int64)
	for _, m := range plan.Moves {
		bytes = kafkaops.AddSizes(bytes, m.Bytes)
	}
	fmt.Fprintf(out, "%s planned (size: %s), %d running\n", textfmt.Count(len(plan.Moves), "move"), bytesText(bytes),
		len(plan.Running))
	if plan.HiddenMoves > 0 {
		fmt.Fprintf(out, "and %d in topics on which this user lacks Describe\n", plan.HiddenMoves)
	}
	if plan.PlannedFor != plan.Balance {
		fmt.Fprintln(out, textfmt.Printable("this is a preview: varve.balance is "+plan.Balance+
			". To apply it: varve cluster config set varve.balance "+plan.PlannedFor))
	}
	if len(req.Drain) > 0 {
		fmt.Fprintln(out, "this is a preview: varve cluster drain starts the drain")
	}
}
