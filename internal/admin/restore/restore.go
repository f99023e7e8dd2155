// Package restore brings a cluster's metadata back from its bucket, and tries that in a drill. It
// needs no broker, only the bucket and a database.
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/google/uuid"

	"varve/backup"
	"varve/internal/base/plan"
	"varve/internal/base/progress"
	"varve/internal/base/spill"
	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/config/configfile"
	"varve/internal/store/postgres"
	"varve/tiering"
)

// Options say what is restored, and where to.
type Options struct {
	Bucket      tiering.Bucket
	MetadataURL string
	// Until chooses the newest backup that is not later. Zero: the newest of all.
	Until time.Time
	// DisksLost says that no broker has its log directories any more.
	DisksLost bool
	// SkipUnreadable lets new records have the offsets of a last upload that is damaged or archived.
	SkipUnreadable bool
	// AllowLoss gives up the records behind objects that the bucket is proven to lack.
	AllowLoss bool
	// Join says that the database has a backup of Postgres, and is not empty.
	Join bool
	// KeepDatabase has Join keep the state of the database, even if the bucket has a later one.
	KeepDatabase bool
	// TakeOver takes the bucket without looking for signs of life of its cluster.
	TakeOver bool
	// Clone makes another cluster of the source of Bucket (buckets.OpenCluster), and only reads that.
	Clone bool
	// Wait and BackupWait bound that look (see liveness.Check).
	Wait, BackupWait time.Duration
	// ScratchDir needs room for the records of tail objects, and for the listing of the bucket. Empty: the
	// directory for temporary files.
	ScratchDir string

	// Approve gets the plan before the first change, and reports whether to go on. May be nil.
	Approve func(plan.Plan) (bool, error)
	// DryRun says that Approve will not go on. What an earlier attempt has left then stays.
	DryRun bool

	Progress io.Writer // gets a line for people at each step
	Log      *slog.Logger

	own       tiering.Bucket // of a clone, for which Bucket is the source
	takenOver time.Time      // zero for a clone
	isView    bool           // see ReadView
}

// Run takes the bucket over and fills the database. Brokers refuse that database until Run has
// succeeded. After an error it may be repeated.
func Run(ctx context.Context, o Options) (_ *Report, err error) {
	if o.Clone {
		if o, err = o.asClone(); err != nil {
			return nil, err
		}
	}

	// A restore empties what an earlier one has left, so two must not work in one database.
	began := time.Now()
	locked, unlock, err := postgres.LockRestore(progress.WithLogger(ctx, o.Log), o.MetadataURL)
	if err != nil {
		return nil, configfile.WrapMetadataError(err)
	}
	defer unlock()

	report := newReport(o.Progress)
	if err := o.restore(locked, report); err != nil {
		if locked.Err() != nil {
			return nil, mayBeRepeated(context.Cause(locked))
		}
		return nil, err
	}

	took := time.Since(began).Round(time.Millisecond)
	report.Seconds = took.Seconds()
	report.say("restored in %s: start the brokers", took)
	if o.Clone {
		report.sayCloned()
	} else {
		report.sayPending()
	}
	return report, nil
}

// scratchSpace is where long steps put what does not fit into memory.
func (o Options) scratchSpace() *spill.Space {
	return spill.InDir(cmp.Or(o.ScratchDir, os.TempDir()), o.Log)
}

// restore is Run under the database's lock.
func (o Options) restore(ctx context.Context, report *Report) error {
	// All that can refuse the command comes first: a wrong URL must not stop a sound cluster.
	cluster, err := o.prepare(ctx)
	if isPostgresAway(err) {
		return mayBeRepeated(configfile.WrapMetadataError(err))
	}
	if err != nil {
		return buckets.Explain(err)
	}

	// The cluster may run unnoticed somewhere, with the database that it had. From here on it deletes
	// nothing in the bucket. The new database is not the owner's either until all is done: a broker
	// that began with half of it would take history for lost.
	owner := tiering.Owner{Cluster: cluster, Restore: uuid.New()}
	if o.Clone {
		owner.Cluster = uuid.New()
	} else {
		if err := backup.TakeOver(ctx, o.Bucket, owner); err != nil {
			return mayBeRepeated(buckets.Explain(err))
		}
		o.takenOver = time.Now()
		report.say("the bucket is taken over: brokers with another database may neither write nor delete there")
	}

	// The listing of the bucket needs no database, so it runs while Postgres is filled.
	survey := backup.BeginSurveyIn(ctx, o.Bucket, o.scratchSpace())
	defer survey.Stop()

	err = (&run{Options: o, cluster: cluster, owner: owner, survey: survey, report: report}).kinds(ctx)
	switch {
	case err == nil || errors.Is(err, errOvertaken) || errors.Is(err, errLacksObjects):
		return err
	case isPostgresAway(err):
		return mayBeRepeated(configfile.WrapMetadataError(err))
	}
	return mayBeRepeated(buckets.Explain(err))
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
// makes the tables of the database, and changes nothing in the bucket.
func (o Options) prepare(ctx context.Context) (uuid.UUID, error) {
	if err := objstore.CheckUnmarked(ctx, o.Bucket); err != nil {
		return uuid.Nil, err
	}
	if o.Join {
		return o.prepareJoin(ctx)
	}

	// fill meets the damaged backups again, and names them.
	c, err := backup.Choose(ctx, o.Bucket, o.Until, slog.New(slog.DiscardHandler))
	err = explainHidden(ctx, o.Bucket, err)
	if errors.Is(err, backup.ErrNone) && bucket.Of(o.Bucket).Source() != nil {
		err = fmt.Errorf("%w. To make a clone of %s, give --clone", err, buckets.SourceSetting)
	}
	if err != nil {
		return uuid.Nil, err
	}
	refill := postgres.Refill{URL: o.MetadataURL, Logger: o.Log}
	if err := refill.Check(ctx, c.Schema); err != nil {
		return uuid.Nil, err
	}
	if o.Clone {
		err = o.checkClonable(ctx, c.ClonedFrom)
	} else if err = buckets.CheckSource(ctx, o.Bucket, c.ClonedFrom); err == nil {
		err = o.checkStopped(ctx, c.ClusterID, nil)
	}
	if err != nil {
		return uuid.Nil, err
	}
	if err := o.approve(ctx, c.ClusterID, c.TakenAt, time.Time{}); err != nil {
		return uuid.Nil, err
	}
	return c.ClusterID, refill.Prepare(ctx, c.Schema)
}

// fill gives the database the newest state of the metadata, and notes that in report. It
// chooses the backup again, for the old cluster may have written one since prepare.
func (o Options) fill(ctx context.Context, report *Report) error {
	if o.Join {
		return o.join(ctx, report)
	}

	c, err := backup.Rebuild(ctx, o.Bucket, postgres.Refill{URL: o.MetadataURL, Logger: o.Log, Unfinished: true},
		o.Until, o.Log)
	if err != nil {
		return err
	}
	report.checkpoint = c
	report.addMetadata(c.ClusterID, c.TakenAt, "")
	return nil
}

// destination returns the bucket of the restored cluster.
func (o Options) destination() tiering.Bucket {
	if o.Clone {
		return o.own
	}
	return o.Bucket
}

// giveUpDisks has all partitions and groups go on from what the bucket has.
func (r *run) giveUpDisks(ctx context.Context) error {
	if err := r.store.GiveUpDisks(ctx); err != nil {
		return err
	}

	// Groups may have read records that only the disks had. Their clients would ask for offsets
	// that do not exist any more.
	back, err := r.store.SetBackOffsets(ctx)
	if err != nil {
		return err
	}

	im, err := r.store.Snapshot(ctx)
	if err != nil {
		return err
	}
	remnants, err := r.store.Remnants(ctx)
	if err != nil {
		return err
	}
	r.complete, err = r.findComplete(ctx, im, remnants, back)
	if err != nil {
		return err
	}
	if err := r.report.addRemnants(im, remnants, r.complete); err != nil {
		return err
	}
	r.sayComplete()
	r.report.addSetBack(back)
	return nil
}
