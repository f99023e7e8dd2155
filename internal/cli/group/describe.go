package group

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/cli/connect"
	"varve/internal/kafkaops"
	"varve/internal/textfmt"
)

// A GroupReport is what varve group describe says of a group.
type GroupReport struct {
	Name        string `json:"name"`
	Coordinator int32  `json:"coordinator"`
	State       string `json:"state"`
	Balancer    string `json:"balancer"`
	Members     int    `json:"members"`
	// TotalLag is nil if the lag of a partition is not known.
	TotalLag   *int64     `json:"total_lag"`
	Partitions []groupLag `json:"partitions"`
	Error      string     `json:"error,omitempty"`

	owners []owner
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
	// Seconds is the age of the next record to be read; 0: there is none. nil: not known, or only
	// the bucket has the record.
	Seconds *int64 `json:"lag_seconds"`
	owner
	Error string `json:"error,omitempty"`
}

// An owner is the member that reads a partition.
type owner struct {
	Member   string `json:"member_id,omitempty"`
	Instance string `json:"instance_id,omitempty"`
	Client   string `json:"client_id,omitempty"`
	Host     string `json:"host,omitempty"`

	partitions kadm.TopicsSet
}

func groupDescribeCommand() *cobra.Command {
	var a connect.ClientFlags
	var summary bool
	cmd := &cobra.Command{
		Use:   "describe NAME...",
		Short: "Show how far groups have read, and who their members are",
		Long: `Show how far groups have read, and who their members are. LAG is the number of offsets that a group has
not read, and LAG-SECONDS the age of the next record that it will read. - stands for what is not known. LAG-SECONDS is
also - where only the bucket has that record.`,
		Example: `  varve group describe billing
  varve group describe billing --format json`,
		Aliases: []string{"info"},
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				reports := []*GroupReport{}
				failed := 0
				var tables []*textfmt.Table

				// Each group has its own time limit and its own error, so that one that fails does
				// not hide the others.
				for _, name := range names {
					own, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
					report, err := describeGroup(own, admin, name)
					if err == nil {
						err = report.measure(own, a.Client, admin)
					}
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

// describeGroup asks the coordinator about a group and its members.
func describeGroup(ctx context.Context, admin *kadm.Client, name string) (*GroupReport, error) {
	report := &GroupReport{Name: name, Partitions: []groupLag{}}
	classic, err := admin.DescribeGroups(ctx, name)
	if err != nil {
		return report, err
	}
	g := classic[name]
	if g.Err != nil && !errors.Is(g.Err, kerr.GroupIDNotFound) {
		return report, g.Err
	}

	// DescribeGroups knows only classic groups. It answers for one of KIP-848 as for a group that
	// does not exist: with GROUP_ID_NOT_FOUND, or in older versions with the state Dead.
	if g.Err != nil || g.State == "Dead" {
		return report, report.describeNew(ctx, admin)
	}

	report.Coordinator = g.Coordinator.NodeID
	report.State = g.State
	report.Balancer = g.Protocol
	for _, m := range g.Members {
		o := owner{Member: m.MemberID, Client: m.ClientID, Host: m.ClientHost, partitions: kadm.TopicsSet{}}
		if m.InstanceID != nil {
			o.Instance = *m.InstanceID
		}

		// Members of other protocols, such as Connect's, are listed without partitions.
		if assigned, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range assigned.Topics {
				o.partitions.Add(t.Topic, t.Partitions...)
			}
		}
		report.owners = append(report.owners, o)
	}
	report.Members = len(report.owners)
	return report, nil
}

// describeNew is describeGroup for a group that has the protocol of KIP-848.
func (r *GroupReport) describeNew(ctx context.Context, admin *kadm.Client) error {
	described, err := admin.DescribeConsumerGroups(ctx, r.Name)
	if err != nil {
		return err
	}
	g, found := described[r.Name]
	if !found {
		return kerr.GroupIDNotFound
	}
	if g.Err != nil {
		return g.Err
	}

	r.Coordinator = g.Coordinator.NodeID
	r.State = g.State
	r.Balancer = g.AssignorName
	for _, m := range g.Members {
		o := owner{Member: m.MemberID, Client: m.ClientID, Host: m.ClientHost, partitions: m.Assignment}
		if m.InstanceID != nil {
			o.Instance = *m.InstanceID
		}
		r.owners = append(r.owners, o)
	}
	r.Members = len(r.owners)
	return nil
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
	summary.Add("BALANCER", r.Balancer)
	summary.Add("MEMBERS", r.Members)
	summary.Add("TOTAL-LAG", textfmt.OrDash(r.TotalLag))
	if onlySummary || len(r.Partitions) == 0 {
		return []*textfmt.Table{summary}
	}

	lags := &textfmt.Table{Header: []string{"TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-START-OFFSET", "LOG-END-OFFSET", "LAG",
		"LAG-SECONDS", "MEMBER-ID", "INSTANCE-ID", "CLIENT-ID", "HOST", "ERROR"},
		Wide: []string{"INSTANCE-ID", "ERROR"}}
	for _, p := range r.Partitions {
		lags.Add(p.Topic, p.Partition, textfmt.OrDash(p.Current), textfmt.OrDash(p.Start), textfmt.OrDash(p.End), textfmt.OrDash(p.Lag),
			textfmt.OrDash(p.Seconds), p.Member, p.Instance, p.Client, p.Host, p.Error)
	}
	return []*textfmt.Table{summary, lags}
}
