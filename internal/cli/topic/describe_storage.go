package topic

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

// A Size is a kafkaops.PartitionSize in JSON, which leaves out what is unknown.
type Size struct {
	Disk   *int64 `json:"local_bytes,omitempty"`
	Bucket *int64 `json:"bucket_bytes,omitempty"`
}

// A StorageReport is what varve topic describe-storage says of a topic.
type StorageReport struct {
	Name string `json:"name"`
	Size
	Partitions []PartitionStorage `json:"partitions"`
}

// A PartitionStorage says which offsets are where. Without an Error, a nil BucketLast means that
// the bucket has none.
type PartitionStorage struct {
	Partition  int32  `json:"partition"`
	Start      *int64 `json:"log_start_offset"`
	BucketLast *int64 `json:"bucket_last_offset"`
	LocalStart *int64 `json:"local_start_offset"`
	End        *int64 `json:"high_watermark"`
	Size
	Error string `json:"error,omitempty"`
}

func describeStorageCommand() *cobra.Command {
	var a connect.ClientFlags
	var sizes output.Sizes
	var sections [3]bool // in the order of the tables
	var all bool
	cmd := &cobra.Command{
		Use:   "describe-storage NAME",
		Short: "Show which offsets and how many bytes of a topic are on disk and in the bucket",
		Long: `Show which offsets and how many bytes of a topic are on disk and in the bucket.

Local bytes are those of the leader's replica. A segment that is in both places counts in both. What a fork shares
with its source counts for the source. varve tier explain says why a segment is not uploaded or deleted yet.`,
		Example: `  varve topic describe-storage orders -H`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				topics, err := kafkaops.FindTopics(ctx, admin, args[0])
				if err != nil {
					return err
				}
				report, failed := describeStorage(ctx, a.Client, args[0], kafkaops.Partitions(topics))
				var tables []*textfmt.Table
				for i, t := range report.tables(sizes) {
					if all || sections[i] || sections == [3]bool{} {
						tables = append(tables, t)
					}
				}
				return cmp.Or(a.Print(cmd.OutOrStdout(), report, tables...),
					connect.SomeFailed(failed, len(report.Partitions)))
			})
		},
	}

	a.AddFlags(cmd)
	sizes.AddFlag(cmd)
	cmd.Flags().BoolVarP(&sections[0], "print-summary", "s", false, "print the summary")
	cmd.Flags().BoolVarP(&sections[1], "print-offset", "o", false, "print the offsets")
	cmd.Flags().BoolVarP(&sections[2], "print-size", "z", false, "print the sizes")
	cmd.Flags().BoolVarP(&all, "print-all", "a", false, "print all three, as without any of these flags")
	return cmd
}

// describeStorage also returns how many partitions have an error.
func describeStorage(ctx context.Context, client *kgo.Client, name string,
	partitions []kafkaops.PartitionInfo) (report *StorageReport, failed int) {
	leaders := kafkaops.Retrying(client)
	tiered := kafkaops.ListOffsets(ctx, leaders, partitions, kafkaops.LatestTiered, false)
	local := kafkaops.ListOffsets(ctx, leaders, partitions, kafkaops.EarliestLocal, false)
	logs := kafkaops.LogRanges(ctx, leaders, partitions, false)
	sizes := kafkaops.SizesOf(ctx, client, partitions)[name]

	report = &StorageReport{Name: name, Size: Size(kafkaops.TotalSize(sizes))}
	for _, p := range partitions {
		at := p.PartitionName
		row := PartitionStorage{Partition: p.Partition, Size: Size(sizes[p.Partition]),
			Start: kafkaops.OrNil(logs[at].Start), BucketLast: kafkaops.OrNil(tiered.At(at)),
			LocalStart: kafkaops.OrNil(local.At(at)), End: kafkaops.OrNil(logs[at].End)}
		if err := cmp.Or(logs[at].Err, local[at].Err, tiered[at].Err); err != nil {
			row.Error = kafkaops.Reason(err)
			failed++
		}
		report.Partitions = append(report.Partitions, row)
	}
	return report, failed
}

func (r *StorageReport) tables(bytes output.Sizes) [3]*textfmt.Table {
	summary := &textfmt.Table{Title: "SUMMARY"}
	summary.Add("NAME", r.Name)
	summary.Add("PARTITIONS", len(r.Partitions))
	summary.Add("LOCAL-BYTES", bytes.Text(r.Disk))
	summary.Add("BUCKET-BYTES", bytes.Text(r.Bucket))

	offsets := &textfmt.Table{Title: "OFFSETS",
		Header: []string{"PARTITION", "LOG-START", "BUCKET-LAST", "LOCAL-START", "HIGH-WATERMARK", "ERROR"}}
	sizes := &textfmt.Table{Title: "SIZE", Header: []string{"PARTITION", "LOCAL-BYTES", "BUCKET-BYTES"}}
	for _, p := range r.Partitions {
		offsets.Add(p.Partition, textfmt.OrDash(p.Start), textfmt.OrDash(p.BucketLast), textfmt.OrDash(p.LocalStart),
			textfmt.OrDash(p.End), p.Error)
		sizes.Add(p.Partition, bytes.Text(p.Disk), bytes.Text(p.Bucket))
	}
	return [3]*textfmt.Table{summary, offsets, sizes}
}
