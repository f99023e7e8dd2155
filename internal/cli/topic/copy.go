package topic

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
	"varve/internal/client/kafkaops/topiccopy"
)

type copyOptions struct {
	connect.ClientFlags
	from, to     copySide
	bucket       connect.Flags // of the source
	appends      bool
	partitions   []int32
	startOffsets []string
	previousRun  string

	previousRunAt time.Time // previousRun, once run has read it
}

const copyLong = `Copy the committed records of a topic into the same partitions of another, with their timestamps.
A missing target is created. Without --append, nothing else may write to it meanwhile.

Repeat the command after an interruption, or to copy what is new: it goes on where the last run has ended. The exit
status is 1 if the target lacks anything, as behind an open transaction.

--from-brokers or --from-config names another cluster for the source, and --to-brokers or --to-config for the target.
With --to-file or --from-file, a file of JSON lines takes the place of one topic.

--bucket reads the source from its cluster's bucket, without brokers. With --partitions, several machines share a copy.`

func topicCopyCommand() *cobra.Command {
	o := copyOptions{from: copySide{direction: "from", role: "source"}, to: copySide{direction: "to", role: "target"}}
	cmd := &cobra.Command{
		Use:   "copy SOURCE TARGET",
		Short: "Copy the committed records of a topic into another, also to or from another cluster or a file",
		Long:  copyLong,
		Example: `  varve topic copy orders orders-copy
  varve topic copy orders orders --to-brokers staging:9092 --to-opt user=ann --to-opt pass.file=secret.txt
  varve topic copy orders orders --from-config kafka.properties --append --start-offsets 0:100,1:50
  varve topic copy orders --to-file orders.jsonl
  varve topic copy --from-file orders.jsonl orders-restored
  varve topic copy orders orders --bucket s3://acme-varve/prod --brokers staging:9092 --partitions 0,1`,
		Args: o.checkArgs,
		RunE: o.run,
	}

	o.AddFlags(cmd)
	o.from.addFlags(cmd)
	o.to.addFlags(cmd)
	o.bucket.AddBucketFlags(cmd)
	o.bucket.AddSkipOpenFlag(cmd)
	flags := cmd.Flags()
	flags.Int32SliceVarP(&o.partitions, "partitions", "p", nil, "copy only these partitions")
	flags.StringArrayVar(&o.from.files, "from-file", nil, "import this file, in place of SOURCE; -: standard input")
	flags.StringArrayVar(&o.to.files, "to-file", nil,
		"export into this new file, in place of TARGET; -: standard output")
	flags.BoolVar(&o.appends, "append", false, "write behind the records that the target has from elsewhere")
	flags.StringSliceVar(&o.startOffsets, "start-offsets", nil,
		"begin at these offsets of the source, as PARTITION:OFFSET,...; other partitions begin at their starts")
	flags.StringVar(&o.previousRun, "previous-run", "",
		"when the run began that has ended at --start-offsets; shows that no tombstone can have expired since")
	return cmd
}

func (o *copyOptions) checkArgs(cmd *cobra.Command, names []string) error {
	switch {
	case len(o.from.files)+len(o.to.files) > 1:
		return errors.New("one side has to be a topic, and the other one file: give one --from-file or --to-file")
	case o.from.isFile() && len(names) != 1:
		return errors.New("with --from-file, name only the topic to write to")
	case o.to.isFile() && len(names) != 1:
		return errors.New("with --to-file, name only the topic to read")
	case o.from.isFile() || o.to.isFile():
		return nil
	}
	return cobra.ExactArgs(2)(cmd, names)
}

func (o *copyOptions) checkFlags(cmd *cobra.Command) error {
	if err := o.bucket.CheckBucketFlags(cmd, "from-brokers", "from-config", "from-opt", "from-file"); err != nil {
		return err
	}
	o.from.isBucket = o.bucket.Bucket != ""

	switch {
	case o.from.isBucket && !o.to.isUsualCluster() && o.HasFlags():
		return errors.New("--brokers, -X, --profile and --command-config would have no effect, since --bucket is the " +
			"source and --to-* names the target: remove them")
	case o.to.isFile() && o.appends:
		return errors.New("--append is for a topic: export what is new into another file, with --start-offsets")
	case o.from.isFile() && cmd.Flags().Changed("start-offsets"):
		return errors.New("--start-offsets is for a topic: repeat an import to go on with it")
	case cmd.Flags().Changed("start-offsets") && len(o.startOffsets) == 0:
		return errors.New("--start-offsets is empty: write PARTITION:OFFSET, as in 0:100,1:50")
	case cmd.Flags().Changed("previous-run") && len(o.startOffsets) == 0:
		return errors.New("--previous-run is for --start-offsets: give both, or neither")
	case !o.from.isUsualCluster() && !o.to.isUsualCluster() && o.HasFlags():
		return errors.New("--brokers, -X, --profile and --command-config would have no effect, since the flags " +
			"--from-* and --to-* name both sides: remove them")
	}
	if err := errors.Join(o.from.check(cmd), o.to.check(cmd)); err != nil {
		return err
	}
	return o.Check()
}

func (o *copyOptions) run(cmd *cobra.Command, names []string) error {
	if err := o.checkFlags(cmd); err != nil {
		return err
	}
	starts, err := parseStartOffsets(o.startOffsets)
	if err != nil {
		return err
	}
	if cmd.Flags().Changed("previous-run") {
		if o.previousRunAt, err = parsePreviousRun(o.previousRun, time.Now()); err != nil {
			return err
		}
	}

	wanted := connect.Selection{Topics: func(name string) bool { return name == names[0] }, Partitions: o.partitions,
		Purpose: connect.ForCommittedRecords}
	return o.bucket.WithBucket(cmd, wanted, func() error { return o.connectAndCopy(cmd, names, starts) })
}

func parsePreviousRun(text string, now time.Time) (time.Time, error) {
	at, err := kafkaops.ParseTime(text, now)
	if err != nil {
		return at, fmt.Errorf("--previous-run: %w", err)
	}
	if at.After(now) {
		return at, errors.New("--previous-run lies in the future: give the time at which the last run began")
	}
	return at, nil
}

func (o *copyOptions) connectAndCopy(cmd *cobra.Command, names []string, starts topiccopy.StartOffsets) error {
	defer o.from.close()
	defer o.to.close()
	if err := o.connect(cmd); err != nil {
		return err
	}

	stderr := cmd.ErrOrStderr()
	progress := output.NewProgress(stderr, output.IsTerminal(stderr), output.UnknownTotal, "records")
	results, err := o.copy(cmd, topiccopy.Options{
		Source: topiccopy.Topic{Client: o.from.client, Name: names[0]},
		Target: topiccopy.Topic{Client: o.to.client, Name: names[len(names)-1]},
		Append: o.appends, StartOffsets: starts, PreviousRun: o.previousRunAt, Partitions: o.partitions,
		Progress: progress.Add,
		Note:     func(text string) { cmd.PrintErrln("note:", textfmt.Printable(text)) },
	})
	progress.Clear()

	if refusal, ok := errors.AsType[*topiccopy.DoublingError](err); ok {
		return o.adviseStartOffsets(refusal, names)
	}
	if err != nil {
		return err
	}
	return o.report(cmd, results)
}

// connect gives a client to each side that is a topic.
func (o *copyOptions) connect(cmd *cobra.Command) (err error) {
	for _, side := range []*copySide{&o.from, &o.to} {
		switch {
		case side.isFile():
		case side.isBucket:
			side.client, err = o.bucket.Open(cmd.Context())
		case !side.isUsualCluster():
			err = side.connect(cmd)
		case o.from.client != nil && o.from.isUsualCluster():
			side.client = o.from.client
		default:
			side.client, err = o.Open(cmd.Context(), findsNewLeaders)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *copyOptions) copy(cmd *cobra.Command, options topiccopy.Options) ([]topiccopy.Partition, error) {
	switch {
	case o.from.isFile():
		return importFile{path: o.from.files[0], stdin: cmd.InOrStdin()}.run(cmd.Context(), options)
	case o.to.isFile():
		return exportFile{path: o.to.files[0], stdout: cmd.OutOrStdout()}.run(cmd.Context(), options)
	}
	return topiccopy.Run(cmd.Context(), options)
}

func (o *copyOptions) report(cmd *cobra.Command, results []topiccopy.Partition) (err error) {
	table := &textfmt.Table{Header: []string{"PARTITION", "COPIED", "NEXT-OFFSET", "ERROR"}, Wide: []string{"ERROR"}}
	for _, p := range results {
		table.Add(p.Partition, p.Copied, textfmt.OrDash(p.NextOffset), p.Error)
		if p.Error != "" {
			table.Wide, err = nil, errors.New("the copy is incomplete")
		}
		if p.Superseded > 0 {
			cmd.PrintErrf("partition %d: left out %s, because the compacted target has newer values of the same keys\n",
				p.Partition, textfmt.Count(int(p.Superseded), "record"))
		}
	}

	out := cmd.OutOrStdout()
	if slices.Contains(o.to.files, "-") {
		out = cmd.ErrOrStderr()
	}
	return errors.Join(o.Print(out, results, table), err)
}

// adviseStartOffsets adds to a refusal the command that copies only what the target has not had.
func (o *copyOptions) adviseStartOffsets(refusal *topiccopy.DoublingError, names []string) error {
	if refusal.StartOffsets == nil {
		return fmt.Errorf("%w. The target has removed some of them, so say with --start-offsets where each partition "+
			"ended when the topic moved, or where it begins if you want it whole", refusal)
	}

	var pairs []string
	for _, partition := range slices.Sorted(maps.Keys(refusal.StartOffsets)) {
		pairs = append(pairs, fmt.Sprintf("%d:%d", partition, refusal.StartOffsets[partition]))
	}
	return fmt.Errorf("%w. To append only the later ones, run: varve topic copy %s %s%s%s%s --append "+
		"--start-offsets %s", refusal, textfmt.ShellWord(names[0]), textfmt.ShellWord(names[1]), o.FlagsAgain(),
		o.sourceFlagsAgain(), o.to.flagsAgain(), strings.Join(pairs, ","))
}

// sourceFlagsAgain returns the flags that say what is read, each after a space.
func (o *copyOptions) sourceFlagsAgain() string {
	line := o.from.flagsAgain() + o.bucket.FlagsAgain()
	for _, partition := range o.partitions {
		line += fmt.Sprintf(" --partitions %d", partition)
	}
	return line
}

func parseStartOffsets(pairs []string) (topiccopy.StartOffsets, error) {
	starts := topiccopy.StartOffsets{}
	for _, pair := range pairs {
		left, right, _ := strings.Cut(strings.TrimSpace(pair), ":")
		partition, partitionErr := strconv.ParseUint(left, 10, 31)
		offset, offsetErr := strconv.ParseUint(right, 10, 63)
		if partitionErr != nil || offsetErr != nil {
			return nil, fmt.Errorf("--start-offsets %q: write PARTITION:OFFSET, as in 0:100,1:50", pair)
		}
		if other, isRepeated := starts[int32(partition)]; isRepeated && other != int64(offset) {
			return nil, fmt.Errorf("--start-offsets has both %d and %d for partition %d: give one", other, offset,
				partition)
		}
		starts[int32(partition)] = int64(offset)
	}
	return starts, nil
}
