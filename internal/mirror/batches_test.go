package mirror

import (
	"slices"
	"strings"
	"testing"

	"varve/commitlog/record"
	"varve/internal/client/kafkasource"
)

func batchAt(offset int64, keys ...string) record.Batch {
	b := record.NewBuilder()
	for _, key := range keys {
		b.Add(1, []byte(key), nil)
	}
	b.BaseOffset, b.LeaderEpoch = offset, 9
	return b.Build()
}

// Whatever a source sends, a run has sound batches of this cluster's epoch, without gaps.
func FuzzRestamp(f *testing.F) {
	f.Add([]byte(slices.Concat(batchAt(0, "a", "b"), batchAt(5, "c"), record.Empty(batchAt(3<<30, "d")))))
	f.Fuzz(func(t *testing.T, fetched []byte) {
		whole, _ := kafkasource.WholeBatches(slices.Clone(fetched))
		r, _ := restamp(whole, 0, 2)
		var end int64
		for b := range eachBatch(r.batches) {
			if b.BaseOffset() != end || b.LeaderEpoch() != 2 || !b.CheckCRC() || b.Compacted() {
				t.Fatalf("after offset %d comes %x", end, b)
			}
			end = b.LastOffset() + 1
		}
		if end != r.end.End {
			t.Errorf("it ends at %d, and says %d", end, r.end.End)
		}
	})
}

func TestBadBatchesAreNamed(t *testing.T) {
	t.Parallel()
	bad := batchAt(1, "b")
	bad[len(bad)-1]++
	if r, err := restamp(slices.Concat(batchAt(0, "a"), bad), 0, 2); err != nil ||
		r.end != (kafkasource.Position{End: 1, Epoch: 9}) {
		t.Errorf("what precedes the damage ends at %v: %v", r.end, err)
	}
	if _, err := restamp(bad, 1, 2); !strings.Contains(ProblemOf(err), "offset 1 is damaged") {
		t.Error(err)
	}
	bad[16] = 1
	if _, err := kafkasource.WholeBatches(bad); !strings.Contains(ProblemOf(err), "offset 1 is in the format") {
		t.Error(err)
	}
}

func TestOnlyOtherRecordsDiffer(t *testing.T) {
	t.Parallel()
	source := batchAt(4, "a", "b")
	thinned, _, _ := record.Filter(source, func(r *record.Record) bool { return string(r.Key) == "a" })
	for i, local := range []record.Batch{batchAt(4, "a", "x"), batchAt(4, "a"), source, thinned, batchAt(6, "x")} {
		if differ(source, local) != (i < 2) {
			t.Errorf("case %d", i)
		}
	}
}

func TestABatchWithoutItsTransactionalBitIsTheSame(t *testing.T) {
	t.Parallel()
	build := func(transactional bool, value string) record.Batch {
		b := record.NewBuilder()
		b.ProducerID, b.Transactional = 7, transactional
		return b.Add(1, nil, []byte(value)).Build()
	}
	if differ(build(false, "a"), build(true, "a")) || !differ(build(false, "b"), build(true, "a")) {
		t.Error("only the records count")
	}
}

func TestAGapMayHaveHadAMarker(t *testing.T) {
	t.Parallel()
	emptyMarker := record.Empty(record.NewMarker(7, 0, record.Marker{}, 1))
	emptyMarker.SetBaseOffset(1)
	first := batchAt(0, "a")

	for i, c := range []struct {
		whole  []byte
		dense  int
		gapEnd int64
	}{
		{slices.Concat(first, batchAt(1, "b")), 2 * len(first), 2},
		{slices.Concat(first, batchAt(3, "b"), batchAt(9, "c")), len(first), 3},
		{slices.Concat(first, emptyMarker, batchAt(2, "b")), len(first), 2},
		{emptyMarker, 0, 2},
	} {
		if dense, gapEnd := splitAtGap(c.whole, 0); len(dense) != c.dense || gapEnd != c.gapEnd {
			t.Errorf("case %d: %d bytes, and a gap up to %d", i, len(dense), gapEnd)
		}
	}
}
