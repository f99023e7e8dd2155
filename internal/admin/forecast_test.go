package admin

import (
	"math/rand/v2"
	"testing"
	"time"

	"varve/commitlog"
	"varve/internal/config"
	"varve/internal/store/manifest"
	"varve/internal/test/testenv"
	"varve/metadata"
	"varve/tiering"
)

func TestForecastOfASummaryEqualsThatOfAllSegments(t *testing.T) {
	t.Parallel()
	const runs, segments = 5000, 12
	r := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	conclusive := 0
	for range runs {
		s := manifest.PartitionSummary{Copied: r.IntN(5) == 0}
		disk, localStart := &tiering.OnDisk{Stable: r.Int64N(300)}, r.Int64N(segments)
		for i := range int64(segments + 2) {
			row := metadata.RemoteSegment{BaseOffset: 10 * i, EndOffset: 10*i + 10, LogBytes: r.Int64N(1e7),
				MaxTimestamp: 1000 * (i + r.Int64N(3))}
			if i >= localStart {
				disk.Segments = append(disk.Segments, commitlog.SegmentInfo{BaseOffset: row.BaseOffset,
					EndOffset: row.EndOffset, Bytes: row.LogBytes, MaxTimestamp: row.MaxTimestamp,
					Sealed: i <= segments})
			}
			if i == segments-1 && s.Copied {
				row.Reason = metadata.CopyOfCompacted
			} else if i >= segments || r.IntN(20) == 0 {
				continue
			}
			s.Oldest, s.Segments, s.EndOffset = append(s.Oldest, row), s.Segments+1, row.EndOffset
			s.Offsets, s.LogBytes = s.Offsets+10, s.LogBytes+row.LogBytes
		}
		if r.IntN(4) == 0 {
			disk = nil
		}
		f := forecaster{Now: time.Unix(15, 0), Settings: &config.Topic{CleanupDelete: r.IntN(8) > 0,
			RetentionMs: max(-1, r.Int64N(40_000)-10_000), RetentionBytes: max(-1, r.Int64N(2e8)-5e7)}}
		p := &metadata.Partition{LogStartOffset: r.Int64N(1 + r.Int64N(1+r.Int64N(150)))}

		want, _ := f.foresee(p, s, leaderDisk{disk: disk})
		s.Oldest = s.Oldest[:min(s.Segments, forecastSegments)]
		if got, ok := f.foresee(p, s, leaderDisk{disk: disk}); ok && got != want {
			t.Fatalf("got %+v, want %+v", got, want)
		} else if ok {
			conclusive++
		}
	}
	if conclusive < runs/5 {
		t.Errorf("the oldest segments were enough in only %d of %d runs", conclusive, runs)
	}
}
