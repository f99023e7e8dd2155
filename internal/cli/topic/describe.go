package topic

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
)

// A TopicReport is what varve topic describe says of a topic.
type TopicReport struct {
	Summary    TopicSummary      `json:"summary"`
	Partitions []PartitionReport `json:"partitions"`
	Configs    []SettingReport   `json:"configs"`
}

// A TopicSummary is the first section of a TopicReport.
type TopicSummary struct {
	Name       string `json:"name"`
	ID         string `json:"id,omitempty"`
	Internal   bool   `json:"internal"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Size
	Error string `json:"error,omitempty"`
}

// A PartitionReport is what JSON says of a partition.
type PartitionReport struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"` // -1: none
	Epoch     int32   `json:"epoch"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	// BucketInSync says that the bucket has all committed records. nil: the broker does not tell.
	BucketInSync *bool `json:"bucket_in_sync"`
	// The first offset, and that of the next record. nil: nobody can say, as without a leader.
	Start *int64 `json:"log_start_offset"`
	End   *int64 `json:"high_watermark"`
	Size
	Error string `json:"error,omitempty"`
}

// A SettingReport is what JSON says of a topic's setting.
type SettingReport struct {
	Key    string  `json:"key"`
	Value  *string `json:"value"` // nil: secret
	Source string  `json:"source"`
}

// topicSections are the parts of the text that varve topic describe prints; all false: all of them.
type topicSections struct{ summary, partitions, configs, all bool }

func topicDescribeCommand() *cobra.Command {
	var a connect.ClientFlags
	var sections topicSections
	var selected selection
	cmd := &cobra.Command{
		Use:   "describe NAME...",
		Short: "Show the partitions of topics, their offsets, sizes and settings",
		Example: `  varve topic describe orders
  varve topic describe orders -p
  varve topic describe -r 'orders.*' -s
  varve topic describe orders --format json
  varve topic describe orders --bucket s3://acme-varve/prod`,
		Aliases: []string{"info"},
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			isWanted, err := selected.matcher(args)
			if err != nil {
				return err
			}
			wanted := connect.Selection{Topics: isWanted}
			return a.AskOrRead(cmd, wanted, func(ctx context.Context, admin *kadm.Client) error {
				names, err := selected.names(ctx, admin, args)
				if err != nil {
					return err
				}
				reports := []*TopicReport{}
				failed := 0
				var tables []*textfmt.Table

				// Each topic has its own time limit and its own error, so that one that fails does
				// not hide the others.
				for _, name := range names {
					own, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
					report, err := describeTopic(own, a.Client, name)
					cancel()
					if err != nil {
						failed++
						report.Summary.Error = kafkaops.Reason(err)
					}
					if a.Bucket != "" {
						report.forgetBrokers()
					}
					reports = append(reports, report)
					tables = append(tables, report.tables(sections)...)
				}
				if err := a.Print(cmd.OutOrStdout(), reports, tables...); err != nil {
					return err
				}
				return connect.SomeFailed(failed, len(names))
			})
		},
	}

	a.AddFlags(cmd)
	a.AddBucketFlags(cmd)
	selected.addFlag(cmd)
	cmd.Flags().BoolVarP(&sections.summary, "print-summary", "s", false, "print the summary")
	cmd.Flags().BoolVarP(&sections.partitions, "print-partitions", "p", false, "print the partitions")
	cmd.Flags().BoolVarP(&sections.configs, "print-configs", "c", false, "print the settings")
	cmd.Flags().BoolVarP(&sections.all, "print-all", "a", false, "print all three, as without any of these flags")
	return cmd
}

// describeTopic asks the brokers about a topic. The report has what they could say, also if there
// is an error.
func describeTopic(ctx context.Context, client *kgo.Client, name string) (*TopicReport, error) {
	admin := kadm.NewClient(client)
	report := &TopicReport{Summary: TopicSummary{Name: name}, Partitions: []PartitionReport{},
		Configs: []SettingReport{}}
	topics, err := admin.ListTopicsWithInternal(ctx, name)
	if err != nil {
		return report, err
	}
	topic, found := topics[name]
	if !found {
		return report, kerr.UnknownTopicOrPartition
	}
	if topic.Err != nil {
		return report, topic.Err
	}

	partitions := kafkaops.Partitions(topics)
	sizes := kafkaops.SizesOf(ctx, client, partitions)[name]
	report.Summary = TopicSummary{Name: name, ID: TopicID(topic.ID), Internal: topic.IsInternal,
		Partitions: len(topic.Partitions), Replicas: kafkaops.ReplicationFactors(ctx, client, topics)[name],
		Size: Size(kafkaops.TotalSize(sizes))}
	// Errors of partitions are among the offsets. The rest of the topic is shown without them.
	logs := kafkaops.LogRanges(ctx, kafkaops.Retrying(client), partitions, false)
	inBucket := kafkaops.BucketInSync(ctx, client, partitions)
	for _, p := range topic.Partitions.Sorted() {
		key := kafkaops.PartitionName{Topic: name, Partition: p.Partition}
		reported := PartitionReport{Partition: p.Partition, Leader: p.Leader, Epoch: p.LeaderEpoch,
			Replicas: slices.Concat([]int32{}, p.Replicas), ISR: slices.Concat([]int32{}, p.ISR),
			BucketInSync: inBucket[key], Size: Size(sizes[p.Partition])}
		log := logs[key]
		reported.Start, reported.End = kafkaops.OrNil(log.Start), kafkaops.OrNil(log.End)
		if log.Err != nil {
			reported.Error = kafkaops.Reason(log.Err)
		}
		report.Partitions = append(report.Partitions, reported)
	}

	report.Configs, err = describeSettings(ctx, admin, name)
	return report, err
}

// forgetBrokers takes out the stand-ins with which a bucket plays a cluster.
func (r *TopicReport) forgetBrokers() {
	for i := range r.Partitions {
		p := &r.Partitions[i]
		p.Leader, p.Replicas, p.ISR = kafkaops.Unknown, []int32{}, []int32{}
	}
}

// describeSettings returns the settings of a topic, by name.
func describeSettings(ctx context.Context, admin *kadm.Client, topic string) ([]SettingReport, error) {
	described, err := admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return []SettingReport{}, fmt.Errorf("its settings: %w", err)
	}
	found, err := described.On(topic, nil)
	if err == nil {
		err = kafkaops.WithMessage(found.Err, found.ErrMessage)
	}

	settings := []SettingReport{}
	for _, c := range found.Configs {
		settings = append(settings, SettingReport{c.Key, c.Value, c.Source.String()})
	}
	slices.SortFunc(settings, func(x, y SettingReport) int { return strings.Compare(x.Key, y.Key) })
	return settings, err
}

// tables returns the parts of the report for people.
func (r *TopicReport) tables(wanted topicSections) []*textfmt.Table {
	all := wanted.all || wanted == topicSections{}
	summary := &textfmt.Table{Title: "SUMMARY"}
	summary.Add("NAME", r.Summary.Name)
	if r.Summary.Error != "" {
		summary.Add("ERROR", r.Summary.Error)
	}

	// Every topic has a partition. A report without one is of a topic that could not be described.
	if r.Summary.Partitions == 0 {
		return []*textfmt.Table{summary}
	}
	summary.Add("ID", r.Summary.ID)
	summary.Add("INTERNAL", r.Summary.Internal)
	summary.Add("PARTITIONS", r.Summary.Partitions)
	summary.Add("REPLICAS", r.Summary.Replicas)
	summary.Add("LOCAL-BYTES", textfmt.OrDash(r.Summary.Disk))
	summary.Add("BUCKET-BYTES", textfmt.OrDash(r.Summary.Bucket))

	partitions := &textfmt.Table{Title: "PARTITIONS",
		Header: []string{"PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR",
			"LOG-START-OFFSET", "HIGH-WATERMARK", "ERROR"}, Wide: []string{"ERROR"}}
	for _, p := range r.Partitions {
		partitions.Add(p.Partition, p.Leader, p.Epoch, p.Replicas, withBucket(p.ISR, p.BucketInSync),
			textfmt.OrDash(p.Start), textfmt.OrDash(p.End), p.Error)
	}

	configs := &textfmt.Table{Title: "CONFIGS", Header: []string{"KEY", "VALUE", "SOURCE"}}
	for _, c := range r.Configs {
		configs.Add(c.Key, textfmt.OrDash(c.Value), c.Source)
	}

	var shown []*textfmt.Table
	for _, part := range []struct {
		isWanted bool
		*textfmt.Table
	}{{wanted.summary, summary}, {wanted.partitions, partitions}, {wanted.configs, configs}} {
		if all || part.isWanted {
			shown = append(shown, part.Table)
		}
	}
	return shown
}

// TopicID returns an id as Kafka's tools write it.
func TopicID(id kadm.TopicID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }
