package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/internal/store/postgres"
	"varve/tiering"
)

// asClone returns the options with which a clone is restored: from the source of o.Bucket, in which
// nothing can be written, and without the disks, which are those of the source.
func (o Options) asClone() (Options, error) {
	source := bucket.Of(o.Bucket).Source()
	if source == nil {
		return o, fmt.Errorf("%s is not set: give the bucket to clone there or as --source, and an empty place for "+
			"the clone as varve.bucket.url", buckets.SourceSetting)
	}
	o.own, o.Bucket, o.DisksLost = o.Bucket, source, true
	return o, nil
}

// checkClonable returns why no clone can be made of a backup. clonedFrom is that of the backup.
func (o Options) checkClonable(ctx context.Context, clonedFrom uuid.UUID) error {
	if clonedFrom != uuid.Nil {
		return fmt.Errorf("the source is a clone itself, and lacks the segments of cluster %s: clone that one",
			clonedFrom)
	}

	// An attempt that was killed at its very end has claimed the place for a database that nobody can use.
	earlier, err := postgres.ReadRevival(ctx, o.MetadataURL)
	if earlier.GivenUp && o.DryRun {
		return nil
	}
	if err == nil && earlier.GivenUp && earlier.ClonedFrom != uuid.Nil {
		claimed, err := buckets.BelongsTo(ctx, o.own, earlier.ClusterID)
		if claimed {
			err = o.markUnfinished(ctx)
		}
		if claimed && err == nil {
			err = o.own.Delete(ctx, []string{tiering.OwnerKey})
		}
		if err != nil {
			return err
		}
	}

	if earlier.GivenUp {
		if err := o.removeUnfinished(ctx); err != nil {
			return err
		}
	}

	var found string
	err = o.own.List(ctx, "", "", func(object tiering.ObjectInfo) bool {
		if !strings.HasPrefix(object.Key, buckets.CheckPrefix) {
			found = object.Key // empty for the folder that consoles of stores make
		}
		return found == ""
	})
	if err == nil && found != "" {
		err = fmt.Errorf("varve.bucket.url has the object %q already: give the clone an empty bucket or prefix. To "+
			"restore a clone from its own backups, leave out --clone", found)
	}
	return err
}

// unfinishedKey is an object in the place of a clone that is being made. The place was empty before it.
const unfinishedKey = "varve-unfinished-clone"

func (o Options) markUnfinished(ctx context.Context) error {
	return o.own.Put(ctx, unfinishedKey, strings.NewReader(""), tiering.PutOptions{})
}

// removeUnfinished deletes the segments that an interrupted attempt has made of tail objects, unless a
// cluster has claimed the place.
func (o Options) removeUnfinished(ctx context.Context) error {
	var segments []string
	marked, claimed := false, false
	err := o.own.List(ctx, "", "", func(object tiering.ObjectInfo) bool {
		if _, _, ok := tiering.ParseKey(object.Key); ok {
			segments = append(segments, object.Key)
		}
		marked, claimed = marked || object.Key == unfinishedKey, claimed || object.Key == tiering.OwnerKey
		return true
	})
	if err != nil || !marked || claimed {
		return err
	}
	for keys := range slices.Chunk(segments, 1000) {
		if err := o.own.Delete(ctx, keys); err != nil {
			return err
		}
	}
	return o.own.Delete(ctx, []string{unfinishedKey})
}

// finishClone makes the database that of a new cluster, gives that its place, and opens it to brokers.
func (o Options) finishClone(ctx context.Context, owner tiering.Owner, store *postgres.Store, report *Report) error {
	if err := store.MakeClone(ctx, owner.Cluster); err != nil {
		return err
	}
	chosen := func(context.Context) (chosen, claimed bool, err error) { return true, false, nil }
	if err := tiering.Claim(ctx, o.own, owner, chosen); err != nil {
		return err
	}
	if err := o.own.Delete(ctx, []string{unfinishedKey}); err != nil {
		return err
	}
	report.ClonedFrom, report.Cluster = new(report.Cluster), owner.Cluster
	return store.EndRestore(ctx, owner.Restore)
}

// sayCloned says what a clone depends on.
func (report *Report) sayCloned() {
	report.say("cluster %s is a clone of %s, and has changed nothing in that one's bucket. Its brokers need empty log "+
		"directories, and %s. It loses the segments that its source deletes", report.Cluster, report.ClonedFrom,
		buckets.SourceSetting)
}
