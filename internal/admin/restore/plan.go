package restore

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"

	"varve/backup"
	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
)

// ErrNotApproved ends a restore whose plan Options.Approve has not let run. Nothing was changed.
var ErrNotApproved = errors.New("nothing was changed")

// approve returns nil if the restore of a cluster's metadata as of a time may begin. replaced is the time of the state
// that the database gives up for it, or zero.
func (o Options) approve(ctx context.Context, cluster uuid.UUID, of, replaced time.Time) error {
	if o.Approve == nil {
		return nil
	}

	p := o.plan(cluster, of, replaced)
	if o.DryRun && o.DisksLost && !o.Clone {
		losses, err := o.planLosses(ctx)
		if errors.Is(err, backup.ErrNone) { // only Join goes on without one
			p.Change("finds out only in a real run which records the bucket lacks, because that has no backup")
		} else if err != nil {
			return err
		}
		p.Add(losses)
	}

	approved, err := o.Approve(p)
	if err == nil && !approved {
		return ErrNotApproved
	}
	return err
}

// plan returns the consequences of the options.
func (o Options) plan(cluster uuid.UUID, of, replaced time.Time) (p plan.Plan) {
	if o.Clone {
		p.Change("makes a clone of cluster %s as of %s, and only reads the source", cluster, textfmt.UTC(of))
		return p
	}
	p.Change("restores the metadata of cluster %s as of %s, and adds the later uploads", cluster, textfmt.UTC(of))
	p.Change("takes the bucket over: brokers with another database may neither write nor delete there")

	if o.TakeOver {
		p.Remove("the access to the bucket of a cluster that may still run: its new records are not uploaded")
	}
	if !replaced.IsZero() {
		p.Remove("the state of %s that the database has: the bucket's is later", textfmt.UTC(replaced))
	}
	if o.KeepDatabase {
		p.Remove("the changes of topics, group offsets, users, ACLs and settings that only the bucket's backups have")
	}
	if !o.Until.IsZero() {
		p.Remove("the changes of group offsets, users, ACLs and settings after %s", textfmt.UTC(of))
	}
	if o.DisksLost {
		p.Remove("all records that only the brokers' disks have: new records reuse their offsets")
	}
	if o.DisksLost && o.SkipUnreadable {
		p.Remove("the last upload of each partition, if it is damaged or archived")
	}
	return p
}
