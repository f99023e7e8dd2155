package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"varve/backup"
	"varve/internal/admin/restore/memstore"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/overlay"
	"varve/internal/config/feature"
	"varve/internal/registry/changelog/logstore"
	"varve/internal/replication/commits"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

const (
	// fewSegments is up to how many a View lists all, where no tail objects tell of new topics.
	fewSegments = 100_000
	// clockSkew is how much earlier than the backup the objects of a later topic may seem.
	clockSkew = 10 * time.Minute
)

// ViewOptions say what a View has.
type ViewOptions struct {
	Bucket tiering.Bucket // is only read
	// Topics chooses the topics whose records are wanted, by name. nil: none.
	Topics     func(name string) bool
	Partitions []int32 // of those; empty: all
	// Committed has transactions decided, which takes the tails of all partitions that they have written to.
	Committed bool
	// ScratchDir needs room for twice the records that only tail objects have. Empty: that for temporary files.
	ScratchDir string
	Log        *slog.Logger
}

// A View is what a restore without disks would make of some partitions, but it needs no database, and leaves the
// bucket as it is. Unlike a restore, it follows all removals. Nobody may change it, and its owner closes it.
type View struct {
	Image  *metadata.Image
	Store  *memstore.Store
	Bucket *overlay.Bucket // also has the segments that were made of tails
	// Ends has the wanted partitions. Each is known to have had the offsets below its value, whatever segments say.
	Ends map[metadata.TopicPartition]int64
	// PublishedSchema is the last entry of the schema registry that the backup has as published, or zero.
	PublishedSchema logstore.Position
	// Recovery says which committed transactions the bucket has only a part of.
	Recovery *commits.Recovery

	// Defaults is that of the backup.Checkpoint. Those of releases up to 0.5.0 have none.
	Defaults map[string]string

	BackupAt  time.Time
	ShippedAt time.Time // of the newest tail object; zero: there is none
	// DamagedBackup is why the newest backup was not used; nil: it was.
	DamagedBackup error
	// LostTails are keys of tail objects that are damaged, archived or missing. A missing one may be on its way.
	LostTails []string
	// Missing are the live segments whose records were not found.
	Missing []metadata.RemoteSegment
	// Halves are the later uploads whose index the bucket lacks. They may be under way.
	Halves []metadata.RemoteSegment

	lost []*tiering.ReplayTarget // see lostTargets
}

// Close frees the scratch files.
func (v *View) Close() {
	v.Store.Close()
	v.Bucket.Close()
}

// ReadView reads the newest backup, and what the bucket has got since. Beside a running cluster the result may name
// objects that are gone: a later View has what has replaced them.
func ReadView(ctx context.Context, o ViewOptions) (v *View, err error) {
	if err := objstore.CheckUnmarked(ctx, o.Bucket); err != nil {
		return nil, err
	}
	o.ScratchDir = cmp.Or(o.ScratchDir, os.TempDir())

	var damage error
	noteDamage := func(err error) { damage = cmp.Or(damage, err) }
	err = backup.UseNewest(ctx, o.Bucket, noteDamage, func(c *backup.Checkpoint) (err error) {
		v, err = o.read(ctx, c)
		return err
	})
	if err != nil {
		return nil, explainHidden(ctx, o.Bucket, err)
	}
	v.DamagedBackup = damage
	return v, nil
}

func (o ViewOptions) read(ctx context.Context, c *backup.Checkpoint) (*View, error) {
	if err := postgres.CheckCopy(c.Schema); err != nil {
		return nil, err
	}
	if err := buckets.CheckSource(ctx, o.Bucket, c.ClonedFrom); err != nil {
		return nil, err
	}

	restore := Options{Bucket: o.Bucket, ScratchDir: o.ScratchDir, Progress: io.Discard, Log: o.Log, isView: true}
	store, err := memstore.Load(ctx, o.Bucket, c, restore.scratchSpace())
	if err != nil {
		return nil, err
	}
	b := viewBuilder{ViewOptions: o, restore: restore, checkpoint: c,
		view: &View{Store: store, Bucket: overlay.New(o.Bucket, o.ScratchDir), BackupAt: c.TakenAt,
			Defaults: c.Defaults}}
	steps := []func(context.Context) error{b.readTails, b.reconcile, b.replay, b.followRemovals, b.finish}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			b.view.Close()
			return nil, err
		}
	}
	return b.view, nil
}

// A viewBuilder has what the steps of ReadView share.
type viewBuilder struct {
	ViewOptions
	restore    Options
	checkpoint *backup.Checkpoint
	view       *View

	shipped     *tails                  // set by readTails
	before      *metadata.Image         // set by readTails: with the topics of the tails, but not of later uploads
	differences backup.Differences      // set by reconcile
	targets     []*tiering.ReplayTarget // set by replay
}

// readTails comes before segments are listed: a tail object goes only when segments have its records.
func (b *viewBuilder) readTails(ctx context.Context) (err error) {
	report := newReport(io.Discard)
	report.checkpoint = b.checkpoint
	report.MetadataOf = b.checkpoint.TakenAt
	if b.shipped, err = b.restore.readTails(ctx, b.view.Store, report); err != nil {
		return err
	}
	if err := b.shipped.adoptTopics(ctx, report); err != nil {
		return err
	}

	b.before, err = b.view.Store.Snapshot(ctx)
	if err == nil && b.before.FeatureLevel() > feature.Newest {
		return fmt.Errorf("the cluster is at feature level %d, and this program knows %d: use a later version of Varve",
			b.before.FeatureLevel(), feature.Newest)
	}
	return err
}

// wanted returns the partitions of im that the options choose.
func (b *viewBuilder) wanted(im *metadata.Image) map[metadata.TopicPartition]bool {
	wanted := map[metadata.TopicPartition]bool{}
	for _, t := range im.Topics {
		if !t.IsVisible() || b.Topics == nil || !b.Topics(t.Name) {
			continue
		}
		for _, p := range t.Partitions {
			if len(b.Partitions) == 0 || slices.Contains(b.Partitions, p.Partition) {
				wanted[p.TopicPartition] = true
			}
		}
	}
	return wanted
}

// reconcile loads the segments of the partitions that matter, and adopts their later uploads.
func (b *viewBuilder) reconcile(ctx context.Context) error {
	store := b.view.Store
	b.shipped.only = b.wanted(b.before)
	if b.Committed {
		b.shipped.recovery.AddRelated(b.shipped.only)
	}

	// Tail objects tell of new topics and partitions. Without them, only a listing of all segments does.
	listsAll := b.before.FeatureLevel() < feature.Enforced ||
		b.shipped.index.Newest().IsZero() && store.StoredSegments() <= fewSegments
	if len(b.shipped.only) == 0 && !listsAll {
		return nil
	}
	loaded, err := store.LoadSegments(ctx, slices.Collect(maps.Keys(b.shipped.only)))
	if err != nil {
		return err
	}

	var scope backup.SurveyScope
	isLoaded := map[metadata.TopicPartition]bool{}
	for _, tp := range loaded {
		isLoaded[tp] = true
		scope.Prefixes = append(scope.Prefixes, tiering.PartitionPrefix(tp))
	}
	if listsAll {
		scope.Prefixes = tiering.Spread()
		scope.Wanted = func(tp metadata.TopicPartition, uploaded time.Time) bool {
			return isLoaded[tp] || b.view.BackupAt.Sub(uploaded) < clockSkew && store.IsNew(tp)
		}
	}

	survey := backup.BeginSurveyOf(ctx, b.Bucket, b.restore.scratchSpace(), scope)
	defer survey.Stop()
	b.differences, err = survey.Reconcile(ctx, store)
	return err
}

// replay makes segments of the tails, in the scratch file.
func (b *viewBuilder) replay(ctx context.Context) (err error) {
	// Segments are written only into a bucket that names their owner.
	owner := tiering.Owner{Cluster: b.before.ClusterID}
	if len(b.shipped.only) > 0 {
		if err := objstore.SetMark(ctx, b.view.Bucket, owner, objstore.Unmarked); err != nil {
			return fmt.Errorf("%w: set TMPDIR to a directory with free space", err)
		}
	}
	b.targets, err = b.shipped.replay(ctx, b.view.Bucket, owner, b.ScratchDir, &b.differences, nil)
	if err != nil {
		return err
	}
	b.view.Missing, err = b.view.Store.KeepMissing()
	return err
}

// followRemovals applies those of which only later uploads tell. A restore does not, since it may have to undo them.
func (b *viewBuilder) followRemovals(ctx context.Context) error {
	store, d := b.view.Store, &b.differences
	uploadEpochs := map[metadata.TopicPartition]int32{} // of the latest ones
	for i := range d.Adopted {
		tp := d.Adopted[i].TopicPartition
		uploadEpochs[tp] = max(uploadEpochs[tp], d.Adopted[i].LeaderEpoch)
	}
	for tp, start := range d.LogStarts {
		// A restore may have undone the removal since.
		if last := b.shipped.index.LastLeader(tp); last != nil && last.Epoch > uploadEpochs[tp] {
			start = min(start, last.LogStart)
		}
		if _, err := store.AdoptEdit(ctx, metadata.SegmentEdit{Partition: tp, LogStart: start}); err != nil {
			return err
		}
	}

	for i := range d.Adopted {
		s := &d.Adopted[i]
		id, p := s.TopicPartition.TopicID, b.before.Partition(s.TopicPartition)
		// An upload of the backup's epoch may have begun before the topic was restored.
		isLater := (p == nil || s.LeaderEpoch > p.LeaderEpoch) && !b.shipped.isLaterThan(s)
		if names := d.Names[id]; isLater && len(names) > 0 && metadata.IsHidden(names[0]) {
			if err := store.AdoptDeletion(ctx, id, ""); err != nil {
				return err
			}
		}
	}
	return nil
}

// finish fills in the rest of the View.
func (b *viewBuilder) finish(ctx context.Context) (err error) {
	v := b.view
	if v.Image, err = v.Store.Snapshot(ctx); err != nil {
		return err
	}
	v.Recovery = b.shipped.recovery
	v.lost = lostTargets(b.targets)
	v.ShippedAt = b.shipped.index.Newest()
	v.LostTails = slices.Concat(b.shipped.index.Damaged(), b.shipped.index.MissingSince(v.BackupAt))
	slices.Sort(v.LostTails)
	v.LostTails = slices.Compact(v.LostTails)

	if v.PublishedSchema, err = v.Store.PublishedSchema(ctx); err != nil {
		return err
	}
	finals, err := v.Store.FinalOffsetsOfBackup(ctx)
	if err != nil {
		return err
	}

	v.Ends = map[metadata.TopicPartition]int64{}
	for tp := range b.wanted(v.Image) {
		p := v.Image.Partition(tp)
		v.Ends[tp] = max(p.LogStartOffset, p.CompactedOffset, finals[tp])
	}
	raiseEnd := func(tp metadata.TopicPartition, end int64) {
		if known, ok := v.Ends[tp]; ok {
			v.Ends[tp] = max(known, end)
		}
	}
	for _, t := range b.targets {
		raiseEnd(t.TopicPartition, t.Shipped)
	}
	for tp, end := range b.shipped.index.SummarizedEnds(b.shipped.backup.Rank) {
		raiseEnd(tp, end)
	}
	for _, l := range b.differences.LeftAlone {
		if l.Why != backup.Unreadable {
			continue
		}
		switch underWay, err := b.mayBeUnderWay(ctx, &l.Segment); {
		case err != nil:
			return err
		case underWay:
			v.Halves = append(v.Halves, l.Segment)
		default:
			raiseEnd(l.Segment.TopicPartition, l.Segment.EndOffset)
		}
	}
	return nil
}

// mayBeUnderWay reports whether an unreadable upload lacks only its index, which is stored last.
func (b *viewBuilder) mayBeUnderWay(ctx context.Context, s *metadata.RemoteSegment) (bool, error) {
	if s.LogBytes > 0 { // both objects were listed
		return false, nil
	}
	_, err := b.Bucket.Stat(ctx, tiering.LogKey(s))
	if errors.Is(err, tiering.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}
