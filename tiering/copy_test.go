package tiering_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// TestCopySegment: a copy reads as the original, whether the store copies by itself or the bytes
// go through this process. Damaged bytes are not copied.
func TestCopySegment(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil, 32<<20)
	for range 100 { // more than is held in memory while it is copied
		r.append(t, 10, 1000+r.log.End(), 700<<10)
	}
	r.seal(t)
	r.upload(t)
	row := r.rows.all()[0]
	want := r.local(t, 0, row.EndOffset)

	partition := 0
	copyBy := func(b tiering.Bucket) (*rig, error) {
		partition++
		other := r.another(t, partition)
		to := row
		to.ID = uuid.New()
		to.TopicPartition = other.tp
		to, err := publisherOf(b).CopySegment(t.Context(), metadata.SegmentCopy{From: row, To: to}, "removed")
		other.rows.add(to)
		return other, err
	}

	for _, b := range []tiering.Bucket{r.bucket.Bucket, r.bucket} { // the spy does not copy by itself
		other, err := copyBy(b)
		must(t, err)
		if got := replay(t, r.newReader(t, 32<<20), other.tp, 0, row.EndOffset, 1<<20); !bytes.Equal(got, want) {
			t.Errorf("%d bytes came back of %d, or others", len(got), len(want))
		}
	}

	must(t, os.WriteFile(r.object(t, tiering.LogKey(&row)), make([]byte, row.LogBytes), 0o600))
	if _, err := copyBy(r.bucket); !tiering.IsLost(err) {
		t.Errorf("a damaged segment was copied: %v", err)
	}
}
