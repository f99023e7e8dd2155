package topic

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/httpapi"
)

// topicRestoreLong is the help of varve topic restore.
const topicRestoreLong = `Undo the deletion of a topic.

Its records, settings and partitions are back, and the offsets of its groups. If several topics of the name were
deleted, it is the last one. Brokers run meanwhile.

With --records, the topic is one that exists, and what comes back are the records that retention or DeleteRecords has
removed from it. Those that are not in the bucket yet are uploaded first. They come back as a topic of their own, which
--as names. Their offsets are the same there. The topic itself does not change.

Of a compacted topic comes back what compaction had left. Below feature level 5 the bucket has copies of such a topic,
and a new topic gets the removed records of only one. The command names the other parts, which --part chooses.`

func topicRestoreCommand() *cobra.Command {
	var place connect.Flags
	var as string
	var records, dryRun bool
	var part int
	var out output.Format
	cmd := &cobra.Command{
		Use:   "restore NAME",
		Short: "Undo the deletion of a topic, or bring back what was removed from one",
		Long:  topicRestoreLong,
		Example: `  varve topic restore payments
  varve topic restore payments --as payments-of-yesterday --brokers broker-1:9092
  varve topic restore payments --records --dry-run
  varve topic restore payments --records --as payments-removed --config /etc/varve/varve.yaml`,
		Annotations: map[string]string{output.HasPlan: "true"}, // it only adds a topic, and so asks nobody
		Args:        cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			name := args[0]
			switch {
			case dryRun && !records:
				return errors.New("--dry-run shows what --records brings back: give both")
			case part != 0 && !records:
				return errors.New("--part chooses what --records brings back: give both")
			case records && !dryRun && as == "":
				return fmt.Errorf("--records makes a topic of its own: name it, as in --as %s-removed", name)
			case as == "":
				as = name
			}
			if err := admin.CheckNames(as); err != nil {
				return err
			}

			if records {
				req := admin.RecordsRequest{Topic: name, As: as, Part: part, DryRun: dryRun}
				return connect.Run(cmd, &place, httpapi.RestoreRecords, req, out, out.Sentences(cmd))
			}
			req := admin.RestoreRequest{Topic: name, As: as}
			return connect.Run(cmd, &place, httpapi.Restore, req, out, out.Sentences(cmd))
		},
	}

	place.AddAdminFlags(cmd)
	out.AddFlag(cmd)
	cmd.Flags().StringVar(&as, "as", "", "another name for the topic")
	cmd.Flags().BoolVar(&records, "records", false, "bring back what was removed from a topic that exists")
	cmd.Flags().IntVar(&part, "part", 0, "with --records: which part of a compacted topic comes back (default 1)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "with --records: only show what would come back")
	AllowOneValue(cmd, "part")
	return cmd
}
