package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/plan"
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

// A trimOptions is one run of varve topic trim-prefix.
type trimOptions struct {
	connect.ClientFlags
	review     output.Review
	offset     string
	partitions []int32
}

func trimPrefixCommand() *cobra.Command {
	var o trimOptions
	cmd := &cobra.Command{
		Use:   "trim-prefix NAME",
		Short: "Remove the oldest records of a topic",
		Long: `Remove the records of a topic before an offset or a time. Partitions that have none so old stay as they
are. With a time, each partition keeps its first record of that time or later, and all that follow it. The command
warns if older records are among those.`,
		Example: `  varve topic trim-prefix orders -o 47 -p 0
  varve topic trim-prefix orders -o @2026-12-01
  varve topic trim-prefix orders -o end --dry-run`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			// --offset is written as the beginning of a range of topic consume.
			r, err := kafkaops.ParseRange(o.offset, time.Now())
			if err == nil && r.To.Anchor != kafkaops.Nowhere {
				err = errors.New("take one offset or time, not a range")
			}
			if err != nil {
				return fmt.Errorf("--offset %s: %w", o.offset, err)
			}
			return o.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				return o.run(ctx, cmd, admin, args[0], r)
			})
		},
	}

	o.AddFlags(cmd)
	o.review.AddFlags(cmd)
	cmd.Flags().StringVarP(&o.offset, "offset", "o", "",
		"the first offset to keep: a number, end, or @TIME as in topic consume, where a date begins at midnight UTC")
	cmd.Flags().Int32SliceVarP(&o.partitions, "partitions", "p", nil, "only these partitions")
	_ = cmd.MarkFlagRequired("offset") // fails only for a flag that is not there
	return cmd
}

// run fixes the offsets first, so that records which arrive while a person is asked stay.
func (o *trimOptions) run(ctx context.Context, cmd *cobra.Command, admin *kadm.Client, topic string,
	r kafkaops.OffsetRange) error {
	topics, err := kafkaops.FindTopics(ctx, admin, topic)
	if err != nil {
		return err
	}
	parts, err := kafkaops.PartitionRanges(ctx, kafkaops.Retrying(o.Client), r, false, o.partitions, topics)
	if err != nil {
		return err
	}
	o.warnOfKeptRecords(ctx, cmd, topics[topic], parts, r.From)

	// A script has named what goes, and nobody would read the plan.
	if o.review.DryRun || o.review.Asks(cmd) {
		approved, err := o.approve(ctx, cmd, parts, r.From)
		if !approved {
			return err
		}
	}
	return o.trim(ctx, cmd, parts)
}

// approve shows the plan, and reports whether to run it.
func (o *trimOptions) approve(ctx context.Context, cmd *cobra.Command, parts []kafkaops.PartitionRange,
	before kafkaops.Bound) (bool, error) {
	topic := parts[0].Topic
	removals, err := kafkaops.PlanTrim(ctx, o.Client, parts)
	if err != nil {
		return false, errors.New(kafkaops.Reason(err))
	}
	var p plan.Plan
	p.Change("%s", describeTrim(topic, o.offset, before))
	p.Add(removals)
	approved, err := o.review.Approve(cmd, o, o.Format, p)
	if err == nil && !approved && slices.ContainsFunc(parts, isBeyondEnd) {
		err = fmt.Errorf("--offset %s is beyond the end of a partition: choose others with --partitions", o.offset)
	}
	if !approved {
		return false, err
	}

	// DeleteRecords has no topic ids, and a person may have taken long to answer.
	now, err := lookUpTopics(ctx, &o.ClientFlags, []string{topic})
	if err != nil {
		return false, err
	}
	if now[0].ID != parts[0].TopicID {
		return false, fmt.Errorf("nothing was changed, because topic %s was deleted or replaced meanwhile", topic)
	}
	return true, nil
}

// warnOfKeptRecords says where a trim at a time would leave older records.
func (o *trimOptions) warnOfKeptRecords(ctx context.Context, cmd *cobra.Command, topic kadm.TopicDetail,
	parts []kafkaops.PartitionRange, before kafkaops.Bound) {
	if before.Anchor != kafkaops.AtTime {
		return
	}
	var cuts []kafkaops.Cut
	for _, p := range parts {
		info := p.Written().PartitionInfo
		info.Leader = topic.Partitions[p.Partition].Leader
		cuts = append(cuts, kafkaops.Cut{PartitionInfo: info, Offset: p.From})
	}
	order := kafkaops.CheckTimeOrder(ctx, kafkaops.Direct(o.Client), o.Index(), before.Time, cuts)
	for _, line := range order.Warnings("they are not removed") {
		cmd.PrintErrln(textfmt.Printable(line))
	}
}

// describeTrim is the first line of the plan. text is the bound as the operator has written it.
func describeTrim(topic, text string, before kafkaops.Bound) string {
	if before.Anchor == kafkaops.AtTime {
		text = before.Time.UTC().Format("2006-01-02 15:04:05.999 UTC")
	}
	return fmt.Sprintf("trims topic %s before %s", topic, text)
}

// trim removes the records before each part, and prints where its partition starts then.
func (o *trimOptions) trim(ctx context.Context, cmd *cobra.Command, parts []kafkaops.PartitionRange) error {
	done := []Trimmed{}
	failed := 0
	for _, p := range parts {
		result := Trimmed{Topic: p.Topic, Partition: p.Partition, Before: p.Start, After: p.Start}
		start, err := o.trimPartition(ctx, p)
		if err != nil {
			failed++
			result.Error = kafkaops.Reason(err)
		} else {
			result.After = start
		}
		done = append(done, result)
	}

	t := &textfmt.Table{Header: []string{"TOPIC", "PARTITION", "PRIOR-START-OFFSET", "NEW-START-OFFSET", "STATUS"}}
	for _, d := range done {
		t.Add(d.Topic, d.Partition, d.Before, d.After, cmp.Or(d.Error, "OK"))
	}
	if err := o.Print(cmd.OutOrStdout(), done, t); err != nil {
		return err
	}
	return connect.SomeFailed(failed, len(done))
}

// trimPartition removes the records before a part, and returns the first offset that is left.
func (o *trimOptions) trimPartition(ctx context.Context, p kafkaops.PartitionRange) (int64, error) {
	switch {
	case isBeyondEnd(p): // records that have arrived since are not in the plan
		return 0, kerr.OffsetOutOfRange
	case p.From <= p.Start:
		return p.Start, nil
	}
	name := p.Written().PartitionName
	start := kafkaops.Trim(ctx, o.Client, kafkaops.Offsets{name: p.From})[name]
	return start.Offset, start.Err
}

func isBeyondEnd(p kafkaops.PartitionRange) bool { return p.From > p.End }
