package tiering_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering"
)

// TestCopiesEndInTransactions: one of them was aborted, one committed, and the end of one never
// came to the bucket. The new partition goes on behind the copy with an aborted transaction of its
// own, and a consumer who reads across the border leaves out all that does not count.
func TestCopiesEndInTransactions(t *testing.T) {
	t.Parallel()
	const aborts, isLost, commits, newer = 1, 2, 3, 4
	r := newRig(t, nil, 32<<20)
	begin := func(r *rig, id int64) {
		b := record.NewBuilder()
		b.ProducerID = id
		b.ProducerEpoch = 0
		b.BaseSequence = 0
		b.Transactional = true
		r.appendBatch(t, b.Add(1000, nil, make([]byte, 100)).Build())
	}
	end := func(r *rig, id int64, commit bool) {
		r.appendBatch(t, record.NewMarker(id, 0, record.Marker{Commit: commit}, 1000))
		r.seal(t)
	}
	for _, id := range []int64{aborts, isLost, commits} {
		begin(r, id)
	}
	r.seal(t)
	end(r, commits, true)
	end(r, isLost, false)
	r.append(t, 20, 1000, 100)
	end(r, aborts, false)
	r.upload(t)
	rows := r.rows.all()
	from := rows[0]

	// Without later segments, the log start tells whether there will be any.
	r.rows.set(rows[:1])
	original := tiering.Original{Later: r.manifests, LogStart: from.EndOffset}
	if _, err := tiering.FindEnds(t.Context(), r.bucket, &from, original); !errors.Is(err, tiering.ErrUndecided) {
		t.Errorf("the ends are still to come: %v", err)
	}
	original.LogStart++
	if ends, err := tiering.FindEnds(t.Context(), r.bucket, &from, original); err != nil || ends.Unknown != 0 ||
		len(ends.Aborted) != 3 {
		t.Errorf("the ends are gone: %+v, %v", ends, err)
	}

	r.rows.set(slices.Delete(slices.Clone(rows), 2, 3))
	ends, err := tiering.FindEnds(t.Context(), r.bucket, &from, original)
	if err != nil || ends.Unknown != 1 {
		t.Fatalf("%+v, %v", ends, err)
	}
	other := r.another(t, 1)
	to := from
	to.ID = uuid.New()
	to.TopicPartition = other.tp
	copied := metadata.SegmentCopy{From: from, To: to}
	if copied.To, err = publisherOf(r.bucket).CopySegment(t.Context(), copied, "new"); err != nil {
		t.Fatal(err)
	}
	if to, err = publisherOf(r.bucket).EndCopies(t.Context(), copied, ends); err != nil {
		t.Fatal(err)
	}
	other.rows.add(to)

	must(t, other.log.Reset(to.EndOffset, nil, nil))
	begin(other, newer)
	end(other, newer, false)
	other.upload(t)
	all := []int64{aborts, isLost, newer}
	for first, want := range [][]int64{all, all, all, {newer}} {
		var got []int64
		for _, txn := range aborted(t, other, int64(first), other.rows.end()) {
			got = append(got, txn.ProducerID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("from offset %d on, transactions of %v count as aborted, want %v", first, got, want)
		}
	}
}
