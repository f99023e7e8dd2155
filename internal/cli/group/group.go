// Package group has varve group.
package group

import (
	"github.com/spf13/cobra"
)

// Command returns varve group.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "group", Short: "See how far consumer and share groups have read, and change them"}
	cmd.AddCommand(groupListCommand(), groupDescribeCommand(), groupDeleteCommand(), groupSeekCommand(),
		offsetDeleteCommand(), groupRedriveCommand())
	cmd.AddCommand(describeConfigCommand(), alterConfigCommand())
	return cmd
}
