package backup_test

import (
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/backup"
	"varve/metadata"
	"varve/tiering"
)

// TestARemovedSegmentWasRewritten: retention had removed two segments, and an erasure has rewritten
// both after the backup. The first one's old object is gone, and the new one can be restored
// instead. The second one's is still there, and its row stays.
func TestARemovedSegmentWasRewritten(t *testing.T) {
	t.Parallel()
	t.Run("of a log", func(t *testing.T) { rewriteRemoved(t, metadata.ReasonAge, nil) })
	t.Run("of the copy of a compacted log", func(t *testing.T) {
		rewriteRemoved(t, metadata.ReasonAge+metadata.OfCompacted, []uuid.UUID{})
	})
}

// rewriteRemoved tells that story of segments that were removed for reason. The new bundles have
// list as their Copy.
func rewriteRemoved(t *testing.T, reason string, list []uuid.UUID) {
	r := newRig(t)
	old := []metadata.RemoteSegment{segmentOf(r.topic, 0), segmentOf(r.topic, 10)}
	by := []metadata.RemoteSegment{segmentOf(r.topic, 0), segmentOf(r.topic, 10)}
	for i := range old {
		r.publish(t, old[i])
		r.put(t, tiering.Bundle{Segment: by[i], Copy: list})
	}
	expiry := metadata.Expiry{TopicPartition: r.topic, LogStart: 20,
		Doom: []uuid.UUID{old[0].ID, old[1].ID}, Reason: reason}
	err := r.store.Expire(t.Context(), 1, expiry)
	if err == nil {
		err = r.bucket.Delete(t.Context(), []string{tiering.LogKey(&old[0]), tiering.IdxKey(&old[0])})
	}
	must(t, err)

	d, err := backup.Reconcile(t.Context(), r.bucket, r.store)
	if err != nil || len(d.Unknown) != 1 || d.Unknown[0].ID != by[1].ID {
		t.Errorf("unknown: %+v, %v", d.Unknown, err)
	}
	removed, err := r.store.Removed(t.Context(), r.topic.TopicID, time.Hour)
	if err != nil || len(removed) != 2 || removed[0].ID != by[0].ID || removed[0].LogBytes != by[0].LogBytes ||
		removed[1].ID != old[1].ID {
		t.Errorf("these can be restored: %+v, %v", removed, err)
	}
}
