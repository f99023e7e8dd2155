package topic

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/cli/connect"
	"varve/internal/textfmt"
)

// A ListedTopic is what varve topic list says of a topic.
type ListedTopic struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"` // of each partition
	Internal   bool   `json:"internal"`
	ID         string `json:"id"`
}

func topicListCommand() *cobra.Command {
	var a connect.ClientFlags
	var internal bool
	cmd := &cobra.Command{
		Use:   "list [REGEX...]",
		Short: "List topics",
		Long:  "List all topics, or those whose whole name matches one of the regular expressions.",
		Example: `  varve topic list
  varve topic list 'orders.*' --format json`,
		Aliases: []string{"ls"},
		RunE: func(cmd *cobra.Command, args []string) error {
			isWanted, err := matchNames(args)
			if err != nil {
				return err
			}
			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				topics, err := admin.ListTopicsWithInternal(ctx)
				if err != nil {
					return err
				}
				return printTopics(&a, cmd, topics, func(t *kadm.TopicDetail) bool {
					return (internal || !t.IsInternal) && isWanted(t.Topic)
				})
			})
		},
	}
	a.AddFlags(cmd)
	cmd.Flags().BoolVarP(&internal, "internal", "i", false, "list internal topics, too")

	// Users of rpk give this flag for regular expressions. Here the arguments always are such.
	cmd.Flags().BoolP("regex", "r", true, "the arguments are regular expressions")
	_ = cmd.Flags().MarkHidden("regex") // fails only for a flag that is not there
	return cmd
}

// printTopics writes the topics that are wanted, by name.
func printTopics(a *connect.ClientFlags, cmd *cobra.Command, topics kadm.TopicDetails,
	isWanted func(*kadm.TopicDetail) bool) error {
	found := []ListedTopic{}
	t := &textfmt.Table{Header: []string{"NAME", "PARTITIONS", "REPLICAS", "INTERNAL", "ID"},
		Wide: []string{"INTERNAL", "ID"}}
	for _, topic := range topics.Sorted() {
		if !isWanted(&topic) {
			continue
		}
		found = append(found, ListedTopic{topic.Topic, len(topic.Partitions), topic.Partitions.NumReplicas(),
			topic.IsInternal, TopicID(topic.ID)})
	}
	slices.SortFunc(found, func(x, y ListedTopic) int { return strings.Compare(x.Name, y.Name) })
	for _, f := range found {
		t.Add(f.Name, f.Partitions, f.Replicas, f.Internal, f.ID)
	}
	return a.Print(cmd.OutOrStdout(), found, t)
}

// matchNames returns a function that says whether the whole of a name matches one of the patterns.
// Without patterns, all names do.
func matchNames(patterns []string) (func(name string) bool, error) {
	var compiled []*regexp.Regexp
	for i, whole := range wholeNames(patterns) {
		r, err := regexp.Compile(whole)
		if err != nil {
			return nil, fmt.Errorf("%q is no regular expression: %w", patterns[i], err)
		}
		compiled = append(compiled, r)
	}
	return func(name string) bool {
		return len(compiled) == 0 || slices.ContainsFunc(compiled, func(r *regexp.Regexp) bool {
			return r.MatchString(name)
		})
	}, nil
}

// wholeNames returns the patterns so that they match only whole names.
func wholeNames(patterns []string) []string {
	whole := make([]string, len(patterns))
	for i, pattern := range patterns {
		whole[i] = "^(?:" + pattern + ")$"
	}
	return whole
}
