package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/admin/health"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/textfmt"
	"varve/metadata"
)

// A HealthReport is what varve cluster health says. A partition is in the list of its worst
// condition.
type HealthReport struct {
	Healthy         bool                `json:"healthy"`
	Reasons         []string            `json:"reasons"`
	Controller      metadata.BrokerID   `json:"controller"` // -1: none
	Brokers         []metadata.BrokerID `json:"brokers"`    // that live
	Down            []metadata.BrokerID `json:"brokers_down"`
	Leaderless      []string            `json:"leaderless"`
	UnderMinISR     []string            `json:"under_min_isr"`
	UnderReplicated []string            `json:"under_replicated"`
}

var errUnhealthy = &output.ExitError{Code: exitUnhealthy, Err: errors.New("the cluster is not healthy")}

func clusterHealthCommand() *cobra.Command {
	var a connect.ClientFlags
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Say in a few lines whether the cluster is healthy, or wait until it is",
		Long: `Say in a few lines whether the cluster is healthy. varve cluster status explains each partition.

Exit code 0: every partition is led and fully replicated and there is a controller; 1: not; 2: cannot tell.`,
		Example: `  varve cluster health
  varve cluster health --exit-when-healthy && echo restart the next broker`,
		Args: noArgsOrCannotTell,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var state health.State
			err := a.Ask(cmd, func(ctx context.Context, _ *kadm.Client) (err error) {
				ctx, cancel := context.WithTimeout(ctx, health.StatusTimeout)
				defer cancel()
				state, err = health.FromBrokers(ctx, a.Client)
				return err
			})
			if err != nil {
				return cannotTell(err)
			}

			report := summarizeHealth(state)
			if err := a.Print(cmd.OutOrStdout(), report, report.table(a.IsWide())); err != nil {
				return cannotTell(err)
			}
			if !report.Healthy {
				return errUnhealthy
			}
			return nil
		},
	}
	a.AddFlags(cmd)
	cmd.Flags().BoolP(output.UntilHealthyFlag, "e", false, "watch until the cluster is healthy")
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return cannotTell(err) })
	return cmd
}

// noArgsOrCannotTell refuses arguments with the exit code that does not speak about the cluster.
func noArgsOrCannotTell(cmd *cobra.Command, args []string) error {
	if err := cobra.NoArgs(cmd, args); err != nil {
		return cannotTell(err)
	}
	return nil
}

// summarizeHealth sums up a state that brokers have told. They name only those among them that
// live.
func summarizeHealth(s health.State) HealthReport {
	status := health.Evaluate(s)
	r := HealthReport{Healthy: status.Healthy, Controller: status.Controller, Reasons: []string{},
		Brokers: slices.Sorted(maps.Keys(s.Image.Brokers)), Down: []metadata.BrokerID{}}
	if status.ControllerReason != "" {
		r.Reasons = append(r.Reasons, status.ControllerReason)
	}
	for _, id := range slices.Sorted(maps.Keys(s.Trouble)) {
		r.Reasons = append(r.Reasons, fmt.Sprintf("broker %d is kept from Postgres: %s", id, s.Trouble[id]))
	}

	byState := map[string][]string{health.Leaderless: {}, health.UnderMinISR: {}, health.UnderReplicated: {}}
	for _, f := range status.Findings {
		byState[f.State] = append(byState[f.State], fmt.Sprintf("%s-%d", f.Topic, f.Partition))
		for _, id := range f.Replicas {
			if s.Image.Brokers[id] == nil && !slices.Contains(r.Down, id) {
				r.Down = append(r.Down, id)
			}
		}
	}
	slices.Sort(r.Down)
	r.Leaderless = byState[health.Leaderless]
	r.UnderMinISR = byState[health.UnderMinISR]
	r.UnderReplicated = byState[health.UnderReplicated]

	for _, id := range r.Down {
		r.Reasons = append(r.Reasons, fmt.Sprintf("broker %d is not live: start it", id))
	}
	if len(status.Findings) > 0 {
		r.Reasons = append(r.Reasons, fmt.Sprintf("partitions that lack replicas: %d of %d; "+
			"varve cluster status says why", len(status.Findings), status.PartitionCount))
	}
	return r
}

// table returns the report for people. Without all, it names only the first few partitions.
func (r HealthReport) table(all bool) *textfmt.Table {
	t := &textfmt.Table{}
	t.Add("HEALTHY", r.Healthy)
	for _, why := range r.Reasons {
		t.Add("REASON", why)
	}
	t.Add("CONTROLLER", r.Controller)
	t.Add("BROKERS", r.Brokers)
	t.Add("BROKERS-DOWN", r.Down)

	addPartitions := func(label string, partitions []string) {
		switch {
		case len(partitions) == 0:
			t.Add(label, 0)
		case all:
			t.Add(label, fmt.Sprintf("%d: %s", len(partitions), strings.Join(partitions, ", ")))
		default:
			t.Add(label, fmt.Sprintf("%d: %s", len(partitions), textfmt.SomeNames(partitions)))
		}
	}
	addPartitions("LEADERLESS", r.Leaderless)
	addPartitions("UNDER-MIN-ISR", r.UnderMinISR)
	addPartitions("UNDER-REPLICATED", r.UnderReplicated)
	return t
}

// cannotTell gives err the exit code that says nothing about the cluster.
func cannotTell(err error) error { return &output.ExitError{Code: ExitCannotTell, Err: err} }
