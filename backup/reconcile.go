package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// A Manifest is a database that was made from a checkpoint, and that no broker uses yet.
// internal/store/postgres has one, and says what each method does.
type Manifest interface {
	Adopt(ctx context.Context, seg metadata.RemoteSegment) (bool, error)
	AdoptCopy(ctx context.Context, all []uuid.UUID, segs []metadata.RemoteSegment) (bool, error)
	AdoptPartitions(ctx context.Context, cluster uuid.UUID, topic metadata.TopicID, name string, n int) (bool, error)
	Listing
	Losses
}

// A Listing tells which segments a Manifest has.
type Listing interface {
	EachSegment(ctx context.Context, f func(id, objects uuid.UUID, state metadata.SegmentState)) error
	tiering.SegmentLister
}

// Losses are segments whose objects are not in the bucket any more.
type Losses interface {
	SegmentsByID(ctx context.Context, ids []uuid.UUID) ([]metadata.RemoteSegment, error)
	Forget(ctx context.Context, ids []uuid.UUID) error
	ForgetShared(ctx context.Context, ids []uuid.UUID) (forgotten []uuid.UUID, err error)
	Removals
}

// Differences are what the bucket has and its checkpoint does not know, or the other way round.
type Differences struct {
	Adopted []metadata.RemoteSegment // uploaded after the checkpoint, and live now
	Topics  []string                 // have partitions that were created after the checkpoint
	Unknown []metadata.RemoteSegment // whole in the bucket, not live, and left as they are
	Missing []uuid.UUID              // live by the checkpoint, and not in the bucket any more

	// Replaced were uploaded after the checkpoint, and replaced or removed since. They are doomed now.
	Replaced []metadata.RemoteSegment
	// LeftAlone are the uploads whose records may be wanted, by topic, partition and offset.
	LeftAlone []LeftAlone
	// Trimmed are the logs that begin later than the checkpoint says.
	Trimmed []Trimmed
	// LogStarts are those that the latest adopted uploads state. A restore may leave a log start lower.
	LogStarts map[metadata.TopicPartition]int64
	// Names are those under which each topic has uploaded segments after the checkpoint, the
	// latest first.
	Names map[metadata.TopicID][]string
	// FormerNames has the latest Bundle.FormerName of each topic that has uploaded while deleted.
	FormerNames map[metadata.TopicID]string
	// Erasing are the topics in which an erasure has rewritten segments after the checkpoint.
	Erasing map[metadata.TopicID]bool
}

// An indexObserver is a Manifest that is told of the live segments whose records are in the bucket without an index.
type indexObserver interface {
	NoteLostIndex(segment uuid.UUID)
}

// forgetBatch is how many segments one transaction forgets.
const forgetBatch = 1000

// Reconcile makes live in m what was uploaded after its checkpoint was taken, and forgets what was
// deleted since. It waits for the end of the listing, and may be called once.
func (s *Survey) Reconcile(ctx context.Context, m Manifest) (d Differences, err error) {
	differing, err := s.compare(ctx, m)
	states, shares, found := differing.states, differing.shares, differing.found
	if err == nil {
		err = findUnlisted(ctx, s.bucket, m, states, shares, found)
	}
	if err != nil {
		return d, err
	}

	// A live segment is lost if the bucket lacks its log. Without its bundle it can still be read.
	// A segment that shares the objects of another waits for ForgetShared, below.
	observer := asIndexObserver(m)
	lost := map[uuid.UUID]bool{} // whose objects are missing, also those that forks share
	for id, state := range states {
		objects, shared := shares[id]
		if !shared {
			objects = id
		}
		if state == metadata.SegmentLive && found[objects].log && !found[objects].idx && observer != nil {
			observer.NoteLostIndex(id)
		}
		if state != metadata.SegmentLive || found[objects].log {
			continue
		}
		lost[objects] = true
		if !shared {
			d.Missing = append(d.Missing, id)
		}
	}

	a := adoption{bucket: s.bucket, manifest: m, states: states, partitions: map[metadata.TopicID]int{},
		causes: map[uuid.UUID]Obstacle{}, givenUp: map[uuid.UUID]bool{},
		missingEnds: map[metadata.TopicPartition]int64{}}
	a.editor = asEditable(m)
	described, err := a.describe(ctx, unknown(found, states), &d)
	if err == nil {
		err = a.readReplaced(ctx, described)
	}
	if err == nil && a.editor != nil {
		a.erased, err = readTombstones(ctx, a.bucket)
	}
	if err != nil {
		return d, err
	}

	uploads := without(described, func(b *tiering.Bundle) bool { return a.causes[b.Segment.ID] == Abandoned })
	a.setNames(uploads, &d)
	d.Erasing = erasingTopics(uploads)
	a.skipImports(uploads)
	if err := a.lowerLogStarts(ctx, uploads); err != nil {
		return d, err
	}
	compacted, single, err := findCompacted(ctx, m, uploads, func(id uuid.UUID) bool { return lost[id] })
	if err != nil {
		return d, err
	}

	// The manifest forgets the lost segments. Otherwise consumers would wait for records that the
	// bucket does not have.
	for ids := range slices.Chunk(d.Missing, forgetBatch) {
		if err := m.Forget(ctx, ids); err != nil {
			return d, err
		}
	}

	compacted, handedOver, err := a.endCopies(ctx, compacted, &d)
	if err == nil {
		err = a.dropBarred(ctx, uploads, &d)
	}
	if err != nil {
		return d, err
	}
	single = append(single, handedOver...)
	lostResults, err := a.readMissing(ctx, &d)
	if err != nil {
		return d, err
	}

	for _, found := range compacted {
		if err := a.adoptCompacted(ctx, found, &d); err != nil {
			return d, err
		}
	}

	// Offsets and epochs decide only for what states no lineage.
	unstated := without(single, a.hasLineage)
	stated := without(single, func(b *tiering.Bundle) bool { return !a.hasLineage(b) })
	if err := a.adoptByLineage(ctx, stated, &d); err != nil {
		return d, err
	}
	for _, b := range unstated {
		if err := a.adopt(ctx, candidate{segments: []*tiering.Bundle{b}}, &d); err != nil {
			return d, err
		}
	}

	// Forks come last. A broker may have uploaded the bytes of a lost object again after the
	// checkpoint. That segment is live by now, and the fork can share it instead.
	for ids := range slices.Chunk(slices.Collect(maps.Keys(lost)), forgetBatch) {
		forgotten, err := m.ForgetShared(ctx, ids)
		if err != nil {
			return d, err
		}
		d.Missing = append(d.Missing, forgotten...)
	}
	if len(lost) > 0 {
		err = a.adoptRefused(ctx, unstated, &d)
	}
	if err == nil {
		err = a.adoptRemoved(ctx, uploads, &d)
	}
	if err == nil {
		err = a.dropErased(ctx, &d)
	}
	if err == nil {
		err = a.takeInputs(ctx, lostResults)
	}
	if err == nil {
		err = a.raiseLogStarts(ctx, uploads, &d)
	}
	if err == nil {
		err = a.settleRest(ctx, described, halvesOf(found, states), &d)
	}
	return d, err
}

// skipImports makes no topic of imported segments alone: nothing says that they are all. A finished import has a backup
// written at once.
func (a *adoption) skipImports(uploads []*tiering.Bundle) {
	inUse := map[metadata.TopicID]bool{}
	for _, b := range uploads {
		id := b.Segment.TopicPartition.TopicID
		inUse[id] = inUse[id] || b.Lineage == nil || b.Lineage.Cause != metadata.CauseImport
	}
	maps.DeleteFunc(a.partitions, func(id metadata.TopicID, _ int) bool { return !inUse[id] })
}

// setNames sets d.Names and d.FormerNames. The leader epochs of different partitions cannot be compared,
// so the clocks of the uploaders decide.
func (a *adoption) setNames(uploads []*tiering.Bundle, d *Differences) {
	stated := without(uploads, func(b *tiering.Bundle) bool { return !a.hasLineage(b) })
	slices.SortStableFunc(stated, func(x, y *tiering.Bundle) int {
		return cmp.Or(cmp.Compare(a.succession.rank(y.Lineage.Incarnation), a.succession.rank(x.Lineage.Incarnation)),
			cmp.Compare(y.Lineage.Sequence, x.Lineage.Sequence))
	})

	d.Names, d.FormerNames = map[metadata.TopicID][]string{}, map[metadata.TopicID]string{}
	for _, b := range append(stated, without(uploads, a.hasLineage)...) {
		id := b.Segment.TopicPartition.TopicID
		if !slices.Contains(d.Names[id], b.Topic) {
			d.Names[id] = append(d.Names[id], b.Topic)
		}
		if b.FormerName != "" {
			d.FormerNames[id] = cmp.Or(d.FormerNames[id], b.FormerName)
		}
	}
}

// nameOf returns the latest name that clients have seen of a topic with uploads, or else its hidden
// one. A deletion may have been undone after the last upload, and a deleted topic would expire.
func (d *Differences) nameOf(topic metadata.TopicID) string {
	names := d.Names[topic]
	return names[max(0, slices.IndexFunc(names, func(name string) bool { return !metadata.IsHidden(name) }))]
}

// An adoption makes segments live of which the manifest knows nothing.
type adoption struct {
	bucket     tiering.Bucket
	manifest   Manifest
	editor     editable // the manifest; nil: it is none
	succession succession
	erased     tombstones
	states     map[uuid.UUID]metadata.SegmentState // by the checkpoint: of mismatches, and of what uploads replace
	causes     map[uuid.UUID]Obstacle              // of the uploads that are of another history
	givenUp    map[uuid.UUID]bool                  // the uploads in plan.givenUp, and those of a copy that has ended
	// missingEnds is where the last segment ends that the checkpoint has, and the bucket lacks.
	missingEnds map[metadata.TopicPartition]int64
	// partitions is how many partitions a topic has at least. Topics that were looked at have none.
	partitions map[metadata.TopicID]int
}

// A candidate is what may become live together: one segment, or the copy of a compacted log.
type candidate struct {
	segments []*tiering.Bundle     // of one partition, which the manifest does not know
	all      []uuid.UUID           // the segments of the copy; nil: it is none
	edit     *metadata.SegmentEdit // that adds the segment; nil: the manifest finds out what it replaces
	// fragment is true if it is only the end of a copy, as the end of a fork is. No topic is made
	// for it.
	fragment bool
}

// describe returns what the bucket says of segments, the latest first. It adds those to d.Unknown
// that an abandoned incarnation has written, and those that cannot be described. Such a one is not
// worth a failure: it was never live, or is damaged.
func (a *adoption) describe(ctx context.Context, segments []metadata.RemoteSegment,
	d *Differences) (described []*tiering.Bundle, err error) {
	bundles, err := describeAll(ctx, a.bucket, segments)
	statesLineage := func(b *tiering.Bundle) bool { return b != nil && b.Lineage != nil }
	if err == nil && slices.ContainsFunc(bundles, statesLineage) {
		a.succession, err = readSuccession(ctx, a.bucket)
	}
	if err != nil {
		return nil, err
	}

	for i, seg := range segments {
		b := bundles[i]
		if b == nil || b.Segment.ObjectBytes() != seg.ObjectBytes() {
			d.Unknown = append(d.Unknown, seg)
		} else {
			if b.Copy != nil && !isOrdinary(b) {
				b.Segment.Reason = metadata.CopyOfCompacted
			}
			described = append(described, b)
			if b.Lineage != nil &&
				a.succession.isAbandoned(tiering.Owner{Cluster: b.ClusterID, Restore: b.Lineage.Incarnation}) {
				a.causes[seg.ID] = Abandoned
				d.Unknown = append(d.Unknown, b.Segment)
				continue
			}
		}

		// The database has no partitions that were created after the checkpoint. The highest one
		// with a segment says how many the topic has at least.
		tp := seg.TopicPartition
		a.partitions[tp.TopicID] = max(a.partitions[tp.TopicID], int(tp.Partition)+1)
	}
	return a.latestFirst(described), nil
}

// adopt makes the segments of c live if the manifest accepts them, and adds them to d.Adopted. It
// adds a segment without a lineage that the manifest refuses to d.Unknown. For the others, its caller
// does that.
func (a *adoption) adopt(ctx context.Context, c candidate, d *Differences) error {
	rows := make([]metadata.RemoteSegment, len(c.segments))
	for i, b := range c.segments {
		rows[i] = b.Segment
	}
	try := func() (bool, error) {
		if c.edit != nil {
			return a.editor.AdoptEdit(ctx, *c.edit)
		}
		if c.all != nil {
			return a.manifest.AdoptCopy(ctx, c.all, rows)
		}
		return a.manifest.Adopt(ctx, rows[0])
	}
	adopted, err := try()

	// The manifest refuses a segment whose partition does not exist. That partition may be newer
	// than the checkpoint. So adopt creates the topic's missing partitions and tries again, at most
	// once for each topic.
	first := c.segments[0]
	topic := rows[0].TopicPartition.TopicID
	if n := a.partitions[topic]; err == nil && !adopted && n > 0 && !c.fragment {
		delete(a.partitions, topic)
		var made bool
		name := d.nameOf(topic)
		made, err = a.manifest.AdoptPartitions(ctx, first.ClusterID, topic, name, n)
		if err == nil && made {
			d.Topics = append(d.Topics, name)
			adopted, err = try()
		}
	}

	switch {
	case err != nil:
		return err
	case adopted:
		d.Adopted = append(d.Adopted, rows...)
	case c.all == nil && c.edit == nil:
		d.Unknown = append(d.Unknown, rows...)
	}
	return nil
}
