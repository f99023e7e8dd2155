package commitlog

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"varve/commitlog/record"
	"varve/internal/test/testbatch"
)

// erasedBatches returns five batches of three records, without those with the one-letter keys in erased.
func erasedBatches(t *testing.T, codec record.Codec, erased string) (batches [][]byte) {
	t.Helper()
	e := Erasure{End: 15, LeaderEpoch: 1, Matches: func(k []byte) bool { return strings.Contains(erased, string(k)) }}
	for i, keys := range []string{"axy", "bxy", "cde", "fxy", "gxy"} {
		b := testbatch.Build(codec, future, strings.Split(keys, "")...)
		b.SetBaseOffset(int64(3 * i))
		b.SetLeaderEpoch(1)
		b, err := e.Apply(b)
		if err != nil {
			t.Fatal(err)
		}
		batches = append(batches, b)
	}
	return batches
}

func recompressed(t *testing.T, batches [][]byte) (out [][]byte) {
	for _, b := range batches {
		out = append(out, testbatch.Recompress(t, b))
	}
	return out
}

func sourceWith(batches [][]byte) Source {
	return func(offset int64) ([]byte, error) { return slices.Concat(batches[offset/3:]...), nil }
}

// damagedLogs returns a function that gives a log whose first segment has these bytes.
func damagedLogs(t *testing.T) func(data []byte) *Log {
	l := replicaOf(t, "abcdefghijklmno", 1)
	return func(data []byte) *Log {
		s := l.view.Load().segments[0]
		if err := os.WriteFile(s.path(logSuffix), data, 0o644); err != nil {
			t.Fatal(err)
		}
		s.publish(15, Position(len(data)))
		return l
	}
}

// TestPatchAcrossCompressionLevels: whatever is damaged, and whichever replica has the larger
// batches, exactly the damaged ones are replaced.
func TestPatchAcrossCompressionLevels(t *testing.T) {
	t.Parallel()
	testbatch.EachCodec(t, func(t *testing.T, codec record.Codec) {
		with := damagedLogs(t)
		one := erasedBatches(t, codec, "x")
		other := recompressed(t, one)
		for _, replicas := range [][2][][]byte{{one, other}, {other, one}} {
			own, theirs := replicas[0], replicas[1]
			start := func(n int) int { return len(slices.Concat(own[:n]...)) }
			check := func(name string, from, to int, damage func([]byte) []byte) {
				t.Run(fmt.Sprintf("%s in batches %d to %d", name, from, to-1), func(t *testing.T) {
					want := slices.Concat(slices.Concat(own[:from], theirs[from:to], own[to:])...)
					mustPatch(t, with(damage(slices.Concat(own...))), want, sourceWith(theirs))
				})
			}
			for _, at := range []int{0, 11, 15, 16, 18, 22, 26, 60, 100} {
				check(fmt.Sprint("byte ", at), 3, 4, func(b []byte) []byte { b[start(3)+at] ^= 3; return b })
			}
			for _, c := range [][3]int{{0, 1, 0}, {1, 2, 40}, {0, 4, 100}, {2, 4, 8}, {3, 5, 0}} {
				check("zeros", c[0], c[1], func(b []byte) []byte { clear(b[start(c[0])+c[2] : start(c[1])]); return b })
			}
			// A base offset that is too low also puts the batch before it in doubt.
			check("overlap", 1, 4, func(b []byte) []byte { clear(b[start(2):start(4)]); return b })
			for _, left := range []int{0, 30, 100} {
				check("truncation", 1, 5, func(b []byte) []byte { return b[:start(1)+left] })
			}
		}
	})
}

// TestPatchRefusesOtherRecordsAtAnyLevel: neither erased records come back, nor do others go.
func TestPatchRefusesOtherRecordsAtAnyLevel(t *testing.T) {
	t.Parallel()
	testbatch.EachCodec(t, func(t *testing.T, codec record.Codec) {
		with := damagedLogs(t)
		own := recompressed(t, erasedBatches(t, codec, "xy"))
		data := slices.Concat(own...)
		clear(data[100:200])
		mustRefuse(t, with(data), "yet to erase", sourceWith(erasedBatches(t, codec, "x")))

		// Without the headers, the sizes of the batches that nobody has recompressed still count.
		clear(data[:len(own[0])+len(own[1])])
		theirs, unerased := erasedBatches(t, codec, "xy"), erasedBatches(t, codec, "")
		for i, b := range [][]byte{unerased[0], unerased[1], record.Empty(theirs[0]), record.Empty(theirs[1])} {
			wrong := slices.Clone(theirs)
			wrong[i%2] = b
			mustRefuse(t, with(data), ErrOtherBatches.Error(), sourceWith(wrong))
		}
	})
}

// TestPatchOfCompactedBatchesAcrossLevels: the header says whether compaction has left the same records.
func TestPatchOfCompactedBatchesAcrossLevels(t *testing.T) {
	t.Parallel()
	testbatch.EachCodec(t, func(t *testing.T, codec record.Codec) {
		keeping := func(n int32) (out [][]byte) {
			for _, b := range erasedBatches(t, codec, "") {
				kept, _, _ := record.Filter(b, func(r *record.Record) bool { return r.OffsetDelta < n })
				out = append(out, kept)
			}
			return out
		}
		own := recompressed(t, keeping(2))
		data := slices.Concat(own...)
		clear(data[100:200])
		l := damagedLogs(t)(data)
		l.thin(15)
		mustRefuse(t, l, ErrOtherBatches.Error(), sourceWith(keeping(1)))
		mustRefuse(t, l, ErrOtherBatches.Error(), sourceWith(keeping(3)))
		mustPatch(t, l, slices.Concat(keeping(2)[0], data[len(own[0]):]), sourceWith(keeping(2)))
	})
}
