package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
)

// A LogDirRow is a row of varve cluster logdirs describe. A sum lacks the fields that it spans.
type LogDirRow struct {
	Broker    int32  `json:"broker"`
	Dir       string `json:"dir,omitempty"`
	Topic     string `json:"topic,omitempty"`
	Partition *int32 `json:"partition,omitempty"`
	Size      *int64 `json:"size"`             // bytes; nil with an Error
	Future    bool   `json:"future,omitempty"` // a copy that is moving here from another directory
	Error     string `json:"error,omitempty"`
}

// logDirLevels are what --aggregate-into takes, in the order of the columns.
var logDirLevels = []string{"broker", "dir", "topic", "partition"}

type logDirOptions struct {
	connect.ClientFlags
	sizes  output.Sizes
	broker int32
	topics []string
	level  string
	bySize bool
}

func logDirsCommand() *cobra.Command {
	var o logDirOptions
	cmd := &cobra.Command{
		Use:   "describe",
		Short: "Show how many bytes each replica takes on the live brokers' disks",
		Example: `  varve cluster logdirs describe --aggregate-into topic --sort-by-size -H
  varve cluster logdirs describe --broker 2 --topics orders`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !slices.Contains(logDirLevels, o.level) {
				return fmt.Errorf("--aggregate-into %s: take broker, dir, topic or partition", o.level)
			}
			return o.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				rows, err := o.describe(ctx, admin)
				if err != nil {
					return err
				}
				return o.print(cmd.OutOrStdout(), aggregate(rows, o.level))
			})
		},
	}

	o.AddFlags(cmd)
	o.sizes.AddFlag(cmd)
	cmd.Flags().Int32VarP(&o.broker, "broker", "b", -1, "only the broker with this id")
	topic.AllowOneValue(cmd, "broker")
	cmd.Flags().StringSliceVar(&o.topics, "topics", nil, "only these topics")
	cmd.Flags().StringVar(&o.level, "aggregate-into", "partition", "a row for each broker, dir, topic or partition")
	cmd.Flags().BoolVar(&o.bySize, "sort-by-size", false, "the largest first")
	parent := &cobra.Command{Use: "logdirs", Short: "Look at the brokers' log directories"}
	parent.AddCommand(cmd)
	return parent
}

// describe returns a row for each replica, empty directory and failure, in the order of the columns.
func (o *logDirOptions) describe(ctx context.Context, admin *kadm.Client) (rows []LogDirRow, err error) {
	var set kadm.TopicsSet
	if len(o.topics) > 0 {
		topics, err := kafkaops.FindTopics(ctx, admin, o.topics...)
		if err != nil {
			return nil, err
		}
		set = topics.TopicsSet()
	}
	brokers, err := kafkaops.LiveBrokers(ctx, admin, o.broker)
	for _, id := range brokers {
		dirs, err := admin.DescribeBrokerLogDirs(ctx, id, set)
		if err == nil && len(dirs) == 0 { // how the protocol's early versions refuse
			err = kerr.ClusterAuthorizationFailed
		}
		if err != nil {
			rows = append(rows, LogDirRow{Broker: id, Error: kafkaops.Reason(err)})
		}
		for _, dir := range dirs.Sorted() {
			rows = append(rows, dirRows(dir)...)
		}
	}
	return rows, err
}

func dirRows(dir kadm.DescribedLogDir) (rows []LogDirRow) {
	switch {
	case strings.HasPrefix(dir.Dir, "remote://"): // the bucket would inflate the sums of disks
		return nil
	case dir.Err != nil:
		return []LogDirRow{{Broker: dir.Broker, Dir: dir.Dir, Error: kafkaops.Reason(dir.Err)}}
	case len(dir.Topics) == 0:
		return []LogDirRow{{Broker: dir.Broker, Dir: dir.Dir, Size: new(int64)}}
	}
	for _, p := range dir.Topics.Sorted() {
		rows = append(rows, LogDirRow{Broker: p.Broker, Dir: p.Dir, Topic: p.Topic, Partition: &p.Partition,
			Size: &p.Size, Future: p.IsFuture})
	}
	return rows
}

// aggregate adds up the rows that agree down to level. Failures keep rows of their own.
func aggregate(rows []LogDirRow, level string) []LogDirRow {
	sums := []LogDirRow{}
	totals := map[LogDirRow]*int64{}
	for _, row := range rows {
		if row.Size == nil || level == "partition" {
			sums = append(sums, row)
			continue
		}
		key := LogDirRow{Broker: row.Broker}
		if level != "broker" {
			key.Dir = row.Dir
		}
		if level == "topic" {
			key.Topic = row.Topic
		}
		if totals[key] == nil {
			totals[key] = new(int64)
			sums = append(sums, LogDirRow{Broker: key.Broker, Dir: key.Dir, Topic: key.Topic, Size: totals[key]})
		}
		*totals[key] += *row.Size
	}
	return sums
}

func (o *logDirOptions) print(out io.Writer, rows []LogDirRow) error {
	if o.bySize {
		unknown := new(int64(kafkaops.Unknown))
		slices.SortStableFunc(rows, func(a, b LogDirRow) int {
			return cmp.Compare(*cmp.Or(b.Size, unknown), *cmp.Or(a.Size, unknown))
		})
	}

	columns := slices.Index(logDirLevels, o.level) + 1
	t := &textfmt.Table{Wide: []string{"FUTURE"},
		Header: append([]string{"BROKER", "DIR", "TOPIC", "PARTITION"}[:columns], "SIZE", "FUTURE", "ERROR")}
	failed := 0
	for _, r := range rows {
		key := []any{r.Broker, r.Dir, r.Topic, textfmt.OrDash(r.Partition)}
		t.Add(append(key[:columns], o.sizes.Text(r.Size), r.Future, r.Error)...)
		if r.Error != "" {
			failed++
		}
	}
	return cmp.Or(o.Print(out, rows, t), connect.SomeFailed(failed, len(rows)))
}
