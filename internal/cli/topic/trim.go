package topic

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

// A Trimmed partition is what varve topic trim-prefix says of it.
type Trimmed struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    int64  `json:"prior_start_offset"`
	After     int64  `json:"new_start_offset"`
	Error     string `json:"error,omitempty"`
}

func trimPrefixCommand() *cobra.Command {
	var a connect.ClientFlags
	var sure output.Confirmation
	var offset string
	var partitions []int32
	cmd := &cobra.Command{
		Use:   "trim-prefix NAME",
		Short: "Remove the oldest records of a topic",
		Long: `Remove the records of a topic before an offset or a time. Partitions that have none so old stay as they
are. With a time, each partition keeps its first record of that time or later, and all that follow it. The command
warns if older records are among those.`,
		Example: `  varve topic trim-prefix orders -o 47 -p 0
  varve topic trim-prefix orders -o @2026-12-01
  varve topic trim-prefix orders -o end`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			// --offset is written as the beginning of a range of topic consume.
			r, err := kafkaops.ParseRange(offset, time.Now())
			if err == nil && r.To.Anchor != kafkaops.Nowhere {
				err = errors.New("take one offset or time, not a range")
			}
			if err != nil {
				return fmt.Errorf("--offset %s: %w", offset, err)
			}
			if err := warnOfKeptRecords(cmd, &a, args[0], partitions, r.From); err != nil {
				return err
			}
			if err := sure.Ask(cmd, &a, trimQuestion(args[0], offset, r.From)); err != nil {
				return err
			}

			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				topics, err := kafkaops.FindTopics(ctx, admin, args[0])
				if err != nil {
					return err
				}
				parts, err := kafkaops.PartitionRanges(ctx, kafkaops.Retrying(a.Client), r, false, partitions, topics)
				if err != nil {
					return err
				}
				return trim(ctx, &a, cmd, admin, parts)
			})
		},
	}

	a.AddFlags(cmd)
	sure.AddFlag(cmd)
	cmd.Flags().StringVarP(&offset, "offset", "o", "",
		"the first offset to keep: a number, end, or @TIME as in topic consume, where a date begins at midnight UTC")
	cmd.Flags().Int32SliceVarP(&partitions, "partitions", "p", nil, "only these partitions")
	_ = cmd.MarkFlagRequired("offset") // fails only for a flag that is not there
	return cmd
}

// warnOfKeptRecords says where a trim at a time would leave older records.
func warnOfKeptRecords(cmd *cobra.Command, a *connect.ClientFlags, topic string, partitions []int32,
	before kafkaops.Bound) error {
	if before.Anchor != kafkaops.AtTime {
		return nil
	}
	return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
		topics, err := kafkaops.FindTopics(ctx, admin, topic)
		if err != nil {
			return err
		}
		parts, err := kafkaops.PartitionRanges(ctx, kafkaops.Retrying(a.Client), kafkaops.OffsetRange{From: before},
			false, partitions, topics)
		if err != nil {
			return err
		}
		var cuts []kafkaops.Cut
		for _, p := range parts {
			info := p.Written().PartitionInfo
			info.Leader = topics[topic].Partitions[p.Partition].Leader
			cuts = append(cuts, kafkaops.Cut{PartitionInfo: info, Offset: p.From})
		}
		order := kafkaops.CheckTimeOrder(ctx, kafkaops.Direct(a.Client), a.Index(), before.Time, cuts)
		for _, line := range order.Warnings("they are not removed") {
			cmd.PrintErrln(textfmt.Printable(line))
		}
		return nil
	})
}

// trimQuestion asks whether to remove records. text is the bound as the operator has written it.
func trimQuestion(topic, text string, before kafkaops.Bound) string {
	if before.Anchor == kafkaops.AtTime {
		text = before.Time.UTC().Format("2006-01-02 15:04:05.999 UTC")
	}
	return fmt.Sprintf("Remove the records of %s before %s?", topic, text)
}

// trim removes the records before each part, and prints where its partition starts then.
func trim(ctx context.Context, a *connect.ClientFlags, cmd *cobra.Command, admin *kadm.Client,
	parts []kafkaops.PartitionRange) error {
	done := []Trimmed{}
	failed := 0
	for _, p := range parts {
		result := Trimmed{Topic: p.Topic, Partition: p.Partition, Before: p.Start, After: p.Start}
		if p.From > p.Start {
			start, err := trimPartition(ctx, admin, p)
			if err != nil {
				failed++
				result.Error = kafkaops.Reason(err)
			} else {
				result.After = start
			}
		}
		done = append(done, result)
	}

	t := &textfmt.Table{Header: []string{"TOPIC", "PARTITION", "PRIOR-START-OFFSET", "NEW-START-OFFSET", "STATUS"}}
	for _, d := range done {
		status := d.Error
		if status == "" {
			status = "OK"
		}
		t.Add(d.Topic, d.Partition, d.Before, d.After, status)
	}
	if err := a.Print(cmd.OutOrStdout(), done, t); err != nil {
		return err
	}
	return connect.SomeFailed(failed, len(done))
}

// trimPartition removes the records before a part, and returns the first offset that is left.
func trimPartition(ctx context.Context, admin *kadm.Client, p kafkaops.PartitionRange) (int64, error) {
	offsets := kadm.Offsets{}
	offsets.AddOffset(p.Topic, p.Partition, p.From, -1)
	deleted, err := admin.DeleteRecords(ctx, offsets)
	if err != nil {
		return 0, err
	}
	answer, found := deleted.Lookup(p.Topic, p.Partition)
	if !found {
		return 0, errors.New("the broker does not say whether it did")
	}
	return answer.LowWatermark, answer.Err
}
