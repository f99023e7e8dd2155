package merge

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/test/testenv"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// A quiet partition is the model of one in the bucket: it uploads, merges from its cursor on, and
// counts.
type quiet struct {
	rules    mergeRules
	rows     []metadata.RemoteSegment
	cursor   mergeCursor
	scanned  int           // rows
	uploaded int64         // bytes
	rewrites int64         // bytes written again
	requests int           // of the store, because of merges
	times    map[int64]int // how often the bytes from an offset on were written again
}

var firstOf2027 = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func newQuiet(retention time.Duration) *quiet {
	return &quiet{times: map[int64]int{}, rules: mergeRules{now: firstOf2027, retention: retention, largest: 1 << 30,
		unfit:      func(uuid.UUID) bool { return false },
		lacksClass: func(*metadata.RemoteSegment) bool { return false }}}
}

// planMerges returns the runs of a first scan.
func planMerges(rows []metadata.RemoteSegment, r mergeRules) [][]metadata.RemoteSegment {
	runs, _ := newMergeScan(mergeCursor{}, r, math.MaxInt64).next(rows, false)
	return runs
}

// upload adds a segment of so many bytes with the records of the last hour.
func (q *quiet) upload(bytes int64) {
	end := manifest.TieredEnd(q.rows)
	q.rows = append(q.rows, metadata.RemoteSegment{ID: uuid.New(), BaseOffset: end, EndOffset: end + 1,
		State: metadata.SegmentLive, MaxTimestamp: q.rules.now.UnixMilli(), LogBytes: bytes, ChangedAt: q.rules.now})
	q.uploaded += bytes
}

// merge does what the leader does.
func (q *quiet) merge() {
	if !q.rules.allows(day) {
		return
	}
	scan := newMergeScan(q.cursor, q.rules, math.MaxInt64)
	rows := q.rows[manifest.SegmentOf(q.rows, scan.at):]
	runs, scan := scan.next(rows, false)
	q.cursor, q.scanned = scan.cursor, q.scanned+len(rows)
	for _, run := range runs {
		whole := run[0]
		whole.ID = uuid.New()
		whole.ChangedAt = q.rules.now
		whole.EndOffset = run[len(run)-1].EndOffset
		whole.LogBytes = 0
		for _, part := range run {
			whole.LogBytes += part.LogBytes
			whole.MaxTimestamp = max(whole.MaxTimestamp, part.MaxTimestamp)
		}
		for offset := whole.BaseOffset; offset < whole.EndOffset; offset++ {
			q.times[offset]++
		}
		q.rewrites += whole.LogBytes
		q.requests += len(run) + 2 + 4 // a GET for each part, the last index and the owner; two PUTs, two HEADs

		// The other runs are parts of the old rows, which stay as they are.
		i := manifest.SegmentOf(q.rows, whole.BaseOffset)
		q.rows = slices.Concat(q.rows[:i], []metadata.RemoteSegment{whole}, q.rows[i+len(run):])
	}
}

// retain deletes what is due, and returns how late the oldest record of it is.
func (q *quiet) retain(timestamps []int64) (late time.Duration) {
	for len(q.rows) > 0 && q.rules.now.Sub(time.UnixMilli(q.rows[0].MaxTimestamp)) > q.rules.retention {
		late = max(late, q.rules.now.Sub(time.UnixMilli(timestamps[q.rows[0].BaseOffset]))-q.rules.retention)
		q.rows = q.rows[1:]
	}
	return late
}

// TestAYearOfHourlySegments: few are left, and each byte was written again twice at most.
func TestAYearOfHourlySegments(t *testing.T) {
	testenv.NoRace(t)
	t.Parallel()
	const hours = 365 * 24
	for name, c := range map[string]struct {
		retention time.Duration
		bytes     int64
		left      int // at most
		most      int // times that a byte was written again
	}{
		"small ones":                       {-1, 1000, 90, 3},
		"small ones that are kept a year":  {365 * day, 1000, 90, 2},
		"small ones that are kept a month": {30 * day, 1000, 31 + 49, 1},
		"small ones that are kept a week":  {7 * day, 1000, 7*24 + 1, 0},
		"10 MB each":                       {-1, 10 << 20, 365/4 + 16 + 49, 2},
		"72 MB each, as in docs/cost.md":   {-1, 72e6, 2*365 + 49, 1},
		"270 MB each":                      {-1, 270e6, hours, 0},
	} {
		t.Run(name, func(t *testing.T) {
			q := newQuiet(c.retention)
			var timestamps []int64
			var late time.Duration
			for hour := range hours {
				if len(q.rows) == hour && hour > 60*24 && !testenv.IsAll() {
					break // nothing is merged, and plans over so many segments take long
				}
				q.rules.now = q.rules.now.Add(time.Hour)
				timestamps = append(timestamps, q.rules.now.UnixMilli())
				q.upload(c.bytes)
				q.merge()
				if c.retention >= 0 {
					late = max(late, q.retain(timestamps))
				}
			}

			most := 0
			for _, n := range q.times {
				most = max(most, n)
			}
			t.Logf("%d of %d segments are left, %.2f bytes were written again per byte, in %d requests", len(q.rows),
				hours, float64(q.rewrites)/float64(q.uploaded), q.requests)
			if len(q.rows) > c.left || most > c.most {
				t.Errorf("%d segments are left, at most %d expected; a byte was written again %d times, at most %d "+
					"expected", len(q.rows), c.left, most, c.most)
			}
			if late > c.retention/shares+time.Hour {
				t.Errorf("a record was deleted %v too late", late)
			}
		})
	}
}

// TestManySegmentsADay: one transaction cannot replace all segments of a day. Their bytes are
// written again once more than others, at most.
func TestManySegmentsADay(t *testing.T) {
	t.Parallel()
	q := newQuiet(-1)
	for range 40 * 24 * 60 {
		q.rules.now = q.rules.now.Add(time.Minute)
		q.upload(1000)
		if q.rules.now.Minute() == 0 {
			q.merge()
		}
	}
	most := 0
	for _, n := range q.times {
		most = max(most, n)
	}
	if left := len(q.rows); left > 3*24*60 || most > 3 {
		t.Errorf("%d segments are left, and a byte was written again %d times", left, most)
	}
}

// TestForksDoNotCopyByMerging: segments stay as they are whose objects another topic has.
func TestForksDoNotCopyByMerging(t *testing.T) {
	t.Parallel()
	q := newQuiet(-1)
	for range 10 {
		q.upload(1000)
	}
	q.rules.now = q.rules.now.Add(40 * day)
	if n := len(planMerges(q.rows, q.rules)); n != 1 {
		t.Errorf("%d merges of segments with objects of their own", n)
	}
	for i := range q.rows {
		q.rows[i].Shares = &metadata.RemoteSegment{}
	}
	if runs := planMerges(q.rows, q.rules); len(runs) > 0 {
		t.Errorf("shared segments are merged: %v", runs)
	}
}

// TestMergePlansAreSafe: whatever the bucket has of a partition, a plan merges only neighbours that
// may be merged, into segments of the right size, with records of one window. Retention, and other
// plans, lose nothing by it.
func TestMergePlansAreSafe(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	merged := 0
	for range 1000 {
		q := newQuiet([]time.Duration{-1, 40 * day, 400 * day}[rng.IntN(3)])
		q.rules.logStart = rng.Int64N(20)
		q.rules.largest = 1 << (10 + rng.IntN(20))

		spoilt := map[uuid.UUID]bool{}
		q.rules.unfit = func(id uuid.UUID) bool { return spoilt[id] }
		step := time.Duration(1+rng.IntN(48)) * time.Hour
		for range 1 + rng.IntN(700) {
			q.rules.now = q.rules.now.Add(time.Duration(rng.Int64N(int64(step))))
			q.upload(rng.Int64N(100) * q.rules.largest / 300)
			last := &q.rows[len(q.rows)-1]
			switch rng.IntN(100) {
			case 0:
				last.BaseOffset++ // behind a gap
				last.EndOffset += 2
			case 1:
				last.Reason = metadata.CopyOfCompacted
			case 2:
				last.MaxTimestamp = -1
			case 3:
				last.MaxTimestamp += rng.Int64N(int64(60*day/time.Millisecond)) - int64(30*day/time.Millisecond)
			case 4:
				spoilt[last.ID] = true
			}
		}

		next := 0
		for _, run := range planMerges(q.rows, q.rules) {
			merged++
			at := slices.IndexFunc(q.rows, func(r metadata.RemoteSegment) bool { return r.ID == run[0].ID })
			bytes := int64(0)
			oldest := run[0].MaxTimestamp
			newest := run[0].MaxTimestamp
			for i, part := range run {
				bytes += part.LogBytes
				oldest = min(oldest, part.MaxTimestamp)
				newest = max(newest, part.MaxTimestamp)
				if q.rows[at+i].ID != part.ID || i > 0 && part.BaseOffset != run[i-1].EndOffset ||
					part.BaseOffset < q.rules.logStart || part.Reason != "" || part.MaxTimestamp < 0 ||
					spoilt[part.ID] || q.rules.now.Sub(part.ChangedAt) < settledFor {
					t.Fatalf("part %d of %d: %+v", i, len(run), part)
				}
			}
			span := time.Duration(newest-oldest) * time.Millisecond
			if at < next || len(run) < minParts || len(run) > maxParts || bytes > q.rules.largest ||
				q.rules.retention >= 0 && span > q.rules.retention/shares {
				t.Fatalf("%d segments from %d on with %d bytes, of %v", len(run), at, bytes, span)
			}
			next = at + len(run)
		}
	}
	if merged < 1000 {
		t.Errorf("only %d runs", merged)
	}
}

func TestColdSegmentsAreNotMerged(t *testing.T) {
	t.Parallel()
	for class, want := range map[string]int{"STANDARD": 1, "INTELLIGENT_TIERING": 0} {
		q := newQuiet(-1)
		for i := range minParts {
			q.upload(1000)
			q.rows[i].StorageClass = class
		}
		q.rules.now = q.rules.now.Add(3 * day)
		if got := len(planMerges(q.rows, q.rules)); got != want {
			t.Errorf("%s: %d merges, want %d", class, got, want)
		}
	}
}

// A limited tail gives each of a thousand partitions a segment every 80 s.
func TestEarlySegmentsAreMerged(t *testing.T) {
	t.Parallel()
	q := newQuiet(-1)
	for range 3 * day / (80 * time.Second) {
		q.upload(1_600_000)
		q.rules.now = q.rules.now.Add(80 * time.Second)
	}
	q.rules.now = q.rules.now.Add(2 * day)
	q.merge()
	if len(q.rows) != 3*3 {
		t.Errorf("three days have %d segments, want three each", len(q.rows))
	}
}
