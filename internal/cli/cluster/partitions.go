package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/plan"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
)

func partitionsCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "partitions", Short: "List and move partitions, and elect their leaders"}
	cmd.AddCommand(partitionsListCommand(), electCommand(), moveCommand(), moveStatusCommand(), moveCancelCommand())
	return cmd
}

// findPartitions returns the partitions of topics that have one of the numbers. An empty list
// stands for all. It fails if a topic or a number matches nothing.
func findPartitions(ctx context.Context, admin *kadm.Client, names []string,
	numbers []int32) ([]kafkaops.PartitionInfo, error) {
	topics, err := kafkaops.FindTopics(ctx, admin, names...)
	if err != nil || len(numbers) == 0 {
		return kafkaops.Partitions(topics), err
	}
	found, err := kafkaops.ChoosePartitions(topics, numbers)
	for _, n := range numbers {
		if !slices.ContainsFunc(found, func(p kafkaops.PartitionInfo) bool { return p.Partition == n }) {
			return nil, fmt.Errorf("there is no partition %d: see varve cluster partitions list", n)
		}
	}
	return found, err
}

func topicsSet(partitions []kafkaops.PartitionInfo) (set kadm.TopicsSet) {
	for _, p := range partitions {
		set.Add(p.Topic, p.Partition)
	}
	return set
}

func partitionsListCommand() *cobra.Command {
	var a connect.ClientFlags
	var numbers, brokers []int32
	cmd := &cobra.Command{
		Use:     "list [TOPIC...]",
		Short:   "List partitions with their leaders and replicas",
		Example: "  varve cluster partitions list orders\n  varve cluster partitions list --node-ids 3",
		Aliases: []string{"ls", "describe"},
		RunE: func(cmd *cobra.Command, names []string) error {
			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				partitions, err := findPartitions(ctx, admin, names, numbers)
				if err != nil {
					return err
				}
				partitions = slices.DeleteFunc(partitions, func(p kafkaops.PartitionInfo) bool {
					return slices.ContainsFunc(brokers, func(id int32) bool { return !slices.Contains(p.Replicas, id) })
				})
				listed, t := topic.ListPartitions(ctx, a.Client, partitions)
				return a.Print(cmd.OutOrStdout(), listed, t)
			})
		},
	}

	a.AddFlags(cmd)
	cmd.Flags().BoolP("all", "a", false, "all topics, as without any names")
	cmd.Flags().Int32SliceVarP(&numbers, "partition", "p", nil, "only these partitions")
	cmd.Flags().Int32SliceVarP(&brokers, "node-ids", "n", nil, "only those with a replica on each of these brokers")
	return cmd
}

type electOptions struct {
	connect.ClientFlags
	review       output.Review
	numbers      []int32
	all, unclean bool
}

func electCommand() *cobra.Command {
	var o electOptions
	cmd := &cobra.Command{
		Use:   "elect [TOPIC...]",
		Short: "Make the preferred replicas leaders, or give leaderless partitions an unclean leader",
		Long: `Make the first replica of each partition its leader, if it is in sync.

With --unclean, partitions without a leader get a live replica as leader even if it is not in sync. Records that neither
it nor the bucket has are lost, also acknowledged ones. Partitions that need no election are not listed.`,
		Example: "  varve cluster partitions elect --all\n  varve cluster partitions elect orders -p 3 --unclean",
		RunE: func(cmd *cobra.Command, names []string) error {
			if o.all == (len(names) > 0) {
				return errors.New("which partitions? Give either topics or --all")
			}
			return o.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				partitions, err := findPartitions(ctx, admin, names, o.numbers)
				if err != nil {
					return err
				}
				return o.elect(cmd, admin, slices.DeleteFunc(partitions, func(p kafkaops.PartitionInfo) bool {
					return o.unclean && p.Leader >= 0 // only those that the question names may lose records
				}))
			})
		},
	}

	o.AddFlags(cmd)
	o.review.AddFlags(cmd)
	cmd.Flags().BoolVarP(&o.all, "all", "a", false, "all topics that you may describe")
	cmd.Flags().Int32SliceVarP(&o.numbers, "partition", "p", nil, "only these partitions")
	cmd.Flags().BoolVar(&o.unclean, "unclean", false, "accept a leader that lacks records")
	return cmd
}

// planElection cannot count the records that an unclean election loses: only the replicas that are down know them.
func planElection(partitions []kafkaops.PartitionInfo, unclean bool) (p plan.Plan) {
	for _, at := range partitions {
		switch {
		case unclean:
			p.Remove("an unknown number of records of %s, also acknowledged ones: those that neither the bucket nor "+
				"the new leader has (replicas %v, last in sync %v)", at.Label(), at.Replicas, at.ISR)
		case len(at.Replicas) > 0 && at.Leader != at.Replicas[0]:
			p.Change("makes broker %d the leader of %s, if it is in sync", at.Replicas[0], at.Label())
		}
	}
	return p
}

func (o *electOptions) elect(cmd *cobra.Command, admin *kadm.Client, partitions []kafkaops.PartitionInfo) error {
	const notNeeded = "none of these partitions needs an election\n"
	outcomes := []connect.Outcome{}
	if ok, err := o.review.Approve(cmd, o, o.Format, planElection(partitions, o.unclean)); !ok {
		return err
	}
	if len(partitions) == 0 { // a request without partitions would stand for all
		return o.PrintOrSay(cmd.OutOrStdout(), outcomes, notNeeded)
	}

	how := kadm.ElectPreferredReplica
	if o.unclean {
		how = kadm.ElectLiveReplica
	}
	results, err := admin.ElectLeaders(cmd.Context(), how, topicsSet(partitions))
	if err != nil {
		return err
	}
	for _, p := range partitions {
		r, found := results[p.Topic][p.Partition]
		if !found {
			r.Err = kafkaops.ErrNoResponse
		} else if errors.Is(r.Err, kerr.ElectionNotNeeded) {
			continue
		}
		outcomes = append(outcomes, connect.NewOutcome(p.Label(), kafkaops.WithMessage(r.Err, r.ErrMessage)))
	}
	if len(outcomes) == 0 {
		return o.PrintOrSay(cmd.OutOrStdout(), outcomes, notNeeded)
	}
	return o.PrintOutcomes(cmd, "PARTITION", outcomes)
}
