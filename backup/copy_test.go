package backup_test

import (
	"slices"
	"testing"

	"github.com/google/uuid"

	"varve/backup"
	"varve/metadata"
	"varve/tiering"
)

// publish makes a segment live, with its objects.
func (r *rig) publish(t *testing.T, seg metadata.RemoteSegment) {
	t.Helper()
	r.put(t, tiering.Bundle{Topic: "compacted", Segment: seg})
	seg.Uploader = 1
	must(t, r.store.AddIntent(t.Context(), seg))
	must(t, r.store.CommitSegment(t.Context(), seg, 0))
}

// TestACopyIsTakenOverAsAWhole: the copy of a compacted log was replaced after the backup. What is
// live after a restore is all of the new copy, with what was added to it, or all of the old one. A
// part of each would bring back what was deleted.
func TestACopyIsTakenOverAsAWhole(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lost  int // index of the segment of which the bucket has nothing; -1: none
		taken bool
	}{
		"the new one is whole":       {-1, true},
		"its upload was interrupted": {0, false},
		"it was never completed":     {1, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			old := []metadata.RemoteSegment{segmentOf(r.topic, 0), segmentOf(r.topic, 10)}
			for _, seg := range old {
				r.publish(t, seg)
			}

			by := []metadata.RemoteSegment{segmentOf(r.topic, 0), segmentOf(r.topic, 5)}
			by[0].EndOffset = 5
			by[1].EndOffset = 25
			members := [][]uuid.UUID{{}, {by[0].ID, by[1].ID}}
			for i, seg := range by {
				if i != c.lost {
					r.put(t, tiering.Bundle{Topic: "compacted", Segment: seg, Copy: members[i]})
				}
			}
			added := segmentOf(r.topic, 25)
			want := []uuid.UUID{old[0].ID, old[1].ID}
			if c.taken {
				r.put(t, tiering.Bundle{Topic: "compacted", Segment: added})
				want = []uuid.UUID{by[0].ID, by[1].ID, added.ID}
			}

			d, err := backup.Reconcile(t.Context(), r.bucket, r.store)
			must(t, err)
			live, err := r.store.LiveSegments(t.Context(), r.topic, 0, 10)
			must(t, err)
			var got []uuid.UUID
			for _, seg := range live {
				got = append(got, seg.ID)
			}
			if !slices.Equal(got, want) {
				t.Errorf("live: %v, want %v", got, want)
			}
			if left := len(d.Unknown); c.taken && (left > 0 || len(d.Adopted) != 3) || !c.taken && left != 1 {
				t.Errorf("%+v", d)
			}
		})
	}
}

// TestARestoreLeavesNoGapInACopy: a leader had uploaded a whole copy when it lost the lead. The
// next one has added segments to the old copy, none of which begins where the other copy ends.
// Behind a gap, a segment may lack the tombstone of a value before it.
func TestARestoreLeavesNoGapInACopy(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	old := segmentOf(r.topic, 0)
	old.Reason = metadata.CopyOfCompacted
	r.publish(t, old)

	givenUp := rangeOf(r.topic, [2]int64{0, 15})
	r.put(t, tiering.Bundle{Topic: "compacted", Segment: givenUp, Copy: []uuid.UUID{givenUp.ID}})
	want := []uuid.UUID{old.ID}
	for _, base := range []int64{10, 20, 40} {
		added := segmentOf(r.topic, base)
		added.LeaderEpoch++
		r.put(t, tiering.Bundle{Topic: "compacted", Segment: added})
		want = append(want, added.ID)
	}

	d, err := backup.Reconcile(t.Context(), r.bucket, r.store)
	must(t, err)
	live, err := r.store.LiveSegments(t.Context(), r.topic, 0, 10)
	must(t, err)
	same := func(seg metadata.RemoteSegment, id uuid.UUID) bool { return seg.ID == id }
	if !slices.EqualFunc(live, want[:3], same) || len(d.Unknown) != 2 {
		t.Errorf("live: %+v\nleft alone: %+v", live, d.Unknown)
	}
}

// TestNoTopicIsMadeOfTheEndOfACopy: the bucket has only the last segment of a copy, as it has of a
// fork that the backup does not know.
func TestNoTopicIsMadeOfTheEndOfACopy(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	im, err := r.store.Snapshot(t.Context())
	must(t, err)
	end := segmentOf(metadata.TopicPartition{TopicID: uuid.New()}, 10)
	r.put(t, tiering.Bundle{ClusterID: im.ClusterID, Topic: "fork", Segment: end,
		Copy: []uuid.UUID{uuid.New(), end.ID}})

	d, err := backup.Reconcile(t.Context(), r.bucket, r.store)
	if err != nil || len(d.Topics) > 0 || len(d.Unknown) != 1 {
		t.Errorf("%+v, %v", d, err)
	}
}

// TestWhatIsLeftOfACopyStays: the bucket has lost a segment in the middle of a copy. One that was
// added after the backup does not take the place of all others.
func TestWhatIsLeftOfACopyStays(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	var segs []metadata.RemoteSegment
	for base := int64(0); base < 30; base += 10 {
		seg := segmentOf(r.topic, base)
		seg.Reason = metadata.CopyOfCompacted
		r.publish(t, seg)
		segs = append(segs, seg)
	}
	r.put(t, tiering.Bundle{Topic: "compacted", Segment: segmentOf(r.topic, 30)})
	must(t, r.bucket.Delete(t.Context(), []string{tiering.LogKey(&segs[1])}))

	d, err := backup.Reconcile(t.Context(), r.bucket, r.store)
	if err != nil || len(d.Missing) != 1 {
		t.Fatalf("%+v, %v", d, err)
	}
	live, err := r.store.LiveSegments(t.Context(), r.topic, 0, 10)
	if err != nil || len(live) != 2 || live[0].ID != segs[0].ID {
		t.Errorf("live: %+v, %v", live, err)
	}

	// The restore warns of deleted keys for this hole.
	holes, err := r.store.Holes(t.Context(), d.Missing)
	if err != nil || len(holes) != 1 || holes[0].From != 10 || !holes[0].InCopy {
		t.Errorf("holes: %+v, %v", holes, err)
	}
}
