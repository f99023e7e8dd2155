package group

import (
	"context"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
	"varve/internal/share/sharestats"
)

// A GroupReport is what varve group describe says of a group.
type GroupReport struct {
	Name        string `json:"name"`
	Coordinator int32  `json:"coordinator"`
	State       string `json:"state"`
	Balancer    string `json:"balancer"`
	Members     int    `json:"members"`
	// The totals are nil if the lag of a partition is not known.
	TotalLag     *int64     `json:"total_lag"`
	TotalExpired *int64     `json:"total_expired"`
	Partitions   []groupLag `json:"partitions"`
	Error        string     `json:"error,omitempty"`
	// Share is nil unless it is a share group.
	Share *shareReport `json:"share,omitempty"`
}

// A groupLag is how far a group has read a partition.
type groupLag struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Offsets and lag are nil if they are not known, as when the group has committed nothing.
	Current *int64 `json:"current_offset"`
	Start   *int64 `json:"log_start_offset"`
	End     *int64 `json:"log_end_offset"`
	Lag     *int64 `json:"lag"`
	// Expired is the part of Lag that is below the log start. For a share group it includes what has left Lag so.
	Expired *int64 `json:"expired"`
	// Seconds is the age of the next record to be read; 0: there is none.
	Seconds *int64 `json:"lag_seconds"`
	// Share is nil if it is not known, or the group is no share group.
	Share *sharestats.Stats `json:"share,omitempty"`
	owner
	Error string `json:"error,omitempty"`
}

// An owner is the member that reads a partition.
type owner struct {
	Member   string `json:"member_id,omitempty"`
	Instance string `json:"instance_id,omitempty"`
	Client   string `json:"client_id,omitempty"`
	Host     string `json:"host,omitempty"`
}

func groupDescribeCommand() *cobra.Command {
	var a connect.ClientFlags
	var summary bool
	cmd := &cobra.Command{
		Use:   "describe NAME...",
		Short: "Show how far groups have read, and who their members are",
		Long: `Show how far groups have read, and who their members are. LAG is the end offset minus the committed one.
EXPIRED is how much of it was deleted before the group has read it. LAG-SECONDS is the age of the next record that the
group will read. - stands for what is not known.

A share group has a BACKLOG of unfinished records instead. Of these, members hold IN-FLIGHT, TO-REDELIVER were released
or timed out, and TO-DEAD-LETTER wait until their dead letters are written. LOST records have ended neither accepted
nor as dead letters. WINDOW-FULL names partitions that deliver no new record until earlier ones are finished.`,
		Example: `  varve group describe billing
  varve group describe billing --format json`,
		Aliases: []string{"info"},
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return a.Ask(cmd, func(ctx context.Context, _ *kadm.Client) error {
				reports := []*GroupReport{}
				failed := 0
				var tables []*textfmt.Table

				// Each group has its own time limit and its own error, so that one that fails does
				// not hide the others.
				for _, name := range names {
					own, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
					report, err := describeGroup(own, a.Client, name)
					cancel()
					if err != nil {
						failed++
						report.Error = kafkaops.Reason(err)
					}
					reports = append(reports, report)
					tables = append(tables, report.tables(summary)...)
				}
				if err := a.Print(cmd.OutOrStdout(), reports, tables...); err != nil {
					return err
				}
				return connect.SomeFailed(failed, len(names))
			})
		},
	}

	a.AddFlags(cmd)
	cmd.Flags().BoolVarP(&summary, "print-summary", "s", false, "print only the summary")
	return cmd
}

// tables returns the report for people.
func (r *GroupReport) tables(onlySummary bool) []*textfmt.Table {
	summary := &textfmt.Table{}
	summary.Add("GROUP", r.Name)
	if r.Error != "" {
		summary.Add("ERROR", r.Error)
	}
	if r.State == "" {
		return []*textfmt.Table{summary}
	}
	summary.Add("COORDINATOR", r.Coordinator)
	summary.Add("STATE", r.State)
	if r.Share != nil {
		return r.shareTables(summary, onlySummary)
	}
	summary.Add("BALANCER", r.Balancer)
	summary.Add("MEMBERS", r.Members)
	summary.Add("TOTAL-LAG", textfmt.OrDash(r.TotalLag))
	hasExpired := slices.ContainsFunc(r.Partitions, func(p groupLag) bool { return p.Expired != nil && *p.Expired > 0 })
	if hasExpired {
		summary.Add("TOTAL-EXPIRED", textfmt.OrDash(r.TotalExpired))
	}
	if onlySummary || len(r.Partitions) == 0 {
		return []*textfmt.Table{summary}
	}

	lags := &textfmt.Table{Header: []string{"TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-START-OFFSET",
		"LOG-END-OFFSET", "LAG", "LAG-SECONDS", "EXPIRED", "MEMBER-ID", "INSTANCE-ID", "CLIENT-ID", "HOST", "ERROR"},
		Wide: []string{"INSTANCE-ID", "ERROR"}}
	if !hasExpired {
		lags.Wide = append(lags.Wide, "EXPIRED")
	}
	for _, p := range r.Partitions {
		lags.Add(p.Topic, p.Partition, textfmt.OrDash(p.Current), textfmt.OrDash(p.Start), textfmt.OrDash(p.End),
			textfmt.OrDash(p.Lag), textfmt.OrDash(p.Seconds), textfmt.OrDash(p.Expired), p.Member, p.Instance, p.Client,
			p.Host, p.Error)
	}
	return []*textfmt.Table{summary, lags}
}
