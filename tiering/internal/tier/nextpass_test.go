package tier

import (
	"strings"
	"testing"
	"time"

	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/metadata"
)

func TestACompactedSegmentIsColdOnlyIfItOutlastsTheMinimum(t *testing.T) {
	t.Parallel()
	broker, err := config.NewBroker(map[string]string{"varve.bucket.url": "file:///bucket",
		"log.cleanup.policy": "compact", "varve.tier.storage.class": "STANDARD_IA"})
	if err != nil {
		t.Fatal(err)
	}
	now := time.Unix(2e9, 0)
	for name, c := range map[string]struct {
		setting        string
		uploads, bytes int64         // since the last pass
		since          time.Duration // that pass
		want           bool
	}{
		"slow":                 {uploads: 7, bytes: 1 << 30, since: 7 * day, want: true},
		"doubles in two weeks": {uploads: 7, bytes: 7 << 30, since: 7 * day},
		"many small segments":  {uploads: 40, bytes: 1 << 10, since: 7 * day},
		"an hour tells little": {uploads: 0, since: time.Hour},
		"a low ratio": {setting: "min.cleanable.dirty.ratio=0.1", uploads: 7, bytes: 1 << 30,
			since: 7 * day},
		"a maximum lag": {setting: "max.compaction.lag.ms=86400000", uploads: 7, bytes: 1 << 30, since: 7 * day},
	} {
		live := []metadata.RemoteSegment{{EndOffset: 1, CompactedTo: 1, LogBytes: 100 << 30,
			CreatedAt: now.Add(-c.since)}}
		for i := range c.uploads {
			live = append(live, metadata.RemoteSegment{BaseOffset: i + 1, EndOffset: i + 2, LogBytes: c.bytes,
				CreatedAt: now.Add(-time.Hour)})
		}
		key, value, _ := strings.Cut(c.setting, "=")
		topic := broker.AtLevel(feature.BucketCompaction).Topic(map[string]string{key: value})
		result := &metadata.RemoteSegment{EndOffset: 1, CompactedTo: c.uploads + 1, LogBytes: 1 << 30, MaxTimestamp: -1}
		if got := ClassOf(topic, result, true, untilPass(topic, live, 1, result, now), now); (got != "") != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}
