package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/textinput"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
)

// allPartitions is the number in a selection that names only a topic.
const allPartitions = -1

var errNoOffset = errors.New("the group has no offset there")

// An offsetDeleteOptions is one run of varve group offset-delete.
type offsetDeleteOptions struct {
	connect.ClientFlags
	review        output.Review
	topics, files []string
}

func offsetDeleteCommand() *cobra.Command {
	var o offsetDeleteOptions
	cmd := &cobra.Command{
		Use:     "offset-delete GROUP",
		Short:   "Delete a group's offsets in topics that it no longer reads",
		Example: `  varve group offset-delete billing -t orders -t clicks:0,1`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			selected, err := readSelections(o.topics, o.files)
			if err != nil {
				return err
			}
			return o.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				return o.run(ctx, cmd, admin, args[0], selected)
			})
		},
	}

	o.AddFlags(cmd)
	o.review.AddFlags(cmd)
	cmd.Flags().StringArrayVarP(&o.topics, "topic", "t", nil, "TOPIC, or TOPIC:0,1,2; may be repeated")
	cmd.Flags().StringArrayVarP(&o.files, "from-file", "f", nil,
		"a file with TOPIC PARTITION on each line; may be repeated")
	return cmd
}

func (o *offsetDeleteOptions) run(ctx context.Context, cmd *cobra.Command, admin *kadm.Client, group string,
	selected []kafkaops.PartitionName) error {
	groupError := func(err error) error { return fmt.Errorf("group %s: %s", group, kafkaops.Reason(err)) }
	g, err := kafkaops.FindOffsets(ctx, admin, group)
	if err != nil {
		return groupError(err)
	}
	partitions, unmatched, err := matchSelections(g, selected)
	if err != nil {
		return groupError(err)
	}

	p := g.PlanOffsetDeletion(partitions)
	if approved, err := o.review.Approve(cmd, o, o.Format, p); !approved {
		return cmp.Or(err, topic.FirstFailure("selection", unmatched))
	}

	remove := deleteOffsets
	if g.IsShare {
		remove = deleteShareOffsets
	}
	outcomes, err := remove(ctx, admin, group, partitions)
	if err != nil {
		return groupError(err)
	}
	return o.PrintOutcomes(cmd, "PARTITION", append(unmatched, outcomes...))
}

// readSelections parses the flags. It fails if they select nothing.
func readSelections(topics, files []string) (selected []kafkaops.PartitionName, err error) {
	for _, text := range topics {
		named, ok := parseSelection(text)
		if !ok {
			return nil, fmt.Errorf("--topic %s: write TOPIC or TOPIC:0,1,2", text)
		}
		selected = append(selected, named...)
	}
	for _, file := range files {
		named, err := readSelectionFile(file)
		if err != nil {
			return nil, err
		}
		selected = append(selected, named...)
	}
	if len(selected) == 0 {
		return nil, errors.New("which offsets? Give --topic, or --from-file with at least one line")
	}
	return selected, nil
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

// matchSelections returns the group's partitions that are selected, in order. A selection without an offset is a
// failure, although brokers would call it deleted.
func matchSelections(g *kafkaops.Group,
	selected []kafkaops.PartitionName) (partitions []kafkaops.PartitionName, unmatched []connect.Outcome, err error) {
	byTopic := map[string][]kafkaops.PartitionName{}
	for _, p := range g.Partitions() {
		byTopic[p.Topic] = append(byTopic[p.Topic], p)
	}

	for _, p := range selected {
		switch {
		case p.Partition == allPartitions && len(byTopic[p.Topic]) == 0:
			unmatched = append(unmatched, connect.NewOutcome(p.Topic, errNoOffset))
		case p.Partition == allPartitions:
			partitions = append(partitions, byTopic[p.Topic]...)
		case g.IsShare:
			return nil, nil,
				errors.New("the offsets of a share group are deleted by topic: give --topic without partitions")
		case g.Committed.At(p) == kafkaops.Unknown:
			unmatched = append(unmatched, connect.NewOutcome(p.Label(), errNoOffset))
		default:
			partitions = append(partitions, p)
		}
	}

	slices.SortFunc(partitions, kafkaops.PartitionName.Compare)
	return slices.Compact(partitions), unmatched, nil
}

func deleteOffsets(ctx context.Context, admin *kadm.Client, group string,
	partitions []kafkaops.PartitionName) (outcomes []connect.Outcome, err error) {
	var set kadm.TopicsSet
	for _, p := range partitions {
		set.Add(p.Topic, p.Partition)
	}

	deleted, err := admin.DeleteOffsets(ctx, group, set)
	for _, p := range partitions {
		result, found := deleted[p.Topic][p.Partition]
		if !found {
			result = kafkaops.ErrNoResponse
		}
		outcomes = append(outcomes, connect.NewOutcome(p.Label(), result))
	}
	return outcomes, err
}

// deleteShareOffsets is deleteOffsets for a share group, whose API takes only whole topics.
func deleteShareOffsets(ctx context.Context, admin *kadm.Client, group string,
	partitions []kafkaops.PartitionName) (outcomes []connect.Outcome, err error) {
	var topics []string
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	topics = slices.Compact(topics)

	deleted, err := admin.DeleteShareGroupOffsets(ctx, group, topics...)
	for _, name := range topics {
		result, found := deleted[name]
		if !found {
			result = kafkaops.ErrNoResponse
		}
		outcomes = append(outcomes, connect.NewOutcome(name, result))
	}
	return outcomes, kafkaops.ShareOffsetsError(err)
}
