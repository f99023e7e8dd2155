package tier

import (
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/httpapi"
)

func costCommand() *cobra.Command {
	var out output.Format
	var place connect.Flags
	var prices []string
	var set map[string]string
	cmd := &cobra.Command{
		Use:   "cost [TOPIC...]",
		Short: "Show what the bucket costs by topic, the trend, and what a setting would save",
		Long: `Show what the bucket costs by topic, the trend, and what a setting would save.

Every amount is per month: today, or in a year if topics are written and read as in the last week. The prices are the
list prices of the bucket's provider, then those of the broker setting varve.tier.prices, then --price. --format json
lists them all.

--set estimates a saving, and changes nothing. A storage class and compression apply to new objects; WITH OLD OBJECTS
is the saving in a year if the existing ones had them, too. ONE FULL READ is what the store would then bill at most for
reading the topic once.`,
		Example: `  varve tier cost
  varve tier cost payments --set retention.ms=90d --set varve.tier.storage.class=STANDARD_IA
  varve tier cost --price STANDARD.storage=0.015 --price STANDARD.put=0.0045`,
		RunE: func(cmd *cobra.Command, topics []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			req := admin.CostRequest{Topics: topics, Prices: strings.Join(prices, ","), Set: set}
			return connect.Run(cmd, &place, httpapi.Cost, req, out, connect.TablesOf(cmd, out))
		},
	}
	cmd.Flags().StringArrayVar(&prices, "price", nil, "a price, like STANDARD.storage=0.021 (repeatable)")
	cmd.Flags().StringToStringVar(&set, "set", nil,
		"`name=value` to compare (repeatable): "+strings.Join(admin.CostSettings, ", "))
	place.AddAdminFlags(cmd)
	out.AddFlag(cmd)
	return cmd
}
