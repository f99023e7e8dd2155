package group

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/textinput"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

// allPartitions is the number in a selection that names only a topic.
const allPartitions = -1

var errNoOffset = errors.New("the group has no offset there")

func offsetDeleteCommand() *cobra.Command {
	var a connect.ClientFlags
	var sure output.Confirmation
	var topics []string
	var file string
	cmd := &cobra.Command{
		Use:     "offset-delete GROUP",
		Short:   "Delete a group's offsets in topics that it no longer reads",
		Example: `  varve group offset-delete billing -t orders -t clicks:0,1`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			selected, err := readSelections(topics, file)
			if err != nil {
				return err
			}
			if err := sure.Ask(cmd, &a, "Delete these offsets of "+args[0]+"?"); err != nil {
				return err
			}
			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				outcomes, err := deleteOffsets(ctx, admin, args[0], selected)
				if err != nil {
					return fmt.Errorf("group %s: %s", args[0], kafkaops.Reason(err))
				}
				return a.PrintOutcomes(cmd, "PARTITION", outcomes)
			})
		},
	}

	a.AddFlags(cmd)
	sure.AddFlag(cmd)
	cmd.Flags().StringArrayVarP(&topics, "topic", "t", nil, "TOPIC, or TOPIC:0,1,2; may be repeated")
	cmd.Flags().StringVarP(&file, "from-file", "f", "", "a file with TOPIC PARTITION on each line")
	cmd.MarkFlagsMutuallyExclusive("topic", "from-file")
	return cmd
}

// readSelections parses the flags. It fails if they select nothing.
func readSelections(topics []string, file string) (selected []kafkaops.PartitionName, err error) {
	for _, text := range topics {
		named, ok := parseSelection(text)
		if !ok {
			return nil, fmt.Errorf("--topic %s: write TOPIC or TOPIC:0,1,2", text)
		}
		selected = append(selected, named...)
	}
	if file != "" {
		selected, err = readSelectionFile(file)
	}
	if err == nil && len(selected) == 0 {
		err = errors.New("which offsets? Give --topic, or --from-file with at least one line")
	}
	return selected, err
}

func readSelectionFile(path string) (selected []kafkaops.PartitionName, err error) {
	text, err := textinput.ReadFile(path)
	for i, line := range strings.Split(text, "\n") {
		fields := strings.Fields(strings.ReplaceAll(line, ",", " "))
		named, ok := parseSelection(strings.Join(fields, ":"))
		if len(fields) > 0 && (!ok || len(fields) != 2) {
			return nil, &textinput.Error{File: path, Line: i + 1, Err: errors.New("write TOPIC PARTITION")}
		}
		selected = append(selected, named...)
	}
	return selected, err
}

// parseSelection parses TOPIC or TOPIC:0,1,2.
func parseSelection(text string) (selected []kafkaops.PartitionName, ok bool) {
	name, numbers, hasNumbers := strings.Cut(text, ":")
	switch {
	case name == "":
		return nil, false
	case !hasNumbers:
		return []kafkaops.PartitionName{{Topic: name, Partition: allPartitions}}, true
	}
	for number := range strings.SplitSeq(numbers, ",") {
		n, err := strconv.ParseUint(number, 10, 31)
		if err != nil {
			return nil, false
		}
		selected = append(selected, kafkaops.PartitionName{Topic: name, Partition: int32(n)})
	}
	return selected, true
}

// deleteOffsets reports a selection without an offset as a failure. Brokers would call it deleted.
func deleteOffsets(ctx context.Context, admin *kadm.Client, group string,
	selected []kafkaops.PartitionName) (outcomes []connect.Outcome, err error) {
	g, err := kafkaops.FindOffsets(ctx, admin, group)
	if err != nil {
		return nil, err
	}
	if g.IsShare {
		return deleteShareOffsets(ctx, admin, g, selected)
	}
	var existing, set kadm.TopicsSet
	for p := range g.Committed {
		existing.Add(p.Topic, p.Partition)
	}
	for _, p := range selected {
		switch {
		case existing.Lookup(p.Topic, p.Partition):
			set.Add(p.Topic, p.Partition)
		case p.Partition != allPartitions:
			outcomes = append(outcomes, connect.NewOutcome(p.Label(), errNoOffset))
		case len(existing[p.Topic]) == 0:
			outcomes = append(outcomes, connect.NewOutcome(p.Topic, errNoOffset))
		default:
			set.Add(p.Topic, slices.Collect(maps.Keys(existing[p.Topic]))...)
		}
	}

	deleted, err := admin.DeleteOffsets(ctx, group, set)
	set.Sorted().Each(func(name string, partition int32) {
		result, found := deleted[name][partition]
		if !found {
			result = kafkaops.ErrNoResponse
		}
		p := kafkaops.PartitionName{Topic: name, Partition: partition}
		outcomes = append(outcomes, connect.NewOutcome(p.Label(), result))
	})
	return outcomes, err
}

// deleteShareOffsets is deleteOffsets for a share group, whose API takes only whole topics.
func deleteShareOffsets(ctx context.Context, admin *kadm.Client, g *kafkaops.Group,
	selected []kafkaops.PartitionName) (outcomes []connect.Outcome, err error) {
	var topics []string
	for _, p := range selected {
		switch {
		case p.Partition != allPartitions:
			return nil, errors.New("the offsets of a share group are deleted by topic: give --topic without partitions")
		case !slices.Contains(g.Topics(), p.Topic):
			outcomes = append(outcomes, connect.NewOutcome(p.Topic, errNoOffset))
		case !slices.Contains(topics, p.Topic):
			topics = append(topics, p.Topic)
		}
	}
	deleted, err := admin.DeleteShareGroupOffsets(ctx, g.Name, topics...)
	for _, name := range topics {
		result, found := deleted[name]
		if !found {
			result = kafkaops.ErrNoResponse
		}
		outcomes = append(outcomes, connect.NewOutcome(name, result))
	}
	return outcomes, kafkaops.ShareOffsetsError(err)
}
