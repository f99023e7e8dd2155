package cluster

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
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/admin/health"
	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
)

// maxStalePolls is how often in a row metadata may lag behind the controller's list of moves.
const maxStalePolls = 3

type moveOptions struct {
	connect.ClientFlags
	specs             []string
	wait, allowsFewer bool
}

func moveCommand() *cobra.Command {
	var o moveOptions
	cmd := &cobra.Command{
		Use:   "move [TOPIC...]",
		Short: "Move partitions to other brokers, or change their number of replicas",
		Long: `Move partitions to other brokers, or change their number of replicas.

List all brokers that are to have a replica, the preferred leader first. Old replicas are removed when the new ones are
in sync. The command warns if the controller may move the partition again. varve.balance.rate.bytes does not limit
these moves. It needs Alter on the cluster.`,
		Example: `  varve cluster partitions move orders -p 0:1,2,3 -p 1:2,3,4
  varve cluster partitions move -p orders/0:1,2,3 --wait`,
		RunE: func(cmd *cobra.Command, topics []string) error {
			moves, err := parseMoves(topics, o.specs)
			if err != nil {
				return err
			}
			return o.Ask(cmd, func(_ context.Context, admin *kadm.Client) error { return o.move(cmd, admin, moves) })
		},
	}
	o.AddFlags(cmd)
	cmd.Flags().StringArrayVarP(&o.specs, "partition", "p", nil, "[TOPIC/]PARTITION:BROKER,...; may be repeated")
	cmd.Flags().BoolVar(&o.wait, "wait", false, "show progress until the moves end; Ctrl-C does not cancel them")
	cmd.Flags().BoolVar(&o.allowsFewer, "allow-fewer-replicas", false, "accept a lower replication factor")
	return cmd
}

// parseMoves reads the values of --partition. One that names no topic applies to each of topics.
func parseMoves(topics, specs []string) (moves []kafkaops.Move, _ error) {
	if len(specs) == 0 {
		return nil, errors.New("which partitions, and where to? Give --partition, as in -p orders/0:1,2,3")
	}
	seen := map[kafkaops.PartitionName]bool{}
	for _, spec := range specs {
		names, rest := topics, spec
		if topic, after, found := strings.Cut(spec, "/"); found && topic != "" && len(topics) == 0 {
			names, rest = []string{topic}, after
		} else if found || len(topics) == 0 {
			return nil, fmt.Errorf("--partition %q: name the topic either as an argument or as in orders/0:1,2,3", spec)
		}
		number, brokers, found := strings.Cut(rest, ":")
		partition, err := strconv.ParseUint(number, 10, 31)
		if !found || err != nil {
			return nil, fmt.Errorf("--partition %q: give a partition and its brokers, as in 0:1,2,3", spec)
		}
		to, err := parseBrokerIDs(strings.Split(brokers, ","))
		if err != nil {
			return nil, fmt.Errorf("--partition %q: %w", spec, err)
		}
		for _, name := range names {
			m := kafkaops.Move{Topic: name, Partition: int32(partition), To: to}
			if seen[m.Name()] {
				return nil, fmt.Errorf("partition %s is given twice", m.Name().Label())
			}
			seen[m.Name()] = true
			moves = append(moves, m)
		}
	}
	return moves, nil
}

func parseBrokerIDs(words []string) (ids []int32, _ error) {
	for _, word := range words {
		id, err := strconv.ParseInt(word, 10, 32)
		if err != nil || id < 0 {
			return nil, fmt.Errorf("%q is no broker id", word)
		}
		if slices.Contains(ids, int32(id)) {
			return nil, fmt.Errorf("broker %d is given twice", id)
		}
		ids = append(ids, int32(id))
	}
	return ids, nil
}

func (o *moveOptions) move(cmd *cobra.Command, admin *kadm.Client, moves []kafkaops.Move) error {
	ctx := cmd.Context()
	if err := o.checkFactors(ctx, moves); err != nil {
		return err
	}
	outcomes, started, err := reassign(ctx, admin, moves)
	if err != nil {
		return err
	}
	if report, err := health.Assessment(ctx, o.Client); err == nil { // Kafka and earlier releases have no planner
		warn(cmd, started, report.MoveWarning)
	}
	if err := o.PrintOutcomes(cmd, "PARTITION", outcomes); err != nil || !o.wait {
		return err
	}
	return o.await(cmd, admin, moves)
}

// checkFactors fails if a partition does not exist, or would lose replicas by a list that is too short.
func (o *moveOptions) checkFactors(ctx context.Context, moves []kafkaops.Move) error {
	replicas, _, err := o.assignments(ctx, moves)
	if err != nil {
		return err
	}
	for _, m := range moves {
		switch have := len(replicas[m.Name()]); {
		case have == 0:
			return fmt.Errorf("there is no partition %s: see varve cluster partitions list", m.Name().Label())
		case len(m.To) < have && !o.allowsFewer:
			return fmt.Errorf("%s has %d replicas, and would have %d: list all of its brokers, or give "+
				"--allow-fewer-replicas", m.Name().Label(), have, len(m.To))
		}
	}
	return nil
}

// assignments returns the reassignments that run for the partitions of moves, and their replicas without those that
// are being added.
func (o *moveOptions) assignments(ctx context.Context, moves []kafkaops.Move) (
	replicas map[kafkaops.PartitionName][]int32, running []kafkaops.Move, err error) {
	var set kadm.TopicsSet
	for _, m := range moves {
		set.Add(m.Topic, m.Partition)
	}
	if running, err = kafkaops.ListMoves(ctx, o.Client, set); err != nil {
		return nil, nil, err
	}
	if replicas, err = kafkaops.CurrentReplicas(ctx, o.Client, set.Topics()); err != nil {
		return nil, nil, err
	}
	for _, m := range running {
		replicas[m.Name()] = m.From
	}
	return replicas, running, nil
}

// await shows progress until each move has ended. It fails if one has ended on other brokers.
func (o *moveOptions) await(cmd *cobra.Command, admin *kadm.Client, moves []kafkaops.Move) error {
	total, mismatches := len(moves), 0
	err := connect.Poll(cmd.Context(), cmd.ErrOrStderr(), func(ctx context.Context) (string, bool, error) {
		replicas, running, err := o.assignments(ctx, moves)
		if err != nil {
			return "", errors.Is(err, kerr.UnknownTopicOrPartition), err
		}
		moves = slices.DeleteFunc(moves, func(m kafkaops.Move) bool {
			have := replicas[m.Name()]
			return len(have) == len(m.To) && len(kafkaops.Without(have, m.To)) == 0
		})
		if len(running) == 0 && len(moves) > 0 {
			mismatches++
		} else {
			mismatches = 0
		}
		if mismatches > maxStalePolls {
			name := moves[0].Name()
			return "", true, fmt.Errorf("the move of %s was cancelled or replaced: its replicas are %v", name.Label(),
				replicas[name])
		}
		line := fmt.Sprintf("%d of %s moved", total-len(moves), textfmt.Count(total, "partition"))
		if len(moves) > 0 {
			copied := new(int64)
			for _, p := range kafkaops.MeasureMoves(ctx, admin, running) {
				copied = kafkaops.AddSizes(copied, p.CopiedBytes)
			}
			line += "; copied by the running moves: " + bytesText(copied)
		}
		return line, len(moves) == 0, nil
	})
	if errors.Is(err, context.Canceled) {
		return errors.New("interrupted; the moves continue: see varve cluster partitions move-status, or move-cancel")
	}
	return err
}

// reassign starts moves, or cancels those whose To is nil. It returns the accepted ones, too.
func reassign(ctx context.Context, admin *kadm.Client, moves []kafkaops.Move) (outcomes []connect.Outcome,
	accepted []kafkaops.Move, _ error) {
	var req kadm.AlterPartitionAssignmentsReq
	for _, m := range moves {
		req.Assign(m.Topic, m.Partition, m.To)
	}
	results, err := admin.AlterPartitionAssignments(ctx, req)
	if err != nil {
		return nil, nil, err
	}
	for _, m := range moves {
		r, found := results[m.Topic][m.Partition]
		if !found {
			r.Err = kafkaops.ErrNoResponse
		} else if r.Err == nil {
			accepted = append(accepted, m)
		}
		outcomes = append(outcomes, connect.NewOutcome(m.Name().Label(), kafkaops.WithMessage(r.Err, r.ErrMessage)))
	}
	return outcomes, accepted, nil
}

// warn prints each warning once, with the partitions that it applies to.
func warn(cmd *cobra.Command, moves []kafkaops.Move, warningOf func(kafkaops.Move) string) {
	partitions := map[string][]string{}
	for _, m := range moves {
		if warning := warningOf(m); warning != "" {
			partitions[warning] = append(partitions[warning], m.Name().Label())
		}
	}
	for _, warning := range slices.Sorted(maps.Keys(partitions)) {
		cmd.PrintErrln(textfmt.Printable("warning: " + textfmt.SomeNames(partitions[warning]) + ": " + warning))
	}
}
