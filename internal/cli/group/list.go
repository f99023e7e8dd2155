package group

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
)

// A ListedGroup is what varve group list says of a group.
type ListedGroup struct {
	Name     string `json:"name"`
	Broker   int32  `json:"broker"` // its coordinator
	State    string `json:"state"`
	Type     string `json:"type"`     // classic, consumer or share
	Protocol string `json:"protocol"` // consumer, connect, ...
}

func groupListCommand() *cobra.Command {
	var a connect.ClientFlags
	var states []string
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List groups",
		Example: `  varve group list --states Empty`,
		Aliases: []string{"ls"},
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				listed, err := admin.ListGroups(ctx, states...)
				if err != nil {
					return err
				}

				// The list is not nil, so that JSON has [] for no groups, and not null.
				groups := []ListedGroup{}
				for _, g := range listed.Sorted() {
					groups = append(groups, ListedGroup{g.Group, g.Coordinator, g.State, g.GroupType, g.ProtocolType})
				}
				slices.SortFunc(groups, func(x, y ListedGroup) int { return strings.Compare(x.Name, y.Name) })

				t := &textfmt.Table{Header: []string{"BROKER", "GROUP", "STATE", "TYPE", "PROTOCOL"},
					Wide: []string{"TYPE", "PROTOCOL"}}
				if slices.ContainsFunc(listed.Sorted(), kafkaops.IsShareGroup) {
					t.Wide = []string{"PROTOCOL"}
				}
				for _, g := range groups {
					t.Add(g.Broker, g.Name, g.State, g.Type, g.Protocol)
				}
				return a.Print(cmd.OutOrStdout(), groups, t)
			})
		},
	}

	a.AddFlags(cmd)
	cmd.Flags().StringSliceVarP(&states, "states", "s", nil, "only groups in these states, such as Empty or Stable")
	return cmd
}
