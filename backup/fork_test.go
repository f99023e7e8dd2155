package backup_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/backup"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// fork makes a topic that shares segs, and returns its partition.
func (r *rig) fork(t *testing.T, segs []metadata.RemoteSegment) metadata.TopicPartition {
	t.Helper()
	fork := metadata.TopicPartition{TopicID: uuid.New()}
	var copies []metadata.SegmentCopy
	for i := range segs {
		to := segs[i]
		to.ID = uuid.New()
		to.TopicPartition = fork
		to.Shares = &segs[i]
		copies = append(copies, metadata.SegmentCopy{From: segs[i], To: to})
	}
	must(t, r.store.KeepCopying(t.Context(), copies, time.Hour))
	must(t, r.store.Fork(t.Context(), "fork", nil, copies))
	return fork
}

// TestForksComeBack: a topic was forked, and one of the segments that they share was replaced in
// the original while Postgres' clock was an hour behind. So the backup has both as live ones. After
// a restore the fork shares what it shared before, and nobody deletes that. It has lost what the
// bucket has lost.
func TestForksComeBack(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.upload(t, 0, 100) // more than an index holds itself
	r.save(t)
	live, err := r.store.LiveSegments(t.Context(), r.topic, 0, 2)
	must(t, err)
	fork := r.fork(t, live)
	must(t, r.store.DisownSegments(t.Context(), r.topic, 1, 0, []uuid.UUID{live[0].ID}, "test"))
	testpg.Exec(t, r.url, `UPDATE remote_segment SET changed_at = changed_at - interval '1 hour' WHERE segment_id = '`+
		live[0].ID.String()+`'`)
	r.upload(t, 0, 1)
	r.save(t)

	restored, err := r.restore(t)
	must(t, err)
	if gone, _, err := restored.SegmentsToDelete(t.Context(), 0, time.Hour, 10); err != nil || len(gone) > 0 {
		t.Errorf("deleted after the restore: %+v, %v", gone, err)
	}
	err = r.bucket.Put(t.Context(), tiering.LogKey(&live[0]), strings.NewReader(""), tiering.PutOptions{})
	must(t, err)
	if _, err := backup.Reconcile(t.Context(), r.bucket, restored); err != nil {
		t.Fatal(err)
	}
	left, err := restored.LiveSegments(t.Context(), fork, 0, 10)
	if err != nil || len(left) != 1 || left[0].Objects().ID != live[0].ID {
		t.Errorf("the fork has %+v, %v", left, err)
	}
}

// TestForksShareWhatWasUploadedAgain: after the backup, what a fork shares was damaged and uploaded
// again, and the damaged objects were deleted. A restore has the fork share the new ones. It loses
// only what nobody has uploaded again.
func TestForksShareWhatWasUploadedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	segs := []metadata.RemoteSegment{segmentOf(r.topic, 0), segmentOf(r.topic, 10)}
	for i := range segs {
		segs[i].Uploader = 1
		must(t, r.store.AddIntent(t.Context(), segs[i]))
		must(t, r.store.CommitSegment(t.Context(), segs[i], 0))
	}
	fork := r.fork(t, segs)
	again := segmentOf(r.topic, 0)
	r.put(t, tiering.Bundle{Segment: again})

	d, err := backup.Reconcile(t.Context(), r.bucket, r.store)
	if err != nil || len(d.Adopted) != 1 || len(d.Missing) != 3 {
		t.Errorf("%+v, %v", d, err)
	}
	left, err := r.store.LiveSegments(t.Context(), fork, 0, 10)
	if err != nil || len(left) != 1 || left[0].Objects().ID != again.ID {
		t.Errorf("the fork has %+v, %v", left, err)
	}
}
