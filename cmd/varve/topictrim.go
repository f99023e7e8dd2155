package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
)

// A trimmed partition is what varve topic trim-prefix says of it.
type trimmed struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    int64  `json:"prior_start_offset"`
	After     int64  `json:"new_start_offset"`
	Error     string `json:"error,omitempty"`
}

func trimPrefixCommand() *cobra.Command {
	var a asking
	var sure confirmation
	var offset string
	var partitions []int32
	cmd := &cobra.Command{
		Use:   "trim-prefix NAME",
		Short: "Remove the oldest records of a topic",
		Long: `Remove the records of a topic before an offset or a time. Partitions that have none so old stay as they
are.`,
		Example: `  varve topic trim-prefix orders -o 47 -p 0
  varve topic trim-prefix orders -o @2026-12-01
  varve topic trim-prefix orders -o end`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			// --offset is written as the beginning of a range of topic consume.
			r, err := parseRange(offset, time.Now())
			if err == nil && r.to.anchor != nowhere {
				err = errors.New("take one offset or time, not a range")
			}
			if err != nil {
				return fmt.Errorf("--offset %s: %w", offset, err)
			}
			if err := sure.ask(cmd, trimQuestion(args[0], offset, r.from)); err != nil {
				return err
			}

			return a.ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				topics, err := findTopics(ctx, admin, args[0])
				if err != nil {
					return err
				}
				parts, err := partsOf(ctx, admin, r, false, partitions, topics)
				if err != nil {
					return err
				}
				return a.trim(ctx, cmd, admin, parts)
			})
		},
	}

	a.addFlags(cmd)
	sure.addFlag(cmd)
	cmd.Flags().StringVarP(&offset, "offset", "o", "",
		"the first offset to keep: a number, end, or @TIME as in topic consume, where a date begins at midnight UTC")
	cmd.Flags().Int32SliceVarP(&partitions, "partitions", "p", nil, "only these partitions")
	_ = cmd.MarkFlagRequired("offset") // fails only for a flag that is not there
	return cmd
}

// trimQuestion asks whether to remove records. text is the bound as the operator has written it.
func trimQuestion(topic, text string, before bound) string {
	if before.anchor == atTime {
		text = before.time.UTC().Format("2006-01-02 15:04:05.999 UTC")
	}
	return fmt.Sprintf("Remove the records of %s before %s?", topic, text)
}

// trim removes the records before each part, and prints where its partition starts then.
func (a *asking) trim(ctx context.Context, cmd *cobra.Command, admin *kadm.Client, parts []part) error {
	done := []trimmed{}
	failed := 0
	for _, p := range parts {
		result := trimmed{Topic: p.topic, Partition: p.partition, Before: p.start, After: p.start}
		if p.from > p.start {
			start, err := trimPartition(ctx, admin, p)
			if err != nil {
				failed++
				result.Error = reason(err)
			} else {
				result.After = start
			}
		}
		done = append(done, result)
	}

	t := &table{header: []string{"TOPIC", "PARTITION", "PRIOR-START-OFFSET", "NEW-START-OFFSET", "STATUS"}}
	for _, d := range done {
		status := d.Error
		if status == "" {
			status = "OK"
		}
		t.add(d.Topic, d.Partition, d.Before, d.After, status)
	}
	if err := a.print(cmd.OutOrStdout(), done, t); err != nil {
		return err
	}
	return someFailed(failed, len(done))
}

// trimPartition removes the records before a part, and returns the first offset that is left.
func trimPartition(ctx context.Context, admin *kadm.Client, p part) (int64, error) {
	offsets := kadm.Offsets{}
	offsets.AddOffset(p.topic, p.partition, p.from, -1)
	deleted, err := admin.DeleteRecords(ctx, offsets)
	if err != nil {
		return 0, err
	}
	answer, found := deleted.Lookup(p.topic, p.partition)
	if !found {
		return 0, errors.New("the broker does not say whether it did")
	}
	return answer.LowWatermark, answer.Err
}
