// Package restore has varve restore, which brings a cluster back from its bucket.
package restore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"varve/backup"
	"varve/coordinator/txn"
	"varve/internal/buckets"
	"varve/internal/cli/output"
	"varve/internal/config"
	"varve/internal/configfile"
	"varve/internal/kafkaops"
	"varve/internal/logging"
	"varve/metadata/postgres"
	"varve/tiering"
)

// restoreLong is the help of varve restore.
const restoreLong = `Make a new metadata database from the bucket.

The controller writes the state of Postgres into the bucket every minute. This command fills an empty database from the
newest of these backups, adds the segments that were uploaded after it, and says what is missing. Start the brokers
afterwards, as always. The command first checks the database and the backup, and then takes the bucket over: brokers
that still run with the old database may neither write nor delete there any more. If the command fails or is killed,
repeat it.

If the brokers still have their disks, they bring back what the bucket lacks. If all disks are lost, give --disks-lost:
each partition then begins with what the bucket has of it.

With --join, the database is not empty: you have loaded a backup of Postgres into it. It keeps its state if the bucket has
no later one, and gets that of the bucket otherwise. The segments that were uploaded since are added in both cases.

With --drill, the database is the live one. The command restores into a schema of its own there, which it removes in the
end, and changes nothing else. It says which records are not uploaded yet, and how far each group would go back. For
that it asks the brokers where their logs end, and logs in to them as the broker of --config does. It also names
the topics, settings, users, ACLs and quotas that a restore would change.`

// A restoreOptions holds the flags of varve restore.
type restoreOptions struct {
	config, bucket, url string
	until               string
	disksLost           bool
	drilled             bool
	joined              bool
	output              output.Format
}

func Command() *cobra.Command {
	var r restoreOptions
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Make a new metadata database from the bucket",
		Long:  restoreLong,
		Example: `  varve restore --config /etc/varve/varve.yaml
  varve restore --bucket 's3://logs/varve?region=eu-central-1' --metadata postgres://varve@db/varve --disks-lost`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return r.run(cmd.Context(), cmd) },
	}

	flags := cmd.Flags()
	flags.StringVar(&r.config, "config", "", "configuration file of a broker, .yaml or .properties")
	flags.StringVar(&r.bucket, "bucket", "", "URL of the bucket [env: VARVE_BUCKET_URL]")
	flags.StringVar(&r.url, "metadata", "", "Postgres URL of the empty database [env: VARVE_METADATA_URL]")
	flags.StringVar(&r.url, "url", "", "the same as --metadata, by the name that other commands have for it")
	flags.StringVar(&r.until, "until", "", "take the newest backup that is not later than this time, as in "+
		"2026-12-24T18:00:00Z")
	flags.BoolVar(&r.disksLost, "disks-lost", false, "no broker has its log directories any more")
	flags.BoolVar(&r.drilled, "drill", false, "only try it, and say what it would take and lose")
	flags.BoolVar(&r.joined, "join", false, "the database has a backup of Postgres: join it with the bucket")
	r.output.AddFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("disks-lost", "drill")
	cmd.MarkFlagsMutuallyExclusive("join", "drill")
	cmd.MarkFlagsMutuallyExclusive("join", "until")
	return cmd
}

func (r restoreOptions) run(ctx context.Context, cmd *cobra.Command) error {
	if err := r.output.Check(); err != nil {
		return err
	}
	var until time.Time
	if r.until != "" {
		var err error
		if until, err = kafkaops.ParseMoment("--until", r.until); err != nil {
			return err
		}
	}

	bucketURL, url, err := r.places(ctx)
	if err != nil {
		return err
	}
	bucket, err := buckets.Open(ctx, bucketURL)
	if err != nil {
		return buckets.Explain(err)
	}

	if r.drilled {
		return r.drill(ctx, bucket, url, until, cmd)
	}

	// A restore empties what an earlier one has left, so two must not work in one database.
	began := time.Now()
	locked, unlock, err := postgres.LockRestore(ctx, url)
	if err != nil {
		return configfile.WrapMetadataError(err)
	}
	defer unlock()

	report := newRestoreReport(r.output.Sentences(cmd))
	if err := r.restore(locked, bucket, url, until, report); err != nil {
		if locked.Err() != nil {
			return mayBeRepeated(context.Cause(locked))
		}
		return err
	}

	took := time.Since(began).Round(time.Millisecond)
	report.Seconds = took.Seconds()
	report.say("restored in %s: start the brokers", took)
	return r.output.Print(cmd.OutOrStdout(), report) // people have had their sentences
}

// restore takes the bucket over, and fills the database at url. Brokers refuse that database until
// restore has succeeded.
func (r restoreOptions) restore(ctx context.Context, bucket tiering.Bucket, url string, until time.Time,
	report *RestoreReport) error {
	// All that can refuse the command comes first: a wrong URL must not stop a sound cluster.
	cluster, err := r.prepare(ctx, bucket, url, until)
	if isPostgresAway(err) {
		return mayBeRepeated(configfile.WrapMetadataError(err))
	}
	if err != nil {
		return buckets.Explain(err)
	}

	// The cluster may still run somewhere, with the database that it had. From here on it deletes
	// nothing in the bucket. The new database is not the owner's either until all is done: a broker
	// that began with half of it would take history for lost.
	owner := tiering.Owner{Cluster: cluster, Restore: uuid.New()}
	if err := tiering.TakeOver(ctx, bucket, owner); err != nil {
		return mayBeRepeated(buckets.Explain(err))
	}
	report.say("the bucket is taken over: brokers with another database may neither write nor delete there")

	// The listing of the bucket needs no database, so it runs while Postgres is filled.
	survey := backup.BeginSurvey(ctx, bucket)
	defer survey.Stop()

	err = r.fill(ctx, bucket, url, until, report)
	switch {
	case isPostgresAway(err):
		return mayBeRepeated(configfile.WrapMetadataError(err))
	case err != nil:
		return mayBeRepeated(buckets.Explain(err))
	case report.Cluster != cluster:
		return mayBeRepeated(fmt.Errorf("the newest backup was of cluster %s, and is of cluster %s now: stop the one "+
			"that this bucket is not meant for", cluster, report.Cluster))
	}

	store, err := postgres.Open(ctx, postgres.Config{URL: url, Logger: logging.NewStderr()})
	if err != nil {
		return mayBeRepeated(configfile.WrapMetadataError(err))
	}
	defer store.Close()

	differences, err := survey.Reconcile(ctx, store)
	if err == nil {
		err = r.finish(ctx, bucket, owner, store, differences, report)
	}
	if err != nil && !errors.Is(err, errOvertaken) {
		return mayBeRepeated(buckets.Explain(err))
	}
	return err
}

func isPostgresAway(err error) bool {
	_, away := errors.AsType[*postgres.UnavailableError](err)
	return away
}

// mayBeRepeated adds the remedy to the error of a restore that has ended in the middle.
func mayBeRepeated(err error) error { return fmt.Errorf("%w. Repeat the command", err) }

// errOvertaken ends a restore that would make a database which brokers refuse.
var errOvertaken = errors.New("another `varve restore` has taken the bucket over meanwhile, with another database: " +
	"give the brokers that one")

// prepare returns the cluster that is to be restored, or why the command has to be refused. It
// makes the tables of the database at url, and changes nothing in the bucket.
func (r restoreOptions) prepare(ctx context.Context, bucket tiering.Bucket, url string, until time.Time) (uuid.UUID, error) {
	if r.joined {
		return prepareJoin(ctx, bucket, url)
	}

	// fill meets the damaged backups again, and names them.
	c, err := backup.Choose(ctx, bucket, until, slog.New(slog.DiscardHandler))
	if err != nil {
		return uuid.Nil, err
	}
	return c.ClusterID, postgres.Refill{URL: url, Logger: logging.NewStderr()}.Prepare(ctx, c.Schema)
}

// fill gives the database at url the newest state of the metadata, and notes that in report. It
// chooses the backup anew, for the old cluster may have written one since prepare.
func (r restoreOptions) fill(ctx context.Context, bucket tiering.Bucket, url string, until time.Time,
	report *RestoreReport) error {
	if r.joined {
		return join(ctx, bucket, url, report)
	}

	log := logging.NewStderr()
	c, err := backup.Rebuild(ctx, bucket, postgres.Refill{URL: url, Logger: log, Unfinished: true}, until, log)
	if err != nil {
		return err
	}
	report.tellMetadata(c.ClusterID, c.TakenAt, "")
	return nil
}

// places returns the URLs of the bucket and of the database. Flags go before the configuration.
func (r restoreOptions) places(ctx context.Context) (bucket, url string, err error) {
	set, err := configfile.Load(ctx, r.config)
	if err != nil {
		return "", "", err
	}
	if r.bucket != "" {
		set["varve.bucket.url"] = r.bucket
	}
	if r.url != "" {
		set["varve.metadata.url"] = r.url
	}

	switch {
	case set["varve.bucket.url"] == "":
		return "", "", errors.New("varve.bucket.url is not set: give --bucket s3://bucket/prefix, or --config FILE")
	case set["varve.metadata.url"] == "":
		return "", "", errors.New("varve.metadata.url is not set: give --url postgres://user@host:port/database, or " +
			"--config FILE")
	}

	configfile.AddSecrets(ctx, set)
	url, err = config.WithPassword(set["varve.metadata.url"], set["varve.metadata.password.file"],
		set["varve.metadata.password.command"])
	return set["varve.bucket.url"], url, err
}

// finish tells what is missing, and opens the database to brokers.
func (r restoreOptions) finish(ctx context.Context, bucket tiering.Bucket, owner tiering.Owner, store *postgres.Store,
	d backup.Differences, report *RestoreReport) error {
	report.tellDifferences(d)
	if err := report.tellHoles(ctx, store, d); err != nil {
		return err
	}

	if r.disksLost {
		if err := giveUpDisks(ctx, store, report); err != nil {
			return err
		}
		if err := endCutTransactions(ctx, bucket, store, d.Adopted, report); err != nil {
			return err
		}
	}

	if err := store.ReplaceTransactions(ctx, txn.Retire); err != nil {
		return err
	}

	// Of two restores from one bucket, the one counts that has taken it over last.
	var other *tiering.OwnerError
	if err := buckets.CheckClaim(ctx, bucket, owner); errors.As(err, &other) {
		return errOvertaken
	} else if err != nil {
		return err
	}
	return store.EndRestore(ctx, owner.Restore)
}

// giveUpDisks has all partitions and groups go on from what the bucket has.
func giveUpDisks(ctx context.Context, store *postgres.Store, report *RestoreReport) error {
	if err := store.GiveUpDisks(ctx); err != nil {
		return err
	}
	if err := report.tellRemnants(ctx, store); err != nil {
		return err
	}

	// Groups may have read records that only the disks had. Their clients would ask for offsets
	// that do not exist any more.
	back, err := store.SetBackOffsets(ctx)
	if err != nil {
		return err
	}
	report.tellSetBack(back)
	return nil
}
