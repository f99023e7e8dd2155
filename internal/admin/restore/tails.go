package restore

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/google/uuid"

	"varve/backup"
	"varve/internal/replication/commits"
	"varve/metadata"
	"varve/tiering"
)

// A tailStore is the metadata that tail objects add to: a database that is being restored, or that of a View.
type tailStore interface {
	tiering.SegmentLister
	Snapshot(context.Context) (*metadata.Image, error)
	SegmentsByID(context.Context, []uuid.UUID) ([]metadata.RemoteSegment, error)
	StartOfLastSegments(ctx context.Context, tp metadata.TopicPartition, n int) (int64, error)
	PartitionSegments(ctx context.Context, tp metadata.TopicPartition, from int64) (metadata.PartitionSegments, error)
	IsMissingSinceRestore(ctx context.Context, segment uuid.UUID) (bool, error)
	IsLossAccepted(ctx context.Context, tp metadata.TopicPartition, from, to int64) (bool, error)

	LowerLogStart(ctx context.Context, tp metadata.TopicPartition, offset int64) error
	AdoptEdit(context.Context, metadata.SegmentEdit) (bool, error)
	AdoptDoomed(context.Context, []metadata.RemoteSegment) error
	AdoptReplicated(ctx context.Context, cluster uuid.UUID, topic metadata.TopicID, name string,
		n, replicas int) (bool, error)
	AdoptDeletion(ctx context.Context, id metadata.TopicID, name string) error
	AdoptUndeletion(ctx context.Context, id metadata.TopicID, name string) error
	AdoptConfigs(ctx context.Context, id metadata.TopicID, configs map[string]string) error
	AdoptFirstEpochs(context.Context, []*metadata.Topic) error
}

// tails are the tail objects as a restore without disks uses them. With the disks it takes only offsets:
// brokers remember more, and a partition that has lost all replicas reads them when it is rebuilt.
type tails struct {
	index    *tiering.ReplayIndex
	recovery *commits.Recovery
	store    tailStore
	backup   tiering.ReplayVersion
	image    *metadata.Image // of the backup
	// undo says that an earlier backup was asked for. Then tails only add topics, partitions and records:
	// a later deletion or setting may be the mistake.
	undo bool
	// only has the partitions that are replayed; nil: all.
	only map[metadata.TopicPartition]bool
}

func (t *tails) replays(tp metadata.TopicPartition) bool { return t.only == nil || t.only[tp] }

// readTails reads the directories of the tail objects.
func (o Options) readTails(ctx context.Context, store tailStore, report *Report) (*tails, error) {
	im, err := store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	rank, err := backup.RankIncarnations(ctx, o.Bucket)
	if err != nil {
		return nil, err
	}
	t := &tails{store: store, backup: tiering.ReplayVersion{Metadata: im.Version}, image: im,
		undo: !o.Until.IsZero()}
	if t.recovery, err = o.newRecovery(ctx, report, rank); err != nil {
		return nil, err
	}
	say := sayTo(o.Progress)
	t.index, err = tiering.ReadReplayIndex(ctx, tiering.ReplayConfig{Bucket: o.Bucket, Cluster: im.ClusterID,
		Rank: rank, Recovery: t.recovery, Segments: store, Restores: store, Spill: o.scratchSpace(),
		Progress: func(step string, done, total int) { say("%s: %d of %d", step, done, total) }})
	if err != nil {
		return nil, err
	}

	if c := report.checkpoint; c != nil {
		writer, err := c.Writer(ctx, o.Bucket)
		t.backup.Rank, _ = rank(writer.Restore)
		t.recovery.Add(t.backup.Rank, nil)
		return t, err
	}
	if topics := t.index.Topics(); len(topics) > 0 { // the database is later than all backups
		t.backup.Rank = topics[0].Version.Rank
	}
	return t, nil
}

// targets returns the partitions that have a tail.
func (t *tails) targets(ctx context.Context, missing missingRows) (targets []*tiering.ReplayTarget, err error) {
	im, err := t.store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	t.recovery.Stored = func(ctx context.Context, tp metadata.TopicPartition) (*commits.Stored, error) {
		topic := im.Topics[tp.TopicID]
		if im.Partition(tp) == nil || !t.replays(tp) || topic.Configs["remote.storage.enable"] == "false" ||
			topic.Configs["remote.log.copy.disable"] == "true" {
			return nil, nil
		}
		live, err := t.lastSegments(ctx, tp)
		p := im.Partition(tp)
		return &commits.Stored{Live: live, LogStart: p.LogStartOffset, MinEnd: missing.end(tp),
			CompactedOffset: p.CompactedOffset}, err
	}

	for _, shipped := range t.index.Topics() {
		topic := im.Topics[shipped.ID]
		if topic == nil {
			continue
		}
		for _, p := range topic.Partitions {
			if !t.replays(p.TopicPartition) {
				continue
			}
			target, err := t.index.NewTarget(ctx, im, p, t.backup.Rank, t.lastSegments)
			if err != nil {
				return nil, err
			}
			if target == nil {
				continue
			}

			target.MinEnd = missing.end(p.TopicPartition)
			target.Missing = missing[p.TopicPartition]
			target.Headless = shipped.FirstEpochs != nil && topic.FirstEpochs == nil
			target.MayRaiseStart = !t.isOutdated(target)
			if target.LogStart, err = t.lowerLogStart(ctx, p, target.Live); err != nil {
				return nil, err
			}
			targets = append(targets, target)
		}
	}
	return targets, nil
}

// lastSegments returns enough live segments of tp to find the markers of its last seconds.
func (t *tails) lastSegments(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error) {
	const wanted = 8
	first, err := t.store.LiveSegments(ctx, tp, 0, 1)
	if err != nil || len(first) == 0 {
		return nil, err
	}
	var from int64
	if !first[0].IsOfCopy() { // the state of a copy may need all of it
		if from, err = t.store.StartOfLastSegments(ctx, tp, wanted); err != nil {
			return nil, err
		}
	}
	p, err := t.store.PartitionSegments(ctx, tp, from)
	return p.Live, err
}

// lowerLogStart returns where p begins. A cluster that was restored from an earlier backup gives out offsets
// again that this one has removed, and the log start must not hide its records.
func (t *tails) lowerLogStart(ctx context.Context, p *metadata.Partition,
	live []metadata.RemoteSegment) (int64, error) {
	last, reused := t.index.LastLeader(p.TopicPartition), int64(math.MaxInt64)
	for _, e := range last.Epochs {
		if e.Epoch > p.LeaderEpoch && last.Rank > t.backup.Rank {
			reused = min(reused, e.StartOffset)
		}
	}
	start := max(reused, last.LogStart)
	if n := len(live); start >= p.LogStartOffset || n > 0 && live[n-1].EndOffset > reused {
		return p.LogStartOffset, nil
	}
	return start, t.store.LowerLogStart(ctx, p.TopicPartition, start)
}

// isOutdated reports whether the tail of target is of an earlier history than the backup or the segments.
// Its log start says nothing of their records then.
func (t *tails) isOutdated(target *tiering.ReplayTarget) bool {
	last, n := t.index.LastLeader(target.TopicPartition), len(target.Live)
	return last.Rank < t.backup.Rank || n > 0 && target.Live[n-1].LeaderEpoch-last.Epoch >= metadata.EpochGap
}

// raiseLogStart removes the records again that were removed after the backup. The new segments have them
// if they were shipped, so that they can be restored, and this restore can be taken back.
func (t *tails) raiseLogStart(ctx context.Context, target *tiering.ReplayTarget, d *backup.Differences) error {
	start := target.RaisedStart
	if start > 0 {
		d.Trimmed = append(d.Trimmed, backup.Trimmed{Topic: target.Topic, Partition: target.Partition,
			From: target.LogStart, To: start})
	}
	if target.MayRaiseStart && !t.undo {
		start = t.index.LastLeader(target.TopicPartition).LogStart
	}
	if start <= target.LogStart {
		return nil
	}
	target.From, target.End = max(target.From, start), max(target.End, start)
	_, err := t.store.AdoptEdit(ctx, metadata.SegmentEdit{Partition: target.TopicPartition,
		Fence: metadata.Unfenced(), Cause: metadata.CauseRestore, LogStart: start})
	return err
}

// replay makes live segments of the tails, in the bucket of owner. dir is for a scratch file. check is
// tiering.ReplayOptions.Check.
func (t *tails) replay(ctx context.Context, bucket tiering.Bucket, owner tiering.Owner, dir string,
	d *backup.Differences, check func([]*tiering.ReplayTarget) error) ([]*tiering.ReplayTarget, error) {
	missing, err := t.readMissing(ctx, d.Missing)
	if err != nil {
		return nil, err
	}

	// The segments that fill holes are like any other for the transactions at the ends.
	options := tiering.ReplayInto(bucket, owner, dir, t.adopt)
	holes, err := t.fillHoles(ctx, d, missing, options)
	if err != nil {
		return nil, err
	}
	targets, err := t.targets(ctx, missing)
	if err != nil {
		return nil, err
	}

	if check != nil {
		options.Check = func(ends []*tiering.ReplayTarget) error { return check(slices.Concat(holes, ends)) }
	}
	err = t.index.Replay(ctx, targets, options)
	if err != nil {
		return nil, err
	}
	for _, target := range targets {
		if target.Err != nil {
			return nil, target.Err
		}
		if err := t.raiseLogStart(ctx, target, d); err != nil {
			return nil, err
		}
	}
	targets = append(holes, targets...)
	return targets, t.doomReplaced(ctx, targets, d)
}

func (t *tails) adopt(ctx context.Context, e metadata.SegmentEdit) error {
	adopted, err := t.store.AdoptEdit(ctx, e)
	if err == nil && !adopted {
		err = errors.New("it does not fit the segments that are taken over")
	}
	return err
}

// doomReplaced has brokers delete the unreadable uploads whose records the tails have brought back. An
// interrupted restore leaves such objects, and no erasure would end while they are there.
func (t *tails) doomReplaced(ctx context.Context, targets []*tiering.ReplayTarget, d *backup.Differences) error {
	written := map[metadata.TopicPartition][][]metadata.RemoteSegment{}
	for _, target := range targets {
		if len(target.Segments) > 0 {
			written[target.TopicPartition] = append(written[target.TopicPartition], target.Segments)
		}
	}
	var doomed []metadata.RemoteSegment
	isDoomed := map[uuid.UUID]bool{}
	d.LeftAlone = slices.DeleteFunc(d.LeftAlone, func(l backup.LeftAlone) bool {
		s := l.Segment
		isReplacedBy := func(run []metadata.RemoteSegment) bool {
			return run[0].BaseOffset <= s.BaseOffset && s.EndOffset <= run[len(run)-1].EndOffset &&
				s.LeaderEpoch <= run[0].LeaderEpoch
		}
		if l.Why == backup.Unreadable && slices.ContainsFunc(written[s.TopicPartition], isReplacedBy) {
			s.Reason = metadata.ReasonReplaced
			doomed, isDoomed[s.ID] = append(doomed, s), true
		}
		return isDoomed[s.ID]
	})
	d.Unknown = slices.DeleteFunc(d.Unknown, func(s metadata.RemoteSegment) bool { return isDoomed[s.ID] })
	return t.store.AdoptDoomed(ctx, doomed)
}
