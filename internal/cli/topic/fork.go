package topic

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/admin/fork"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
	"varve/internal/httpapi"
)

// topicForkLong is the help of varve topic fork.
const topicForkLong = `Make a topic that has the records of another one up to a moment.

Both topics share the objects in the bucket, which stay as long as one of them needs them. No records are copied,
whatever the size, except those of a batch that the cut divides. The fork has the same offsets, and takes new records
from there on. The original does not change. Brokers and clients run meanwhile.

--at is a time: each partition ends before its first record that is of then or later. Transactions that are open then
count as aborted, unless much older records follow them, as after a replay. --offset PARTITION:OFFSET names the first
offset that a partition does not have. Without both, the fork has all records. Those that are not in the bucket yet are
uploaded first. The command warns if timestamps are out of order, so that the fork lacks records from before --at.

The fork of a compacted topic is compacted, too. It has each key as it was at the cut, for by default a day after
compaction has removed that value. Later the command names the earliest exact moment, and needs --allow-gaps. Below
feature level 5 it only warns that keys which changed after the cut may be missing, or have an earlier value.

If a topic is no longer compacted, its fork also has the records that compaction has removed, for as long as the bucket
keeps them. That needs no --at.`

func topicForkCommand() *cobra.Command {
	var place connect.Flags
	var at string
	var offsets []string
	var dryRun, allowGaps bool
	var out output.Format
	cmd := &cobra.Command{
		Use:   "fork TOPIC NEW-TOPIC",
		Short: "Make a topic that has the records of another one up to a moment, without a copy",
		Long:  topicForkLong,
		Example: `  varve topic fork payments check --at 2026-12-20T14:29:00Z --dry-run
  varve topic fork payments check --at 2026-12-20T14:29:00Z --brokers broker-1:9092
  varve topic fork payments check --offset 0:4800,1:4711 --config /etc/varve/varve.yaml`,
		Annotations: map[string]string{output.HasPlan: "true"}, // it only adds a topic, and so asks nobody
		Args:        cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			t := fork.Request{Topic: args[0], As: args[1], DryRun: dryRun, AllowGaps: allowGaps}
			if err := out.Check(); err != nil {
				return err
			}
			if err := admin.CheckNames(t.As); err != nil {
				return err
			}
			if at != "" {
				moment, err := kafkaops.ParseTime(at, time.Now())
				if err != nil {
					return fmt.Errorf("--at %w", err)
				}
				t.At = &moment
			}

			var err error
			if t.Ends, err = parseEnds(offsets); err != nil {
				return err
			}
			return connect.Run(cmd, &place, httpapi.Fork, t, out, out.Sentences(cmd))
		},
	}

	place.AddAdminFlags(cmd)
	out.AddFlag(cmd)
	cmd.Flags().StringVar(&at, "at", "", "leave out what is of this time or later, such as 2026-12-24T18:00:00Z")
	cmd.Flags().StringSliceVar(&offsets, "offset", nil,
		"PARTITION:OFFSET[,...]: leave out this offset of a partition, and what follows; goes before --at")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what the fork would have")
	cmd.Flags().BoolVar(&allowGaps, "allow-gaps", false,
		"make the fork even if the bucket lacks some of its records, or compaction has removed them")
	return cmd
}

// parseEnds reads the values of --offset: where partitions end.
func parseEnds(values []string) (map[int32]int64, error) {
	ends := map[int32]int64{}
	for _, text := range values {
		before, after, _ := strings.Cut(text, ":")
		partition, err := strconv.ParseInt(before, 10, 32)
		offset, offsetErr := strconv.ParseInt(after, 10, 64)
		if err != nil || offsetErr != nil || partition < 0 || offset < 0 {
			return nil, fmt.Errorf("--offset %q is not PARTITION:OFFSET, such as 0:4800", text)
		}
		if _, again := ends[int32(partition)]; again {
			return nil, fmt.Errorf("--offset names partition %d twice", partition)
		}
		ends[int32(partition)] = offset
	}
	return ends, nil
}
