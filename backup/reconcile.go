package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// A Manifest is a database that was made from a checkpoint, and that no broker uses yet.
// metadata/postgres has one, and says what each method does.
type Manifest interface {
	EachSegment(ctx context.Context, f func(id, objects uuid.UUID, state metadata.SegmentState)) error
	Adopt(ctx context.Context, seg metadata.RemoteSegment) (bool, error)
	AdoptCopy(ctx context.Context, all []uuid.UUID, segs []metadata.RemoteSegment) (bool, error)
	AdoptPartitions(ctx context.Context, cluster uuid.UUID, topic metadata.TopicID, name string, n int) (bool, error)
	Losses
}

// Losses are segments whose objects are not in the bucket any more.
type Losses interface {
	Forget(ctx context.Context, ids []uuid.UUID) error
	ForgetShared(ctx context.Context, ids []uuid.UUID) (forgotten []uuid.UUID, err error)
}

// Differences are what the bucket has and its checkpoint does not know, or the other way round.
type Differences struct {
	Adopted []metadata.RemoteSegment // uploaded after the checkpoint, and live now
	Topics  []string                 // have partitions that were created after the checkpoint
	Unknown []metadata.RemoteSegment // left alone: see Manifest.Adopt
	Missing []uuid.UUID              // live by the checkpoint, and not in the bucket any more
}

// listers is how many prefixes are listed at a time.
const listers = 32

// forgetBatch is how many segments one transaction forgets.
const forgetBatch = 10_000

// Reconcile makes live in m what was uploaded after its checkpoint was taken, and forgets what was
// deleted since.
func Reconcile(ctx context.Context, bucket tiering.Bucket, m Manifest) (d Differences, err error) {
	states := map[uuid.UUID]metadata.SegmentState{}
	shares := map[uuid.UUID]uuid.UUID{} // of forks: whose objects a segment has
	err = m.EachSegment(ctx, func(id, objects uuid.UUID, state metadata.SegmentState) {
		states[id] = state
		if objects != id {
			shares[id] = objects
		}
	})
	if err != nil {
		return d, err
	}

	found, err := listSegments(ctx, bucket)
	if err != nil {
		return d, err
	}

	// A live segment is lost if the bucket lacks its log. Without its bundle it can still be read.
	// A segment that shares the objects of another waits for ForgetShared, below.
	lost := map[uuid.UUID]bool{} // whose objects are missing, also those that forks share
	for id, state := range states {
		objects, shared := shares[id]
		if !shared {
			objects = id
		}
		if state != metadata.SegmentLive || found[objects].log {
			continue
		}
		lost[objects] = true
		if !shared {
			d.Missing = append(d.Missing, id)
		}
	}

	// The manifest forgets the lost segments. Otherwise consumers would wait for records that the
	// bucket does not have.
	for ids := range slices.Chunk(d.Missing, forgetBatch) {
		if err := m.Forget(ctx, ids); err != nil {
			return d, err
		}
	}

	// The database has no partitions that were created after the checkpoint. The
	// highest one with a segment says how many the topic has at least.
	segments := unknown(found, states)
	a := adoption{bucket: bucket, manifest: m, partitions: map[metadata.TopicID]int{}}
	for _, seg := range segments {
		tp := seg.TopicPartition
		a.partitions[tp.TopicID] = max(a.partitions[tp.TopicID], int(tp.Partition)+1)
	}

	single, copies, err := a.describe(ctx, segments, &d)
	if err != nil {
		return d, err
	}

	// Copies come first: single segments were added behind them.
	for _, c := range newestCopies(copies, found) {
		if err := a.adopt(ctx, c, &d); err != nil {
			return d, err
		}
	}
	for _, b := range single {
		if err := a.adopt(ctx, candidate{segments: []*tiering.Bundle{b}}, &d); err != nil {
			return d, err
		}
	}

	d.Unknown = append(d.Unknown, leftOver(copies, d.Adopted)...)

	// Forks come last. A broker may have uploaded the bytes of a lost object again after the
	// checkpoint. That segment is live by now, and the fork can share it instead.
	for ids := range slices.Chunk(slices.Collect(maps.Keys(lost)), forgetBatch) {
		forgotten, err := m.ForgetShared(ctx, ids)
		if err != nil {
			return d, err
		}
		d.Missing = append(d.Missing, forgotten...)
	}
	return d, nil
}

// An adoption makes segments live of which the manifest knows nothing.
type adoption struct {
	bucket   tiering.Bucket
	manifest Manifest
	// partitions is how many partitions a topic has at least. Topics that were looked at have none.
	partitions map[metadata.TopicID]int
}

// A candidate is what may become live together: one segment, or the copy of a compacted log.
type candidate struct {
	segments []*tiering.Bundle // of one partition, which the manifest does not know
	all      []uuid.UUID       // the segments of the copy; nil: it is none
}

// describe reads what the bucket says of segments. Those that belong to the copy of a compacted log
// are in copies, the others in single. One that cannot be described is not worth a failure: it was
// never live, or is damaged.
func (a *adoption) describe(ctx context.Context, segments []metadata.RemoteSegment, d *Differences) (single,
	copies []*tiering.Bundle, err error) {
	for _, seg := range segments {
		// Without an answer of the store nobody can tell whether the segment is good. Then
		// the restore fails rather than leave it out.
		b, err := tiering.Describe(ctx, a.bucket, seg)
		if errors.Is(err, tiering.ErrUnavailable) || ctx.Err() != nil {
			return nil, nil, err
		}

		switch {
		case err != nil || b.Segment.LogBytes != seg.LogBytes:
			d.Unknown = append(d.Unknown, seg)
		case b.Copy == nil:
			single = append(single, b)
		default:
			b.Segment.Reason = metadata.CopyOfCompacted
			copies = append(copies, b)
		}
	}
	return single, copies, nil
}

// newestCopies returns, for each compacted log, the newest copy of which the bucket has all
// segments. The newest copy is the one that ends at the highest offset. If two end there, it is
// that of the later leader epoch.
//
// An incomplete copy is of no use: beside other segments, its segments may bring back records that
// were deleted.
func newestCopies(copies []*tiering.Bundle, found map[uuid.UUID]objects) []candidate {
	byID := map[uuid.UUID]*tiering.Bundle{}
	for _, b := range copies {
		byID[b.Segment.ID] = b
	}

	newest := map[metadata.TopicPartition]*tiering.Bundle{}
	for _, last := range copies {
		// Only the last segment of a copy lists the ids of the copy, its own among them.
		lacks := func(id uuid.UUID) bool { return !found[id].whole() }
		if !slices.Contains(last.Copy, last.Segment.ID) || slices.ContainsFunc(last.Copy, lacks) {
			continue
		}
		was := newest[last.Segment.TopicPartition]
		if was == nil || cmp.Or(cmp.Compare(last.Segment.EndOffset, was.Segment.EndOffset),
			cmp.Compare(last.Segment.LeaderEpoch, was.Segment.LeaderEpoch)) > 0 {
			newest[last.Segment.TopicPartition] = last
		}
	}

	var out []candidate
	for _, last := range copies { // in the order of offsets, which is always the same
		if newest[last.Segment.TopicPartition] != last {
			continue
		}
		c := candidate{all: last.Copy}

		// The copy may include segments that the manifest knows already. byID does not have those.
		for _, id := range last.Copy {
			if b := byID[id]; b != nil {
				c.segments = append(c.segments, b)
			}
		}
		out = append(out, c)
	}
	return out
}

// leftOver returns the segments of copies that were not adopted.
func leftOver(copies []*tiering.Bundle, adopted []metadata.RemoteSegment) (left []metadata.RemoteSegment) {
	live := map[uuid.UUID]bool{}
	for i := range adopted {
		live[adopted[i].ID] = true
	}
	for _, b := range copies {
		if !live[b.Segment.ID] {
			left = append(left, b.Segment)
		}
	}
	return left
}

// adopt makes the segments of c live if the manifest accepts them, and adds them to d.Adopted. It
// adds a single segment that the manifest refuses to d.Unknown. Reconcile does that for the
// segments of a refused copy (see leftOver).
func (a *adoption) adopt(ctx context.Context, c candidate, d *Differences) error {
	rows := make([]metadata.RemoteSegment, len(c.segments))
	for i, b := range c.segments {
		rows[i] = b.Segment
	}
	try := func() (bool, error) {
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
	if n := a.partitions[topic]; err == nil && !adopted && n > 0 {
		delete(a.partitions, topic)
		var made bool
		made, err = a.manifest.AdoptPartitions(ctx, first.ClusterID, topic, first.Topic, n)
		if err == nil && made {
			d.Topics = append(d.Topics, first.Topic)
			adopted, err = try()
		}
	}

	switch {
	case err != nil:
		return err
	case adopted:
		d.Adopted = append(d.Adopted, rows...)
	case c.all == nil:
		d.Unknown = append(d.Unknown, rows...)
	}
	return nil
}

// unknown returns the segments that are whole in the bucket, and of which the manifest knows
// nothing, or only that their upload had begun. They are in the order of their offsets. Of two
// uploads of the same offsets that of the later leader comes first.
func unknown(found map[uuid.UUID]objects,
	states map[uuid.UUID]metadata.SegmentState) (segments []metadata.RemoteSegment) {
	for id, o := range found {
		if state, known := states[id]; o.whole() && (!known || state == metadata.SegmentIntent) {
			segments = append(segments, o.segment)
		}
	}

	slices.SortFunc(segments, func(a, b metadata.RemoteSegment) int {
		return cmp.Or(cmp.Compare(a.BaseOffset, b.BaseOffset), cmp.Compare(b.LeaderEpoch, a.LeaderEpoch),
			slices.Compare(a.ID[:], b.ID[:]))
	})
	return segments
}

// objects are those of one segment in the bucket. The segment has what their keys and sizes say.
type objects struct {
	segment  metadata.RemoteSegment
	log, idx bool
}

func (o objects) whole() bool { return o.log && o.idx }

// listSegments returns the segments of which the bucket has any object.
func listSegments(ctx context.Context, bucket tiering.Bucket) (map[uuid.UUID]objects, error) {
	found := map[uuid.UUID]objects{}
	var mu sync.Mutex
	note := func(o tiering.ObjectInfo) bool {
		seg, isLog, ok := tiering.ParseKey(o.Key)
		if !ok {
			return true
		}

		// All listers call this.
		mu.Lock()
		defer mu.Unlock()
		known, again := found[seg.ID]
		if !again {
			known.segment = seg
		}

		if isLog {
			known.log = true
			known.segment.LogBytes = o.Size
		} else {
			known.idx = true
			known.segment.IdxBytes = o.Size
		}
		found[seg.ID] = known
		return true
	}

	prefixes := make(chan string)
	errs := make(chan error, listers)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for range listers {
		go func() {
			var failed error

			// After a failure the lister still takes prefixes. Otherwise nobody might
			// take those that are left, and the loop below would hang.
			for prefix := range prefixes {
				if failed == nil {
					failed = bucket.List(ctx, prefix, "", note)
				}
			}
			errs <- failed
		}()
	}

	for _, prefix := range tiering.Spread() {
		prefixes <- prefix
	}
	close(prefixes)

	var all error
	for range listers {
		all = errors.Join(all, <-errs)
	}
	return found, all
}
