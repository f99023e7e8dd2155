package kafkaops

import (
	"testing"
	"time"
)

// TestOffsetRanges: each way in which rpk writes a range gives its offsets in a partition that has
// the offsets 10 to 19. The first record is four hours old, and each next one 20 minutes younger.
func TestOffsetRanges(t *testing.T) {
	now := time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)
	const start, end = 10, 20
	timeOf := func(i int64) time.Time { return now.Add(-4*time.Hour + time.Duration(i-start)*20*time.Minute) }
	offsetAt := func(at time.Time) int64 {
		for i := int64(start); i < end; i++ {
			if !timeOf(i).Before(at) {
				return i
			}
		}
		return Unknown
	}

	for text, want := range map[string][2]int64{
		"start": {10, Endless}, "end": {20, Endless}, ":end": {10, 20}, "start:end": {10, 20},
		"+3": {13, Endless}, "-3": {17, Endless}, "-30": {10, Endless}, "-3:end": {17, 20}, "+30": {20, Endless},
		"12": {12, Endless}, "12:": {12, Endless}, ":12": {10, 12}, "12:14": {12, 14}, "12:12": {12, 12},
		"3": {10, Endless}, "3:5": {10, 10}, "30": {30, Endless}, "15:90": {15, 20}, "30:40": {20, 20},
		"@-4h": {10, Endless}, "@-3h:": {13, Endless}, "@-3h:end": {13, 20}, "@-3h:-2h": {13, 16}, "@-3h:1h": {13, 16},
		"@:-2h":                    {10, 16},
		"@2026-12-24":              {10, Endless},
		"@2026-12-24T15:00:00Z":    {13, Endless},
		"@2026-12-24T15:00:00Z:1h": {13, 16},
		"@2026-12-24T16:00:00+01:00:2026-12-24T16:00:00Z": {13, 16},
		"@1798124400000":          {13, Endless},
		"@2026-12-24 15:00:1h":    {13, 16},
		"@2026-12-24T15:00:00:1d": {13, 20},
		"@1798124400:end":         {13, 20},
	} {
		r, err := ParseRange(text, now)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		from, to := r.offsets(LogRange{Start: start, End: end}, offsetAt(r.From.Time))
		for to > from && !r.Times().Contains(timeOf(to-1)) {
			to--
		}
		if from != want[0] || to != want[1] {
			t.Errorf("%s: [%d, %d), want [%d, %d)", text, from, to, want[0], want[1])
		}
	}

	for _, text := range []string{"", ":", "begin", "5:3", "1:2:3", "end:start", "@", "@:", "@soon", "@1h", "@-1h:-2h",
		"@:1h", "1.5"} {
		if r, err := ParseRange(text, now); err == nil {
			t.Errorf("%q was taken for %+v", text, r)
		}
	}
}
