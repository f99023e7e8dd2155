package table

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestRangesAgreeWithBitSets has 16 bits for each of three partitions.
func TestRangesAgreeWithBitSets(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	some := func() (all []Range) {
		for range random.IntN(10) {
			all = append(all, Range{random.Int32N(3), random.Int64N(15), random.Int64N(15)})
		}
		return all
	}
	set := func(ranges []Range) (s uint64) {
		for _, r := range ranges {
			for offset := r.Start; offset < r.End; offset++ {
				s |= 1 << (16*int64(r.Partition) + offset)
			}
		}
		return s
	}
	for range 5000 {
		a, b := some(), some()
		check := func(got []Range, want uint64) {
			t.Helper()
			if set(got) != want || Count(got) != int64(bits.OnesCount64(want)) ||
				len(got) != bits.OnesCount64(want&^(want<<1)) || !slices.Equal(got, Normalize(got)) {
				t.Fatalf("%v and %v: %v", a, b, got)
			}
		}
		check(Normalize(a, b), set(a)|set(b))
		check(Subtract(a, b), set(a)&^set(b))
		check(Intersect(a, b), set(a)&set(b))
		check(OfPartition(Normalize(a), 1), set(a)&0xffff0000)
		if Overlap(Normalize(a), Normalize(b)) != (set(a)&set(b) != 0) ||
			Contains(Normalize(a), 1, 7) != (set(a)>>23&1 == 1) {
			t.Fatal(a, b)
		}
	}
}
