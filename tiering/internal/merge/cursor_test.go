package merge

import (
	"testing"
	"time"

	"varve/metadata"
	"varve/tiering/internal/tier"
)

// pass uploads a segment each hour, and merges.
func (q *quiet) pass(days int, bytes int64, adjust ...func(*metadata.RemoteSegment)) {
	for range days * 24 {
		q.rules.now = q.rules.now.Add(time.Hour)
		q.upload(bytes)
		for _, f := range adjust {
			f(&q.rows[len(q.rows)-1])
		}
		q.merge()
	}
}

func TestMergeScansDoNotGrowWithHistory(t *testing.T) {
	t.Parallel()
	for _, bytes := range []int64{1000, 72e6, 150e6, 1 << 30} {
		q := newQuiet(-1)
		q.pass(16, bytes)
		young := q.scanned
		q.pass(144, bytes)
		q.scanned = 0
		if q.pass(16, bytes); q.scanned > young*3/2 {
			t.Errorf("segments of %d bytes: %d rows read, and %d at a tenth of the age", bytes, q.scanned, young)
		}
	}
}

// Each segment that waits for its class is rewritten once, also if the store then ignores the class.
func TestLeftoversAreRewrittenOnce(t *testing.T) {
	t.Parallel()
	for name, adjust := range map[string]func(*metadata.RemoteSegment){
		"three a day":            func(*metadata.RemoteSegment) {},
		"timestamps stand still": func(s *metadata.RemoteSegment) { s.MaxTimestamp = 1 },
		"a little ahead":         func(s *metadata.RemoteSegment) { s.MaxTimestamp += 1000 },
		"far ahead":              func(s *metadata.RemoteSegment) { s.MaxTimestamp *= 1000 },
	} {
		q := newQuiet(-1)
		q.rules.lacksClass = func(s *metadata.RemoteSegment) bool { return q.rules.isSmall(s.LogBytes) }
		q.pass(10, 150e6, adjust)
		for offset := range int64(6 * 24) {
			if n := q.times[offset]; n != 1 {
				t.Fatalf("%s: offset %d was rewritten %d times", name, offset, n)
			}
		}
		if name != "far ahead" && len(q.rows) > 7*6+3*24 {
			t.Errorf("%s: %d segments are left", name, len(q.rows))
		}
	}
}

func TestLargerSegmentsResetTheCursor(t *testing.T) {
	t.Parallel()
	q := newQuiet(-1)
	q.pass(5, 300e6)
	q.rules.largest *= 2
	if q.merge(); q.times[0] != 1 {
		t.Errorf("the first segment is not merged: %+v", q.cursor)
	}
}

func TestTheMergeRateFollowsIngest(t *testing.T) {
	t.Parallel()
	const ingest = 20e6
	var meter ingestMeter
	for hour := range 15 * 24 {
		got := meter.mergeRate(firstOf2027.Add(time.Duration(hour)*time.Hour), int64(min(hour, 10*24))*3600*ingest)
		if hour > 0 && hour <= 12*24 && got < 2*ingest || hour > 13*24 && got != tier.BaseMergeRate {
			t.Fatalf("hour %d: %v bytes per second", hour, got)
		}
	}
}
