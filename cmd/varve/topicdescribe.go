package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// A topicReport is what varve topic describe says of a topic.
type topicReport struct {
	Summary    topicSummary      `json:"summary"`
	Partitions []partitionReport `json:"partitions"`
	Configs    []settingReport   `json:"configs"`
}

type topicSummary struct {
	Name       string `json:"name"`
	ID         string `json:"id,omitempty"`
	Internal   bool   `json:"internal"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Error      string `json:"error,omitempty"`
}

type partitionReport struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"` // -1: none
	Epoch     int32   `json:"epoch"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	// The first offset, and that of the next record. nil: nobody can say, as without a leader.
	Start *int64 `json:"log_start_offset"`
	End   *int64 `json:"high_watermark"`
	Error string `json:"error,omitempty"`
}

type settingReport struct {
	Key    string  `json:"key"`
	Value  *string `json:"value"` // nil: secret
	Source string  `json:"source"`
}

// topicSections are the parts of the text that varve topic describe prints; all false: all of them.
type topicSections struct{ summary, partitions, configs, all bool }

func topicDescribeCommand() *cobra.Command {
	var a asking
	var sections topicSections
	cmd := &cobra.Command{
		Use:   "describe NAME...",
		Short: "Show the partitions of topics, their offsets and settings",
		Example: `  varve topic describe orders
  varve topic describe orders -p
  varve topic describe orders --format json`,
		Aliases: []string{"info"},
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return a.ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				reports := []*topicReport{}
				failed := 0
				var tables []*table

				// Each topic has its own time limit and its own error, so that one that fails does
				// not hide the others.
				for _, name := range names {
					own, cancel := context.WithTimeout(ctx, askingTime)
					report, err := describeTopic(own, admin, name)
					cancel()
					if err != nil {
						failed++
						report.Summary.Error = reason(err)
					}
					reports = append(reports, report)
					tables = append(tables, report.tables(sections)...)
				}
				if err := a.print(cmd.OutOrStdout(), reports, tables...); err != nil {
					return err
				}
				return someFailed(failed, len(names))
			})
		},
	}

	a.addFlags(cmd)
	cmd.Flags().BoolVarP(&sections.summary, "print-summary", "s", false, "print the summary")
	cmd.Flags().BoolVarP(&sections.partitions, "print-partitions", "p", false, "print the partitions")
	cmd.Flags().BoolVarP(&sections.configs, "print-configs", "c", false, "print the settings")
	cmd.Flags().BoolVarP(&sections.all, "print-all", "a", false, "print all three, as without any of these flags")
	return cmd
}

// describeTopic asks the brokers about a topic. The report has what they could say, also if there
// is an error.
func describeTopic(ctx context.Context, admin *kadm.Client, name string) (*topicReport, error) {
	report := &topicReport{Summary: topicSummary{Name: name}, Partitions: []partitionReport{},
		Configs: []settingReport{}}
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

	report.Summary = topicSummary{Name: name, ID: topicID(topic.ID), Internal: topic.IsInternal,
		Partitions: len(topic.Partitions), Replicas: topic.Partitions.NumReplicas()}
	// Errors of partitions are among the offsets. The rest of the topic is shown without them.
	starts, startErr := admin.ListStartOffsets(ctx, name)
	ends, endErr := admin.ListEndOffsets(ctx, name)
	for _, p := range topic.Partitions.Sorted() {
		told := partitionReport{Partition: p.Partition, Leader: p.Leader, Epoch: p.LeaderEpoch,
			Replicas: slices.Concat([]int32{}, p.Replicas), ISR: slices.Concat([]int32{}, p.ISR)}
		told.Start, _ = knownOffset(starts, startErr, name, p.Partition)
		told.End, err = knownOffset(ends, endErr, name, p.Partition)
		if err != nil {
			told.Error = reason(err)
		}
		report.Partitions = append(report.Partitions, told)
	}

	report.Configs, err = describeSettings(ctx, admin, name)
	return report, err
}

// knownOffset returns an offset of a partition, or why it is not known. listErr is the error of the
// whole list.
func knownOffset(offsets kadm.ListedOffsets, listErr error, topic string, partition int32) (*int64, error) {
	o, found := offsets.Lookup(topic, partition)
	switch {
	case found && o.Err == nil:
		return &o.Offset, nil
	case found:
		return nil, o.Err
	case listErr != nil:
		return nil, listErr
	}
	return nil, kerr.LeaderNotAvailable
}

// describeSettings returns the settings of a topic, by name.
func describeSettings(ctx context.Context, admin *kadm.Client, topic string) ([]settingReport, error) {
	described, err := admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return []settingReport{}, fmt.Errorf("its settings: %w", err)
	}
	found, err := described.On(topic, nil)
	if err == nil {
		err = withMessage(found.Err, found.ErrMessage)
	}

	settings := []settingReport{}
	for _, c := range found.Configs {
		settings = append(settings, settingReport{c.Key, c.Value, c.Source.String()})
	}
	slices.SortFunc(settings, func(x, y settingReport) int { return strings.Compare(x.Key, y.Key) })
	return settings, err
}

// tables returns the parts of the report for people.
func (r *topicReport) tables(wanted topicSections) []*table {
	all := wanted.all || wanted == topicSections{}
	summary := &table{title: "SUMMARY"}
	summary.add("NAME", r.Summary.Name)
	if r.Summary.Error != "" {
		summary.add("ERROR", r.Summary.Error)
	}

	// Every topic has a partition. A report without one is of a topic that could not be described.
	if r.Summary.Partitions == 0 {
		return []*table{summary}
	}
	summary.add("ID", r.Summary.ID)
	summary.add("INTERNAL", r.Summary.Internal)
	summary.add("PARTITIONS", r.Summary.Partitions)
	summary.add("REPLICAS", r.Summary.Replicas)

	partitions := &table{title: "PARTITIONS", header: []string{"PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR",
		"LOG-START-OFFSET", "HIGH-WATERMARK", "ERROR"}, wide: []string{"ERROR"}}
	for _, p := range r.Partitions {
		partitions.add(p.Partition, p.Leader, p.Epoch, p.Replicas, p.ISR, orDash(p.Start), orDash(p.End), p.Error)
	}

	configs := &table{title: "CONFIGS", header: []string{"KEY", "VALUE", "SOURCE"}}
	for _, c := range r.Configs {
		configs.add(c.Key, orDash(c.Value), c.Source)
	}

	var shown []*table
	for _, part := range []struct {
		isWanted bool
		*table
	}{{wanted.summary, summary}, {wanted.partitions, partitions}, {wanted.configs, configs}} {
		if all || part.isWanted {
			shown = append(shown, part.table)
		}
	}
	return shown
}

// orDash returns the value for people; -: it is not known.
func orDash[T any](value *T) string {
	if value == nil {
		return "-"
	}
	return fmt.Sprint(*value)
}

// topicID returns an id as Kafka's tools write it.
func topicID(id kadm.TopicID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }
