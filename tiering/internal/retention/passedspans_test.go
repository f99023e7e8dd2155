package retention

import (
	"testing"
	"time"

	"varve/commitlog"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// TestRetentionJudgesAPassedSegment: the bucket lacks one of three segments. That one goes when its
// own records are old, whatever the age of its neighbours is.
func TestRetentionJudgesAPassedSegment(t *testing.T) {
	t.Parallel()
	now := time.Now()
	young := now.UnixMilli()
	old := now.Add(-2 * time.Hour).UnixMilli()
	for name, c := range map[string]struct {
		stamps   []int64
		passed   int
		logStart int64
	}{
		"young between old ones": {[]int64{old, young, old}, 1, 10},
		"old before young ones":  {[]int64{old, young, young}, 0, 10},
		"old like all":           {[]int64{old, old, old}, 1, 30},
	} {
		h := holdings{now: now, Stable: 30,
			Config: &config.Topic{CleanupDelete: true, RetentionMs: time.Hour.Milliseconds(), RetentionBytes: -1}}
		var rows []metadata.RemoteSegment
		for i, stamp := range c.stamps {
			base := int64(10 * i)
			h.local = append(h.local, commitlog.SegmentInfo{BaseOffset: base, EndOffset: base + 10, Bytes: 100,
				MaxTimestamp: stamp, Sealed: true})
			if i != c.passed {
				rows = append(rows, metadata.RemoteSegment{BaseOffset: base, EndOffset: base + 10, LogBytes: 100,
					MaxTimestamp: stamp})
			}
		}

		if h.keepsOldest(manifest.IndexOf(rows)) {
			t.Errorf("%s: retention does not look at the segments", name)
		}
		h.Remote = rows
		if got := Decide(h).LogStart; got != c.logStart {
			t.Errorf("%s: the log begins at %d, want %d", name, got, c.logStart)
		}
	}
}
