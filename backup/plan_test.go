package backup

import (
	"slices"
	"testing"
	"time"
)

// TestOlderCheckpointsAreThinnedOut: a month of checkpoints, one each minute, becomes some sixty of
// the last hour, one for each hour of the last week and one for each day before.
func TestOlderCheckpointsAreThinnedOut(t *testing.T) {
	t.Parallel()
	newest := time.Date(2026, 12, 24, 18, 30, 0, 0, time.UTC)
	var taken []time.Time
	for at := newest; newest.Sub(at) < 40*24*time.Hour; at = at.Add(-time.Minute) {
		taken = append(taken, at)
	}

	goes := map[int]bool{}
	for _, i := range superfluous(taken) {
		goes[i] = true
	}
	count := func(from, to time.Duration) (n int) {
		for i, at := range taken {
			if age := newest.Sub(at); !goes[i] && age >= from && age < to {
				n++
			}
		}
		return n
	}
	const hour, day = time.Hour, 24 * time.Hour
	if n := count(0, hour); n != 60 {
		t.Errorf("%d of the last hour", n)
	}
	if n := count(hour+time.Minute, 7*day); n != 7*24-1 {
		t.Errorf("%d of the last week, without the last hour", n)
	}
	if n := count(7*day+hour, 30*day); n != 23 {
		t.Errorf("%d of the last month, without the last week", n)
	}
	if n := count(30*day+time.Minute, 41*day); n != 0 {
		t.Errorf("%d that are older", n)
	}
}

// TestEachMomentOfAWeekHasACheckpoint: a controller writes one each minute for ten days, and thins
// them out each hour. A group that is set back to any moment of the last week gets offsets that are
// less than an hour older.
func TestEachMomentOfAWeekHasACheckpoint(t *testing.T) {
	t.Parallel()
	const week = 7 * 24 * time.Hour
	began := time.Date(2026, 12, 14, 18, 30, 0, 0, time.UTC)
	var taken []time.Time // the newest first
	for now := began; now.Sub(began) < 10*24*time.Hour; now = now.Add(time.Minute) {
		taken = slices.Insert(taken, 0, now)
		if now.Sub(began)%thinEvery != 0 {
			continue
		}
		for _, i := range slices.Backward(superfluous(taken)) {
			taken = slices.Delete(taken, i, i+1)
		}

		for i := 1; i < len(taken) && now.Sub(taken[i-1]) < week; i++ {
			if gap := taken[i-1].Sub(taken[i]); gap > time.Hour {
				t.Fatalf("at %v there is no checkpoint in the %v before %v", now, gap, taken[i-1])
			}
		}
	}
	if len(taken) > 300 || taken[0].Sub(taken[len(taken)-1]) < week {
		t.Errorf("%d checkpoints are kept, the oldest is of %v", len(taken), taken[len(taken)-1])
	}
}

// TestTheOnlyCheckpointStays, however old it is.
func TestTheOnlyCheckpointStays(t *testing.T) {
	t.Parallel()
	if goes := superfluous([]time.Time{time.Unix(0, 0)}); len(goes) != 0 {
		t.Error(goes)
	}
}

// TestWhatIsReadOfSegments: changes are read as long as they are few; else the whole table.
func TestWhatIsReadOfSegments(t *testing.T) {
	t.Parallel()
	began := time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	many := Part{Rows: 1000}
	few := Part{Rows: 1}
	checkpoint := func(age time.Duration, changes ...Part) *Checkpoint {
		c := &Checkpoint{Tables: []Table{{Name: segmentTable, Parts: append([]Part{many}, changes...),
			Since: &Incremental{Whole: began, Changes: 1, Stored: began.Add(time.Hour)}}}}
		c.TakenAt = began.Add(age)
		return c
	}

	sixty := make([]Part, mostChanges)
	for i := range sixty {
		sixty[i] = few
	}
	for name, c := range map[string]struct {
		last *Checkpoint
		want reading
	}{
		"the first checkpoint": {nil, reading{}},
		"a small table":        {&Checkpoint{Tables: []Table{{Name: segmentTable}}}, reading{}},
		"few changes":          {checkpoint(2*time.Hour, few), reading{began.Add(time.Hour - overlap), 2}},
		"many small parts":     {checkpoint(2*time.Hour, sixty...), reading{began.Add(-overlap), 1}},
		"many full parts": {checkpoint(2*time.Hour, slices.Repeat([]Part{{Rows: 1, Bytes: smallPart}}, mostChanges)...),
			reading{began.Add(time.Hour - overlap), 1 + mostChanges}},
		"many changes": {checkpoint(2*time.Hour, many), reading{}},
	} {
		if got := planTables(c.last, planReading)[segmentTable]; got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// TestChangesAreReadAgainUntilTheyAreStored: few rows in the index replace many parts with changes.
// The next checkpoint has to read those rows again, back to when all of the table was read.
func TestChangesAreReadAgainUntilTheyAreStored(t *testing.T) {
	t.Parallel()
	whole := time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	base := Part{Rows: 1000}
	last := &Checkpoint{Tables: []Table{{Name: segmentTable, Parts: []Part{base, {Rows: 1}},
		Since: &Incremental{Whole: whole, Changes: 1, Stored: whole.Add(time.Hour)}}}}
	next := &Checkpoint{Tables: []Table{{Name: segmentTable, Parts: []Part{base}, Rows: "few"}}}
	next.TakenAt = whole.Add(2 * time.Hour)

	next.Tables[0].mark(&last.Tables[0], next.TakenAt, reading{since: whole.Add(-overlap), keep: 1}, false)
	if got := planReading(&next.Tables[0]); got != (reading{since: whole.Add(-overlap), keep: 1}) {
		t.Errorf("the next checkpoint reads %+v", got)
	}
}

// TestWhenADrillIsDue: it is when the interval is over since the last one. One that failed is
// repeated sooner.
func TestWhenADrillIsDue(t *testing.T) {
	t.Parallel()
	const week = 7 * 24 * time.Hour
	now := time.Date(2026, 12, 24, 18, 30, 0, 0, time.UTC)
	for _, c := range []struct {
		what     string
		last     drillNote
		interval time.Duration
		due      bool
	}{
		{"there was none", drillNote{}, week, true},
		{"yesterday", drillNote{Ended: now.AddDate(0, 0, -1)}, week, false},
		{"a week ago", drillNote{Ended: now.Add(-week)}, week, true},
		{"it failed an hour ago", drillNote{Ended: now.Add(-time.Hour), Error: "no answer"}, week, true},
		{"it failed just now", drillNote{Ended: now.Add(-time.Minute), Error: "no answer"}, week, false},
		{"it failed, and drills are frequent", drillNote{Ended: now.Add(-time.Minute), Error: "no answer"}, time.Minute,
			true},
		{"the clock was a year ahead", drillNote{Ended: now.AddDate(1, 0, 0)}, week, true},
	} {
		if due := c.last.due(now, c.interval); due != c.due {
			t.Errorf("%s: due is %v", c.what, due)
		}
	}
}
