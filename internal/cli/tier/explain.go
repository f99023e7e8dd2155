package tier

import (
	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/httpapi"
)

func tierExplainCommand() *cobra.Command {
	var out output.Format
	var place connect.Flags
	var all bool
	cmd := &cobra.Command{
		Use:   "explain TOPIC",
		Short: "Say what retention removes next of a topic, when and why, and what was removed lately",
		Long: `Say what retention removes next of a topic, when and why, and what was removed lately.

It counts what the bucket has, and what the leaders have on their disks. If a leader does not answer, the command says
so, and foresees only what the bucket has. With --config it logs in to the leaders as the broker of that file does.
Removals are kept for at least a week, with the user and the address of each client that has deleted records or the
topic. The command lists the newest 50 of them, unless you ask for --all.

What the topic does not set itself is as on the broker that answers, or as in --config: give the file of a broker.`,
		Example: `  varve tier explain payments
  varve tier explain payments --all
  varve tier explain payments --config /etc/varve/varve.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			req := admin.ExplainRequest{Topic: args[0], All: all}
			return connect.Run(cmd, &place, httpapi.Explain, req, out, connect.TablesOf(cmd, out))
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list every removal that is still known, not only the newest 50")
	place.AddAdminFlags(cmd)
	out.AddFlag(cmd)
	return cmd
}
