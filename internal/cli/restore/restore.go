// Package restore has varve restore, which brings a cluster back from its bucket.
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/liveness"
	"varve/internal/admin/restore"
	"varve/internal/base/logging"
	"varve/internal/base/plan"
	"varve/internal/bucket/buckets"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/config/configfile"
)

// restoreLong is the help of varve restore.
const restoreLong = `Make a new metadata database from the bucket.

The controller writes the state of Postgres into the bucket every minute. This command fills an empty database from the
newest of these backups, adds the segments that were uploaded after it, and says what is missing. Start the brokers
afterwards, as always. If the command fails or is killed, repeat it.

The command first checks the database and the backup, and looks for signs of life of the cluster for a few seconds. It
refuses a cluster that still runs, unless you give --take-over. Then it takes the bucket over: brokers with the old
database may neither write nor delete there any more. --dry-run stops before that, and says which backup it would take.
On a terminal the command asks if --disks-lost, --until, --take-over or --join gives something up.

The restored cluster deletes nothing that the bucket had before, until you run varve restore accept. Until then another
restore can take this one back. The command prints the --until for that.

If the brokers still have their disks, they bring back what the bucket lacks. If all disks are lost, give --disks-lost:
each partition then begins with what the bucket has of it. That includes the tail objects, which brokers write every few
seconds. The command makes segments of them, and needs scratch space for that. If later objects prove that the bucket
lacks one, as a copy may for a while, it stops before brokers can start, and names the object. Repeat the command when
that has arrived, or give up the records behind it with --allow-loss. --dry-run looks for such objects, too.

With --clone, the command makes another cluster, such as one for staging, while the first one runs. It only reads the
bucket of that one (varve.bucket.source.url), and so do the clone's brokers. They write to varve.bucket.url, which has
to be empty.

With --join, the database is not empty: you have loaded a backup of Postgres into it. It keeps its state if the bucket has
no later one, and gets that of the bucket otherwise. The segments that were uploaded since are added in both cases.

With --drill, the database is the live one. The command restores into a schema of its own there, which it removes in the
end, and changes nothing else. It says which records the bucket lacks so far, and how far each group would go back. For
that it asks the brokers where their logs end, and logs in to them as the broker of --config does. It also names
the topics, settings, users, ACLs and quotas that a restore would change.

Exit code 0: restored; 3: restored, and brokers may start, but the bucket lacks records that were uploaded; 1: failed.`

// exitMissing is the exit code of a complete restore from a bucket that lacks records.
const exitMissing = 3

// restoreOptions are the flags of varve restore.
type restoreOptions struct {
	flags          connect.Flags
	settings       map[string]string // after parse
	bucket         string
	source, until  string
	scratchDir     string
	cloned         bool
	disksLost      bool
	skipUnreadable bool
	drilled        bool
	joined         bool
	keepDatabase   bool
	takeOver       bool
	wait           time.Duration
	output         output.Format
	review         output.Review
}

// Command returns varve restore.
func Command() *cobra.Command {
	var r restoreOptions
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Make a new metadata database from the bucket",
		Long:  restoreLong,
		Example: `  varve restore --config /etc/varve/varve.yaml
  varve restore --bucket 's3://logs/varve?region=eu-central-1' --metadata postgres://varve@db/varve --disks-lost
  varve restore --clone --config staging.yaml`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return r.run(cmd.Context(), cmd) },
	}

	flags := cmd.Flags()
	r.flags.AddConfigFlag(cmd)
	flags.StringVar(&r.bucket, "bucket", "", "URL of the bucket [env: VARVE_BUCKET_URL]")
	flags.StringVar(&r.flags.URL, "metadata", "", "Postgres URL of the empty database [env: VARVE_METADATA_URL]")
	flags.StringVar(&r.flags.URL, "url", "", "the same as --metadata, by the name that other commands have for it")
	flags.StringVar(&r.until, "until", "", "take the newest backup that is not later than this time, as in "+
		"2026-12-24T18:00:00Z")
	flags.BoolVar(&r.disksLost, "disks-lost", false, "no broker has its log directories any more")
	flags.BoolVar(&r.skipUnreadable, "skip-unreadable", false, "with --disks-lost: give up a last upload that is "+
		"damaged or archived, and reuse its offsets")
	flags.BoolVar(&r.drilled, "drill", false, "only try it, and say what it would take and lose")
	flags.BoolVar(&r.joined, "join", false, "the database has a backup of Postgres: join it with the bucket")
	flags.BoolVar(&r.keepDatabase, "keep-database", false,
		"with --join: keep the database's state even if the bucket has a later one")
	flags.BoolVar(&r.cloned, "clone", false, "make another cluster of the source's backup, and only read the source")
	flags.StringVar(&r.source, "source", "", "URL of the bucket that a clone reads [env: VARVE_BUCKET_SOURCE_URL]")
	flags.BoolVar(&r.takeOver, "take-over", false, "take the bucket even from a cluster that still runs")
	flags.DurationVar(&r.wait, "wait", liveness.DefaultWait, "how long to watch the bucket for signs of life")
	flags.StringVar(&r.scratchDir, "scratch-dir", "", "directory with room for the records of tail objects (default: "+
		"the first of log.dirs if it exists, else that for temporary files)")
	r.output.AddFlag(cmd)
	r.review.AddFlags(cmd)
	r.review.AddAllowLossFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("dry-run", "drill")
	cmd.MarkFlagsMutuallyExclusive("take-over", "drill")
	cmd.MarkFlagsMutuallyExclusive("disks-lost", "drill")
	cmd.MarkFlagsMutuallyExclusive("join", "drill")
	cmd.MarkFlagsMutuallyExclusive("join", "until")
	for _, other := range []string{"drill", "join", "take-over"} {
		cmd.MarkFlagsMutuallyExclusive("clone", other)
	}
	cmd.AddCommand(acceptCommand())
	return cmd
}

func (r *restoreOptions) run(ctx context.Context, cmd *cobra.Command) error {
	if err := r.output.Check(); err != nil {
		return err
	}
	o, err := r.parse(ctx)
	if err != nil {
		return err
	}
	o.Progress = r.output.Sentences(cmd)
	if !cmd.Flags().Changed("wait") {
		o.BackupWait = liveness.DefaultBackupWait
	}

	if r.drilled {
		report, err := restore.Drill(ctx, o, r.connectAsBroker)
		if err != nil {
			return err
		}
		return cmp.Or(r.output.Print(cmd.OutOrStdout(), report, report.Tables()...), report.Err())
	}

	target := output.NamedTarget("Bucket " + buckets.WithoutUser(r.settings["varve.bucket.url"]))
	o.DryRun = r.review.DryRun
	o.AllowLoss = r.review.AllowLoss
	o.Approve = func(p plan.Plan) (bool, error) { return r.review.Approve(cmd, target, r.output, p) }
	report, err := restore.Run(ctx, o)
	if errors.Is(err, restore.ErrNotApproved) {
		return nil // a dry run
	}
	if err != nil {
		return err
	}
	if err := r.output.Print(cmd.OutOrStdout(), report); err != nil { // people have had their sentences
		return err
	}
	if err := report.Err(); err != nil {
		return &output.ExitError{Code: exitMissing, Err: err}
	}
	return nil
}

// parse returns what the flags, the configuration and the environment say, with the bucket opened.
func (r *restoreOptions) parse(ctx context.Context) (o restore.Options, err error) {
	o = restore.Options{DisksLost: r.disksLost, Join: r.joined, TakeOver: r.takeOver, Wait: r.wait, Clone: r.cloned,
		SkipUnreadable: r.skipUnreadable, KeepDatabase: r.keepDatabase, Log: logging.NewStderr()}
	if r.keepDatabase && !r.joined {
		return o, errors.New("--keep-database has no effect alone: add --join, or leave it out")
	}
	if r.wait < 0 {
		return o, errors.New("--wait is negative: give a duration such as 70s")
	}
	if r.until != "" {
		if o.Until, err = kafkaops.ParseTime(r.until, time.Now()); err != nil {
			return o, fmt.Errorf("--until %w", err)
		}
	}

	cluster, err := r.flags.Resolve(ctx)
	if err != nil {
		return o, err
	}
	set, err := cluster.RestoreSettings(ctx, r.bucket, r.source)
	if err != nil {
		return o, err
	}
	r.settings = set
	if o.ScratchDir, err = chooseScratchDir(r.scratchDir, set["log.dirs"]); err != nil {
		return o, err
	}
	bucketURL := set["varve.bucket.url"]
	if bucketURL == "" {
		return o, errors.New("varve.bucket.url is not set: give --bucket s3://bucket/prefix, or --config FILE")
	}
	if o.MetadataURL, err = configfile.MetadataURL(ctx, set, ""); err != nil {
		return o, err
	}

	open := buckets.OpenToWrite
	if r.cloned { // whose bucket is new
		open = buckets.OpenCluster
	}
	if o.Bucket, err = open(ctx, bucketURL, set[buckets.SourceSetting]); err != nil {
		return o, buckets.Explain(err)
	}
	return o, nil
}

// chooseScratchDir returns restore.Options.ScratchDir. A log directory has had room for the same records.
func chooseScratchDir(given, logDirs string) (string, error) {
	first, _, _ := strings.Cut(logDirs, ",")
	dir := cmp.Or(given, strings.TrimSpace(first))
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
		return dir, nil
	}
	if given != "" {
		return "", fmt.Errorf("--scratch-dir %q is no directory: create it, or give another one", given)
	}
	return "", nil
}

// connectAsBroker returns a client that logs in as the broker of --config does.
func (r *restoreOptions) connectAsBroker(ctx context.Context) (*kgo.Client, error) {
	cfg, err := config.NewBroker(r.settings)
	if err != nil {
		return nil, err
	}
	client, _, err := connect.ClientAsBroker(ctx, cfg)
	return client, err
}
