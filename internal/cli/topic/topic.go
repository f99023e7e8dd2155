// Package topic has varve topic.
package topic

import (
	"github.com/spf13/cobra"
)

// Command returns varve topic.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "topic", Short: "List, make and change topics, read and write records, and restore both"}
	cmd.AddCommand(topicListCommand(), topicDescribeCommand(), topicCreateCommand(), topicDeleteCommand(),
		addPartitionsCommand(), alterConfigCommand(), trimPrefixCommand(), topicProduceCommand(), topicConsumeCommand(),
		topicDeletedCommand(), topicEraseCommand(), topicForkCommand(), topicRestoreCommand(), describeStorageCommand(),
		topicCopyCommand())
	return cmd
}
