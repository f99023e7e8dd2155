package commitlog

import (
	"io"
	"math"
	"slices"
	"testing"
	"time"

	"varve/commitlog/record"
)

const unknownSkew = -1

// appendSkewed appends a batch whose second record is skew ms older than its first.
func appendSkewed(t *testing.T, l *Log, skew int64) {
	t.Helper()
	const base = 1_700_000_000_000
	b := record.NewBuilder().Add(base, []byte("key"), []byte("v")).Add(base-skew, []byte("key"), []byte("w")).Build()
	if _, err := l.AppendScanned(b, base-skew, 1, time.Now()); err != nil {
		t.Fatal(err)
	}
}

// skews returns the TimestampSkew of each batch of the sealed segment at base.
func skews(t *testing.T, l *Log, base int64) (all []int64) {
	t.Helper()
	sealed, err := l.OpenSealed(base, base)
	if err != nil {
		t.Fatal(err)
	}
	defer sealed.Release()
	data, err := io.ReadAll(io.NewSectionReader(sealed.Log, 0, sealed.Bytes))
	if err != nil {
		t.Fatal(err)
	}

	for _, b := range batchesIn(t, data) {
		ms, known := sealed.TimestampSkew(b)
		if !known {
			ms = unknownSkew
		}
		all = append(all, ms)
	}
	return all
}

func TestTheSkewIsKnownOnlyOfScannedBatches(t *testing.T) {
	t.Parallel()
	scanned := func(b record.Batch, minTimestamp int64) func(*testing.T, *Log) {
		return func(t *testing.T, l *Log) {
			if _, err := l.AppendScanned(b, minTimestamp, 1, time.Now()); err != nil {
				t.Fatal(err)
			}
		}
	}
	stamped := plain(2, 1_700_000_000_000)
	stamped.SetMaxTimestamp(1_700_000_000_000, true)

	// Each case lies between a batch with a skew of 7 and one with 3.
	for name, c := range map[string]struct {
		between func(*testing.T, *Log)
		want    []int64
	}{
		"in order":          {func(t *testing.T, l *Log) { appendSkewed(t, l, 0) }, []int64{7, 7, 7}},
		"a greater skew":    {func(t *testing.T, l *Log) { appendSkewed(t, l, 9) }, []int64{9, 9, 9}},
		"all above base":    {scanned(plain(2, 1_700_000_000_000), 1_700_000_000_020), []int64{20, 20, 20}},
		"a negative base":   {scanned(plain(2, math.MinInt64), 5), []int64{unknownSkew, unknownSkew, 3}},
		"LogAppendTime":     {scanned(stamped, -1), []int64{7, unknownSkew, 7}},
		"a marker":          {scanned(marker(5, 0, false, 1), -1), []int64{7, unknownSkew, 7}},
		"without a minimum": {scanned(plain(2, 1_700_000_000_000), -1), []int64{unknownSkew, unknownSkew, 3}},
		"replicated": {func(t *testing.T, l *Log) {
			b := plain(2, 1_700_000_000_000)
			b.SetBaseOffset(l.End())
			b.SetLeaderEpoch(1)
			if err := l.AppendReplicated(b, 1); err != nil {
				t.Fatal(err)
			}
		}, []int64{unknownSkew, unknownSkew, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := DefaultConfig()
			cfg.SegmentAge = math.MaxInt64 // no timestamp rolls the segment
			l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", cfg)
			appendSkewed(t, l, 7)
			c.between(t, l)
			appendSkewed(t, l, 3)
			mustRoll(t, l)
			if got := skews(t, l, 0); !slices.Equal(got, c.want) {
				t.Errorf("%v, want %v", got, c.want)
			}
		})
	}
}

func TestASkewEndsWithItsSegment(t *testing.T) {
	t.Parallel()
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", compacted())
	want := func(when string, base int64, want ...int64) {
		t.Helper()
		if got := skews(t, l, base); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", when, got, want)
		}
	}

	// The second batch rolls the segment itself.
	appendSkewed(t, l, 7)
	cfg := compacted()
	cfg.SegmentBytes = 100
	l.SetConfig(cfg)
	appendSkewed(t, l, 3)
	l.SetConfig(compacted())
	appendSkewed(t, l, 0)
	mustRoll(t, l)
	want("before a roll", 0, 7)
	want("after a roll", 2, 3, 3)

	// Other records get the same offsets.
	if err := l.TruncateTo(4); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, plain(2, 1_700_000_000_000), 1)
	mustRoll(t, l)
	want("after a truncation", 2, unknownSkew, unknownSkew)

	appendSkewed(t, l, 5)
	mustRoll(t, l)
	clean(t, l, time.UnixMilli(1_700_000_000_000), 1<<20)
	for _, s := range l.Segments() {
		if s.Sealed && slices.ContainsFunc(skews(t, l, s.BaseOffset), func(ms int64) bool { return ms >= 0 }) {
			t.Errorf("after compaction, a skew is known at %d", s.BaseOffset)
		}
	}
}
