// Package log has varve log, which dumps segments and their indexes.
package log

import (
	"errors"
	"math"

	"github.com/spf13/cobra"

	"varve/commitlog"
	"varve/internal/cli/logdump"
	"varve/internal/cli/output"
)

// Command returns varve log.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "log", Short: "Look into the files of the log"}
	cmd.AddCommand(logDumpCommand())
	return cmd
}

// logDumpLong is the help of varve log dump.
const logDumpLong = `Print what is in the files of a partition, of a log directory and of the bucket, with the flags
and the output of Kafka's kafka-dump-log (DumpLogSegments). Nothing is changed, and the broker may run.

  .log                     its batches; with --deep-iteration their records, with --print-data-log keys and values too
  .index .timeindex        their entries, compared with the .log beside them
  .txnindex                aborted transactions
  .snapshot                producers: their epochs, last sequences and open transactions
  leader-epoch-checkpoint  where each leader epoch began
  *-offset-checkpoint      an offset for each partition
  .idx                     an index bundle of the bucket: what segment it belongs to, its chunks, and the indexes in it

A directory stands for the files in it. At the end, standard error says where indexes and logs disagree, and where
offsets have gaps. "-1 is followed by N" is no gap: it only says that a .log begins at N, as all but the first do. If a
file cannot be read, standard error says so at once, and the exit status is 1.`

const logDumpExample = `  The batches of a segment, one a line; "isvalid: false" is a wrong checksum:
    varve log dump orders-0/00000000000000000000.log
  Its records with keys and values:
    varve log dump --print-data-log orders-0/00000000000000000000.log
  The values alone, of the first 64 KiB:
    varve log dump --print-data-log --skip-record-metadata --max-bytes 65536 orders-0/00000000000000000000.log
  Do the indexes lead to the right batches? (nothing but their names: yes)
    varve log dump --verify-index-only orders-0/00000000000000000000.index orders-0/00000000000000000000.timeindex
  Would Kafka take the index at its start, or build it again?
    varve log dump --index-sanity-check --files orders-0/00000000000000000000.index,orders-0/00000000000000000000.timeindex
  Which transactions were aborted, and which producers does a restart know?
    varve log dump orders-0/00000000000000000000.txnindex orders-0/00000000000000001000.snapshot
  When did leaders change, and from where is a crashed log recovered?
    varve log dump orders-0/leader-epoch-checkpoint recovery-point-offset-checkpoint
  What does the bucket know of a segment?
    varve log dump 00000000000000000000-00000000000000001000-0-8c0f6a52-3c0e-4c52-9d53-0a52b9f3e6a1.idx
  Everything in a partition:
    varve log dump orders-0`

func logDumpCommand() *cobra.Command {
	var files []string
	var o commitlog.DumpOptions
	cmd := &cobra.Command{
		Use:     "dump FILE...",
		Short:   "Print segments, indexes, snapshots, checkpoints and index bundles as Kafka's DumpLogSegments does",
		Long:    logDumpLong,
		Example: logDumpExample,
		RunE: func(cmd *cobra.Command, args []string) error {
			paths, err := logdump.Paths(append(files, args...))
			if err != nil {
				return err
			}
			if o.MaxBytes < 1 {
				return errors.New("--max-bytes is less than 1")
			}
			if o.MaxBytes == math.MaxInt32 { // Kafka's "all"
				o.MaxBytes = 0
			}
			out, errOut := output.Escaped(cmd.OutOrStdout()), output.Escaped(cmd.ErrOrStderr())
			return logdump.Dump(cmd.Context(), out, errOut, paths, o)
		},
	}

	// The help lists the flags in this order, those that are used most first.
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringSliceVar(&files, "files", nil,
		"files to dump, with commas between them; the same as FILE...")
	flags.BoolVar(&o.Deep, "deep-iteration", false, "show the records of each batch, not only the batch")
	flags.BoolVar(&o.Data, "print-data-log", false, "show keys and values of records; implies --deep-iteration")
	flags.BoolVar(&o.SkipMetadata, "skip-record-metadata", false,
		"of records show only key and value; skips control records")
	flags.BoolVar(&o.SanityOnly, "index-sanity-check", false,
		"of .index and .timeindex say only whether they pass the check of Kafka's start")
	flags.BoolVar(&o.VerifyOnly, "verify-index-only", false,
		"compare .index and .timeindex with the .log without printing them")
	flags.Int64Var(&o.MaxBytes, "max-bytes", math.MaxInt32, "read only so many bytes of each .log")
	flags.Int("max-message-size", 5242880, "accepted for Kafka's sake: batches of any size are read")
	return cmd
}
