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
	if err := r.store.AddIntent(t.Context(), seg); err != nil {
		t.Fatal(err)
	}
	if err := r.store.CommitSegment(t.Context(), seg, 0); err != nil {
		t.Fatal(err)
	}
}

// TestACopyIsTakenOverAsAWhole: the copy of a compacted log was replaced after the backup. What is
// live after a restore is all of the new copy, with what was added to it, or all of the old one. A
// part of each would bring back what was deleted.
func TestACopyIsTakenOverAsAWhole(t *testing.T) {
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
			if err != nil {
				t.Fatal(err)
			}
			live, err := r.store.LiveSegments(t.Context(), r.topic, 0, 10)
			if err != nil {
				t.Fatal(err)
			}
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
