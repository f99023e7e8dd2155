package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/admin/health"
	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

const noMoves = "no partition is moving\n"

// A moveFilter has the flags that select running moves.
type moveFilter struct {
	connect.ClientFlags
	numbers []int32
	nodes   []int32
}

func (f *moveFilter) addFlags(cmd *cobra.Command) {
	f.AddFlags(cmd)
	cmd.Flags().Int32SliceVarP(&f.numbers, "partition", "p", nil, "only these partitions")
	cmd.Flags().Int32SliceVar(&f.nodes, "node", nil, "only moves to or from one of these brokers")
}

// find returns the selected moves of topics; none: of all. Only Varve's brokers tell reasons and sizes.
func (f *moveFilter) find(ctx context.Context, admin *kadm.Client, topics []string) ([]kafkaops.Move, error) {
	var only kadm.TopicsSet
	if len(topics)+len(f.numbers) > 0 {
		partitions, err := findPartitions(ctx, admin, topics, f.numbers)
		if err != nil {
			return nil, err
		}
		only = topicsSet(partitions)
	}
	moves, err := kafkaops.ListMoves(ctx, f.Client, only)
	allNodes := len(f.nodes) == 0 || slices.Equal(f.nodes, []int32{-1})
	isSelected := func(id int32) bool { return slices.Contains(f.nodes, id) }
	moves = slices.DeleteFunc(moves, func(m kafkaops.Move) bool {
		return !allNodes && !slices.ContainsFunc(append(m.Adding(), m.Removing()...), isSelected)
	})
	if err != nil || len(moves) == 0 {
		return nil, err
	}

	report, _ := health.Assessment(ctx, f.Client) // without it, reasons and sizes stay unknown
	known := map[kafkaops.PartitionName]kafkaops.Move{}
	for _, m := range report.Moves {
		known[m.Name()] = m
	}
	for i, m := range moves {
		if slices.Equal(known[m.Name()].To, m.To) {
			moves[i] = known[m.Name()]
		}
	}
	return moves, nil
}

func moveStatusCommand() *cobra.Command {
	var f moveFilter
	var sizes output.Sizes
	cmd := &cobra.Command{
		Use:   "move-status [TOPIC...]",
		Short: "Show the running moves, with their reasons and progress",
		Long: `Show the running moves, with their reasons and progress. It needs Describe on the cluster.

SIZE is an estimate of what the new replicas have to copy. A dash stands for what is unknown.`,
		Example: "  varve cluster partitions move-status -H --watch",
		RunE: func(cmd *cobra.Command, topics []string) error {
			return f.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				moves, err := f.find(ctx, admin, topics)
				if err != nil {
					return err
				}
				progress := kafkaops.MeasureMoves(ctx, admin, moves)
				if len(moves) == 0 {
					return f.PrintOrSay(cmd.OutOrStdout(), progress, noMoves)
				}
				t := &textfmt.Table{Header: []string{"PARTITION", "FROM", "TO", "COPIED", "SIZE", "DONE-%", "REASON"}}
				for _, p := range progress {
					t.Add(p.Name().Label(), p.From, p.To, sizes.Text(p.CopiedBytes), sizes.Text(p.Bytes),
						textfmt.OrDash(kafkaops.OrNil(p.Percent())), p.Reason)
				}
				return f.Print(cmd.OutOrStdout(), progress, t)
			})
		},
	}
	f.addFlags(cmd)
	sizes.AddFlag(cmd)
	return cmd
}

func moveCancelCommand() *cobra.Command {
	var f moveFilter
	var sure output.Confirmation
	cmd := &cobra.Command{
		Use:   "move-cancel [TOPIC...]",
		Short: "Cancel running moves, so that the partitions keep their old replicas",
		Long: `Cancel running moves, so that the partitions keep their old replicas. It needs Alter on the cluster.

Without topics and flags it cancels all. The controller starts its own moves again while their reason lasts: first set
varve.balance to off, or cancel the drain.`,
		Example: "  varve cluster partitions move-cancel orders -p 3\n  varve cluster partitions move-cancel --node 4",
		RunE: func(cmd *cobra.Command, topics []string) error {
			return f.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				moves, err := f.find(ctx, admin, topics)
				if err != nil {
					return err
				}
				if len(moves) == 0 {
					return f.PrintOrSay(cmd.OutOrStdout(), []connect.Outcome{}, noMoves)
				}
				question := fmt.Sprintf("Cancel %s?", textfmt.Count(len(moves), "move"))
				if err := sure.AskAbout(cmd, &f, movesTable("MOVING", moves), question); err != nil {
					return err
				}
				for i := range moves {
					moves[i].To = nil
				}
				outcomes, cancelled, err := reassign(ctx, admin, moves)
				if err != nil {
					return err
				}
				warn(cmd, cancelled, cancelWarning)
				return f.PrintOutcomes(cmd, "PARTITION", outcomes)
			})
		},
	}
	f.addFlags(cmd)
	sure.AddFlag(cmd)
	return cmd
}

func cancelWarning(m kafkaops.Move) string {
	if m.Reason == kafkaops.ManualMove || m.Reason == kafkaops.UnknownReason {
		return ""
	}
	return "the controller may start its moves again, unless varve.balance is off and no broker is draining"
}

func movesTable(title string, moves []kafkaops.Move) *textfmt.Table {
	t := &textfmt.Table{Header: []string{title, "FROM", "TO", "SIZE", "REASON"}}
	for _, m := range moves {
		t.Add(m.Name().Label(), m.From, m.To, bytesText(m.Bytes), m.Reason)
	}
	return t
}

func bytesText(bytes *int64) string {
	if bytes == nil {
		return health.Unknown
	}
	return textfmt.Bytes(*bytes)
}
