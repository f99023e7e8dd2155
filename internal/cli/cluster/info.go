package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
)

// Info is what varve cluster info says.
type Info struct {
	ClusterID  string              `json:"cluster_id"`
	Controller int32               `json:"controller"`
	Brokers    []listedBroker      `json:"brokers"`
	Topics     []topic.ListedTopic `json:"topics"`
}

type listedBroker struct {
	ID   int32   `json:"id"`
	Host string  `json:"host"`
	Port int32   `json:"port"`
	Rack *string `json:"rack"`
}

type infoOptions struct {
	connect.ClientFlags
	cluster, brokers, topics, detailed, internal bool
}

func infoCommand() *cobra.Command {
	var o infoOptions
	cmd := &cobra.Command{
		Use:     "info [TOPIC...]",
		Short:   "Show the cluster's id, live brokers and topics, as clients see them",
		Example: "  varve cluster info\n  varve cluster info -b",
		Aliases: []string{"metadata"},
		RunE: func(cmd *cobra.Command, names []string) error {
			return o.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				return o.run(ctx, cmd.OutOrStdout(), admin, names)
			})
		},
	}

	o.AddFlags(cmd)
	cmd.Flags().BoolVarP(&o.cluster, "print-cluster", "c", false, "print the cluster's id")
	cmd.Flags().BoolVarP(&o.brokers, "print-brokers", "b", false, "print the brokers; * marks the controller")
	cmd.Flags().BoolVarP(&o.topics, "print-topics", "t", false, "print the topics")
	cmd.Flags().BoolVarP(&o.detailed, "print-detailed-topics", "d", false, "print topics with sizes and partitions")
	cmd.Flags().BoolVarP(&o.internal, "print-internal-topics", "i", false, "print the topics, internal ones too")
	return cmd
}

func (o *infoOptions) run(ctx context.Context, out io.Writer, admin *kadm.Client, names []string) error {
	m, err := admin.Metadata(ctx, names...)
	if err = cmp.Or(err, kafkaops.TopicError(m.Topics)); err != nil {
		return err
	}
	if !o.internal && len(names) == 0 {
		m.Topics.FilterInternal()
	}
	listed, topics := topic.List(ctx, o.Client, m.Topics, o.detailed)
	topics[0].Title = "TOPICS"

	info := Info{ClusterID: m.Cluster, Controller: m.Controller, Brokers: []listedBroker{}, Topics: listed}
	cluster := &textfmt.Table{Title: "CLUSTER"}
	cluster.Add(m.Cluster)
	brokers := &textfmt.Table{Title: "BROKERS", Header: []string{"ID", "HOST", "PORT", "RACK"}}
	for _, b := range m.Brokers {
		info.Brokers = append(info.Brokers, listedBroker{b.NodeID, b.Host, b.Port, b.Rack})
		id := fmt.Sprint(b.NodeID)
		if b.NodeID == m.Controller {
			id += "*"
		}
		brokers.Add(id, b.Host, b.Port, textfmt.OrDash(b.Rack))
	}

	wanted := []bool{o.cluster, o.brokers, o.topics || o.detailed || o.internal || len(names) > 0}
	var tables []*textfmt.Table
	for i, section := range [][]*textfmt.Table{{cluster}, {brokers}, topics} {
		if wanted[i] || !slices.Contains(wanted, true) {
			tables = append(tables, section...)
		}
	}
	return o.Print(out, info, tables...)
}
