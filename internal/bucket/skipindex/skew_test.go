package skipindex

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"varve/commitlog/record"
	"varve/metadata"
)

func indexWithSkew(batches []record.Batch, memory int64, skew func(record.Batch) (int64, bool)) ([]byte, int64) {
	var row metadata.RemoteSegment
	for _, batch := range batches {
		batch.SetBaseOffset(row.EndOffset)
		row.EndOffset = batch.LastOffset() + 1
	}

	b := NewBuilder(&row, row.EndOffset, memory)
	b.Skew = skew
	for _, batch := range batches {
		b.Add(batch)
	}
	return b.Finish()
}

func TestAKnownSkewChangesNoIndex(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 300 {
		skew := int64(round % 3 * 20)
		var batches []record.Batch
		for range 1 + random.IntN(8) {
			base := 1000 + random.Int64N(100)
			older := base - random.Int64N(skew+1)
			batch := record.NewBuilder().Add(base, keyOf(1), nil).Add(older, keyOf(2), nil).Add(base+9, nil, nil)
			batches = append(batches, batch.Build())
		}

		for _, memory := range []int64{0, FilterMemory(100)} {
			want, wantMin := indexWithSkew(batches, memory, nil)
			for _, skewOf := range []func(record.Batch) (int64, bool){
				func(record.Batch) (int64, bool) { return skew, true },
				func(record.Batch) (int64, bool) { return 0, false },
			} {
				if got, gotMin := indexWithSkew(batches, memory, skewOf); !bytes.Equal(got, want) || gotMin != wantMin {
					t.Fatalf("round %d, memory %d: the minimum is %d, want %d", round, memory, gotMin, wantMin)
				}
			}
		}
	}
}

// TestAKnownSkewSparesReadingRecords has batches that do not decode: reading one gives its chunk all timestamps.
func TestAKnownSkewSparesReadingRecords(t *testing.T) {
	t.Parallel()
	batchAt := func(ms int64) record.Batch { return record.NewBuilder().Add(ms, nil, nil).Add(ms+1, nil, nil).Build() }
	undecodable := func(ms int64) record.Batch {
		b := batchAt(ms)
		clear(b.Records())
		return b
	}

	for skew, batches := range map[int64][]record.Batch{
		0:  {undecodable(200), undecodable(100)},
		50: {batchAt(100), undecodable(150)},
	} {
		if _, got := indexWithSkew(batches, 0, func(record.Batch) (int64, bool) { return skew, true }); got != 100 {
			t.Errorf("skew %d: the minimum is %d", skew, got)
		}
	}
}
