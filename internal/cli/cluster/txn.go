package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
)

// A ListedTransaction is what a coordinator knows of a transactional id.
type ListedTransaction struct {
	Coordinator int32    `json:"coordinator"`
	ID          string   `json:"transactional_id"`
	ProducerID  int64    `json:"producer_id"`
	State       string   `json:"state"`
	Start       *int64   `json:"start_timestamp"` // in ms; nil: no transaction is open
	Timeout     int32    `json:"timeout_ms"`
	Partitions  []string `json:"partitions"`
}

// A ListedProducer is what a partition knows of a producer.
type ListedProducer struct {
	Topic         string `json:"topic"`
	Partition     int32  `json:"partition"`
	ID            int64  `json:"producer_id"`
	Epoch         int16  `json:"producer_epoch"`
	LastSequence  int32  `json:"last_sequence"`
	LastTimestamp *int64 `json:"last_timestamp"`   // in ms
	StartOffset   *int64 `json:"txn_start_offset"` // nil: no transaction is open
}

func txnCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "txn", Short: "List transactions and producers, and abort hanging transactions"}
	cmd.AddCommand(txnListCommand(), describeProducersCommand(), txnAbortCommand())
	return cmd
}

func txnListCommand() *cobra.Command {
	var a connect.ClientFlags
	cmd := &cobra.Command{
		Use:     "list [TRANSACTIONAL-ID...]",
		Short:   "List transactional ids with the state of their transactions",
		Example: `  varve cluster txn list --format wide`,
		Aliases: []string{"ls", "describe"},
		RunE: func(cmd *cobra.Command, ids []string) error {
			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				described, err := admin.DescribeTransactions(ctx, ids...)
				listed := []ListedTransaction{}
				t := &textfmt.Table{Wide: []string{"PARTITIONS"}, Header: []string{"COORDINATOR", "TRANSACTIONAL-ID",
					"PRODUCER-ID", "STATE", "START", "TIMEOUT-MS", "PARTITIONS"}}
				for _, d := range described.Sorted() {
					if d.Err != nil {
						err = errors.Join(err, fmt.Errorf("%s: %w", d.TxnID, d.Err))
						continue
					}
					l := ListedTransaction{d.Coordinator, d.TxnID, d.ProducerID, d.State,
						kafkaops.OrNil(d.StartTimestamp), d.TimeoutMillis, []string{}}
					d.Topics.Sorted().Each(func(name string, p int32) {
						l.Partitions = append(l.Partitions, kafkaops.PartitionName{Topic: name, Partition: p}.Label())
					})
					listed = append(listed, l)
					t.Add(l.Coordinator, l.ID, l.ProducerID, l.State, timestampText(l.Start), l.Timeout, l.Partitions)
				}
				return errors.Join(a.Print(cmd.OutOrStdout(), listed, t), err)
			})
		},
	}
	a.AddFlags(cmd)
	return cmd
}

func timestampText(millis *int64) string {
	if millis == nil {
		return ""
	}
	return textfmt.UTC(time.UnixMilli(*millis))
}

func describeProducersCommand() *cobra.Command {
	var a connect.ClientFlags
	var names []string
	var numbers []int32
	var hanging bool
	cmd := &cobra.Command{
		Use:   "describe-producers",
		Short: "List the producers of partitions, and where their open transactions begin",
		Example: `  varve cluster txn describe-producers -t orders -p 3
  varve cluster txn describe-producers --hanging`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				find := kafkaops.Producers
				if hanging {
					find = kafkaops.HangingProducers
				}
				var producers []kadm.DescribedProducer
				partitions, err := findPartitions(ctx, admin, names, numbers)
				if len(partitions) > 0 {
					producers, err = find(ctx, admin, topicsSet(partitions))
				}
				if err != nil {
					return err
				}
				listed, t := listProducers(producers)
				return a.Print(cmd.OutOrStdout(), listed, t)
			})
		},
	}

	a.AddFlags(cmd)
	cmd.Flags().BoolP("all", "a", false, "all topics, as without --topics")
	cmd.Flags().StringSliceVarP(&names, "topics", "t", nil, "only these topics")
	cmd.Flags().Int32SliceVarP(&numbers, "partitions", "p", nil, "only these partitions")
	cmd.Flags().BoolVar(&hanging, "hanging", false, "only open transactions that no coordinator will end")
	return cmd
}

func listProducers(producers []kadm.DescribedProducer) ([]ListedProducer, *textfmt.Table) {
	listed := []ListedProducer{}
	t := &textfmt.Table{Header: []string{"TOPIC", "PARTITION", "PRODUCER-ID", "EPOCH", "LAST-SEQUENCE",
		"LAST-TIMESTAMP", "TXN-START-OFFSET"}}
	for _, p := range producers {
		l := ListedProducer{p.Topic, p.Partition, p.ProducerID, p.ProducerEpoch, p.LastSequence,
			kafkaops.OrNil(p.LastTimestamp), kafkaops.OrNil(p.CurrentTxnStartOffset)}
		listed = append(listed, l)
		t.Add(l.Topic, l.Partition, l.ID, l.Epoch, l.LastSequence, timestampText(l.LastTimestamp),
			textfmt.OrDash(l.StartOffset))
	}
	return listed, t
}

// planAbort fails unless a hanging transaction begins at offset.
func planAbort(ctx context.Context, admin kafkaops.TransactionAdmin, at kafkaops.PartitionName,
	offset int64) (p plan.Plan, _ error) {
	set := kadm.TopicsSet{}
	set.Add(at.Topic, at.Partition)
	hanging, err := kafkaops.HangingProducers(ctx, admin, set)
	if err != nil {
		return p, err
	}

	for _, producer := range hanging {
		if producer.CurrentTxnStartOffset == offset {
			p.Remove("the records that producer %d has written to %s from offset %d on: read_committed consumers "+
				"will never get them", producer.ProducerID, at.Label(), offset)
			return p, nil
		}
	}
	return p, fmt.Errorf("no hanging transaction begins at offset %d: check the offset. If varve cluster txn list "+
		"has the producer, stop it and wait for its transaction's timeout", offset)
}

func txnAbortCommand() *cobra.Command {
	var a connect.ClientFlags
	var review output.Review
	var at kafkaops.PartitionName
	var offset int64
	cmd := &cobra.Command{
		Use:   "abort",
		Short: "Abort a hanging transaction in one partition",
		Long: `Abort a transaction that varve cluster txn describe-producers --hanging lists. Others are refused.

It needs Alter on the cluster, Read on the topic, and Describe on all transactional ids. A transaction whose id a Deny
ACL hides from you looks as if it were hanging.`,
		Example: `  varve cluster txn abort --topic orders --partition 3 --start-offset 4711`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				p, err := planAbort(ctx, admin, at, offset)
				if err != nil {
					return err
				}
				if ok, err := review.Approve(cmd, &a, a.Format, p); !ok {
					return err
				}

				// It checks again that the transaction hangs, since the question may have taken long.
				if err := kafkaops.AbortHanging(ctx, admin, at, offset); err != nil {
					return err
				}
				return a.PrintOutcomes(cmd, "PARTITION", []connect.Outcome{connect.NewOutcome(at.Label(), nil)})
			})
		},
	}

	a.AddFlags(cmd)
	review.AddFlags(cmd)
	cmd.Flags().StringVarP(&at.Topic, "topic", "t", "", "the topic")
	cmd.Flags().Int32VarP(&at.Partition, "partition", "p", 0, "the partition")
	cmd.Flags().Int64Var(&offset, "start-offset", 0, "offset of the transaction's first record")
	for _, flag := range []string{"topic", "partition", "start-offset"} {
		topic.AllowOneValue(cmd, flag)
		_ = cmd.MarkFlagRequired(flag) // fails only for a flag that is not there
	}
	return cmd
}
