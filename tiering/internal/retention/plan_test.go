package retention

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

const minute = int64(60_000) // ms

// tenMinutes returns ten segments of 100 offsets, 1000 bytes and one minute each, the newest one
// minute old. The first so many are live in the bucket (remote), and those from the one with the
// number local on have local copies. The active segment [1000, 1050) is local, and all is stable.
func tenMinutes(remote, local int) holdings {
	now := time.UnixMilli(1_700_000_000_000)
	h := holdings{now: now, Stable: 1050}
	for i := range 10 {
		stamp := now.UnixMilli() - int64(10-i)*minute
		if i < remote {
			h.Remote = append(h.Remote, metadata.RemoteSegment{ID: uuid.New(), BaseOffset: int64(i) * 100,
				EndOffset: int64(i+1) * 100, LogBytes: 1000, MaxTimestamp: stamp})
		}
		if i >= local {
			h.local = append(h.local, commitlog.SegmentInfo{BaseOffset: int64(i) * 100, EndOffset: int64(i+1) * 100,
				Bytes: 1000, MaxTimestamp: stamp, Sealed: true})
		}
	}
	h.local = append(h.local, commitlog.SegmentInfo{BaseOffset: 1000, EndOffset: 1050, Bytes: 500,
		MaxTimestamp: now.UnixMilli()})
	return h
}

// TestDecide walks through retention of ten minutes of records.
func TestDecide(t *testing.T) {
	t.Parallel()
	topic := config.Topic{CleanupDelete: true, RemoteStorage: true, RetentionMs: -1, RetentionBytes: -1,
		LocalRetentionMs: -1, LocalRetentionBytes: -1}
	for _, c := range []struct {
		name          string
		change        func(*config.Topic)
		remote, local int
		logStart      int64
		stable        int64
		wantStart     int64
		wantDoom      int
		wantTrim      int64
		wantReason    string
	}{
		{name: "all is kept", remote: 8, wantReason: "log start"},
		{name: "time, across the seam", change: func(c *config.Topic) { c.RetentionMs = 3*minute + 1 }, remote: 4,
			wantStart: 700, wantDoom: 4, wantTrim: 700, wantReason: "retention.ms"},
		{name: "the longest time is for ever", change: func(c *config.Topic) {
			c.RetentionMs = math.MaxInt64
			c.LocalRetentionMs = math.MaxInt64
		}, remote: 8, wantReason: "log start"},
		{name: "time, all sealed", change: func(c *config.Topic) { c.RetentionMs = 1 }, remote: 10, local: 8,
			wantStart: 1000, wantDoom: 10, wantTrim: 1000, wantReason: "retention.ms"},
		{name: "size counts each segment once and the active one",
			change: func(c *config.Topic) { c.RetentionBytes = 3500 }, remote: 8, wantStart: 700, wantDoom: 7,
			wantTrim: 700, wantReason: "retention.bytes"},
		{name: "nothing above the last stable offset", change: func(c *config.Topic) { c.RetentionMs = 1 }, remote: 0,
			stable: 450, wantStart: 400, wantTrim: 400, wantReason: "retention.ms"},
		{name: "a raised log start dooms what is wholly below", remote: 8, local: 8, logStart: 250, wantStart: 250,
			wantDoom: 2, wantTrim: 250, wantReason: "log start"},
		{name: "compaction alone deletes nothing by age",
			change:     func(c *config.Topic) { c.RetentionMs = 1; c.CleanupDelete = false; c.RemoteStorage = false },
			wantReason: "log start"},
		{name: "compaction alone keeps what is in the bucket, and the copies here", change: func(c *config.Topic) {
			c.RetentionMs = 1
			c.LocalRetentionMs = 1
			c.CleanupDelete = false
			c.RemoteStorage = false
		}, remote: 6, local: 4, wantReason: "log start"},
		{name: "compact,delete: time, across the seam", change: func(c *config.Topic) {
			c.RetentionMs = 3*minute + 1
			c.CleanupCompact = true
			c.RemoteStorage = false
		}, remote: 4, local: 4, wantStart: 700, wantDoom: 4, wantTrim: 700, wantReason: "retention.ms"},
		{name: "local copies go by age when they are live",
			change: func(c *config.Topic) { c.LocalRetentionMs = 3*minute + 1 }, remote: 6, wantTrim: 600,
			wantReason: "log start"},
		{name: "local copies go by size when they are live",
			change: func(c *config.Topic) { c.LocalRetentionBytes = 4500 }, remote: 9, wantTrim: 600,
			wantReason: "log start"},
		{name: "what is not live stays", change: func(c *config.Topic) { c.LocalRetentionMs = 1 }, remote: 0,
			wantReason: "log start"},
	} {
		cfg := topic
		if c.change != nil {
			c.change(&cfg)
		}
		h := tenMinutes(c.remote, c.local)
		h.Config = &cfg
		h.LogStart = c.logStart
		if c.stable > 0 {
			h.Stable = c.stable
		}

		v := Decide(h)
		trim := max(v.LogStart, h.TrimTo(tier.Coverage{To: int64(c.remote) * 100}))
		if v.LogStart != c.wantStart || len(v.Doom) != c.wantDoom || trim != c.wantTrim || v.reason != c.wantReason {
			t.Errorf("%s: log start %d, %d doomed, trim to %d, %s; want %d, %d, %d, %s", c.name, v.LogStart,
				len(v.Doom), trim, v.reason, c.wantStart, c.wantDoom, c.wantTrim, c.wantReason)
		}
	}
}

// TestTheShortcutOfRetentionMissesNothing: whenever a look at the oldest segment ends a pass, the
// whole decision would have changed and told nothing. Without a copy, the reverse holds, too.
func TestTheShortcutOfRetentionMissesNothing(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	orNone := func(n int64) int64 { return max(-1, random.Int64N(2*n)-n) }
	shortcuts := 0
	for range 20_000 {
		remote := 1 + random.IntN(10)
		h := tenMinutes(remote, random.IntN(remote+1))
		h.Config = &config.Topic{CleanupDelete: random.IntN(5) > 0, RemoteCopy: random.IntN(5) == 0,
			RetentionMs: orNone(15 * minute), RetentionBytes: orNone(15_000)}
		h.LogStart = max(0, orNone(300))
		if random.IntN(5) == 0 {
			h.Remote[0].MaxTimestamp = h.now.UnixMilli() + minute
		}
		if random.IntN(5) == 0 {
			h.Remote[random.IntN(remote)].Reason = metadata.CopyOfCompacted
		}

		v := Decide(h)
		idle := v.LogStart == h.LogStart && len(v.Doom) == 0 && v.future == nil
		copied := h.Config.RemoteCopy || manifest.IsCopy(h.Remote, 0)
		live := manifest.IndexOf(h.Remote)
		h.Remote = nil
		if keeps := h.keepsOldest(live); keeps != (idle && !copied) {
			t.Fatalf("the oldest of %d segments stays: %t, but with %+v the plan is %+v", remote, keeps, h.Config, v)
		} else if keeps {
			shortcuts++
		}
	}
	if shortcuts < 1000 {
		t.Errorf("only %d passes took the shortcut", shortcuts)
	}
}

// TestRetentionOfACopy: the bucket has an old copy of a compacted log, which is larger. The log
// decides what goes, also when no copies are made any more. The reason says that it was a copy.
func TestRetentionOfACopy(t *testing.T) {
	t.Parallel()
	h := tenMinutes(8, 0)
	for i := range h.Remote {
		h.Remote[i].LogBytes *= 10
		h.Remote[i].Reason = metadata.CopyOfCompacted
	}

	topic := config.Topic{CleanupCompact: true, CleanupDelete: true, RetentionMs: -1, RetentionBytes: 8500}
	h.Config = &topic
	v := Decide(h)
	if v.LogStart != 200 || len(v.Doom) != 2 || v.reason != metadata.ReasonSize+metadata.OfCompacted {
		t.Errorf("log start %d, %d doomed, %s", v.LogStart, len(v.Doom), v.reason)
	}
}

// TestRetentionAfterAChangeOfLeaders: the new leader has in one large active segment what its
// predecessor sealed and uploaded hour by hour. It counts once.
func TestRetentionAfterAChangeOfLeaders(t *testing.T) {
	t.Parallel()
	cfg := &config.Topic{CleanupDelete: true, RemoteStorage: true, RetentionMs: -1, RetentionBytes: 2000,
		LocalRetentionMs: -1, LocalRetentionBytes: -1}
	h := holdings{now: time.Now(), Config: cfg, Stable: 2100}
	for i := range int64(20) {
		h.Remote = append(h.Remote, metadata.RemoteSegment{ID: uuid.New(), BaseOffset: i * 100,
			EndOffset: (i + 1) * 100, LogBytes: 100, MaxTimestamp: 1})
	}
	for name, local := range map[string][]commitlog.SegmentInfo{
		"active": {{BaseOffset: 1000, EndOffset: 2010, Bytes: 1010}},
		"sealed": {{BaseOffset: 1000, EndOffset: 2010, Bytes: 1010, Sealed: true},
			{BaseOffset: 2010, EndOffset: 2020, Bytes: 10}},
	} {
		h.local = local
		if v := Decide(h); v.LogStart != 0 || len(v.Doom) != 0 {
			t.Errorf("%s: %d of 20 segments go, the log start moves to %d", name, len(v.Doom), v.LogStart)
		}
	}
}

// TestNothingIsOldAtNoTime: while the time is not known, nothing goes for its age in either tier;
// sizes and the log start count all the same.
func TestNothingIsOldAtNoTime(t *testing.T) {
	t.Parallel()
	cfg := &config.Topic{CleanupDelete: true, RemoteStorage: true, RetentionMs: 0, RetentionBytes: -1,
		LocalRetentionMs: 0, LocalRetentionBytes: -1}
	h := holdings{Config: cfg, Stable: 1000, Remote: []metadata.RemoteSegment{{ID: uuid.New(), EndOffset: 100,
		MaxTimestamp: 1, LogBytes: 10}}}
	for i := range int64(3) {
		h.local = append(h.local, commitlog.SegmentInfo{BaseOffset: 100 * i, EndOffset: 100*i + 100, MaxTimestamp: 1,
			Bytes: 10, Sealed: i < 2})
	}
	if v := Decide(h); v.LogStart != 0 || len(v.Doom) != 0 || h.TrimTo(everything) != 0 || h.expiredActive() {
		t.Errorf("log start %d, %d doomed, local copies below %d, the active segment: %t", v.LogStart, len(v.Doom),
			h.TrimTo(everything), h.expiredActive())
	}
	if s := tier.SettledEnd(h.Remote, time.Minute, h.now); s != 0 {
		t.Errorf("local copies may go up to %d", s)
	}
	cfg.RetentionBytes = 20
	cfg.LocalRetentionBytes = 10
	if v := Decide(h); v.LogStart != 100 || v.reason != "retention.bytes" || h.TrimTo(everything) != 200 {
		t.Errorf("log start %d for %s, local copies below %d", v.LogStart, v.reason, h.TrimTo(everything))
	}
}

// TestRecordsFromTheFuture: they keep their segment, and all behind it. It is told when the segment
// would have gone otherwise.
func TestRecordsFromTheFuture(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_700_000_000_000)
	cfg := &config.Topic{CleanupDelete: true, RetentionMs: 60_000, RetentionBytes: -1}
	for _, c := range []struct {
		name    string
		ago     time.Duration // that the segment was written
		stamped time.Duration // ahead of now
		told    bool
	}{
		{"of the year 2100", time.Hour, 70 * 365 * 24 * time.Hour, true},
		{"a clock that is a little ahead", time.Second, time.Second, false},
		{"new enough", time.Hour, -time.Second, false},
	} {
		h := holdings{now: now, Config: cfg, Stable: 1000}
		for i, stamp := range []time.Time{now.Add(-2 * time.Hour), now.Add(c.stamped), now.Add(-2 * time.Hour), now} {
			h.local = append(h.local, commitlog.SegmentInfo{BaseOffset: int64(100 * i), EndOffset: int64(100*i + 100),
				MaxTimestamp: stamp.UnixMilli(), Modified: now.Add(-c.ago), Sealed: i < 3})
		}

		active := h
		active.local = slices.Clone(h.local[:2])
		active.local[1].Sealed = false
		if v := Decide(active); v.LogStart != 100 || (v.future != nil) != c.told {
			t.Errorf("%s, in the active segment: log start %d, in the way: %+v", c.name, v.LogStart, v.future)
		}
		v := Decide(h)
		if v.LogStart != 100 || v.newest != h.local[0].MaxTimestamp || (v.future != nil) != c.told || c.told &&
			v.future.base != 100 {
			t.Errorf("%s: log start %d, newest record %s, in the way: %+v", c.name, v.LogStart, stamp(v.newest),
				v.future)
		}
	}
}

// TestAHoleKeepsTheLocalCopy: of a segment that the bucket has in part.
func TestAHoleKeepsTheLocalCopy(t *testing.T) {
	t.Parallel()
	h := holdings{now: time.Now(), Config: &config.Topic{CleanupDelete: true, RemoteStorage: true, RetentionMs: -1,
		RetentionBytes: -1, LocalRetentionMs: 1, LocalRetentionBytes: -1},
		local: []commitlog.SegmentInfo{{BaseOffset: 0, EndOffset: 200, MaxTimestamp: 1, Sealed: true},
			{BaseOffset: 200, EndOffset: 300, MaxTimestamp: 1, Sealed: true}}}
	from, to := manifest.Contiguous([]metadata.RemoteSegment{{BaseOffset: 0, EndOffset: 90},
		{BaseOffset: 110, EndOffset: 200}, {BaseOffset: 200, EndOffset: 300}})
	if from != 110 || to != 300 || h.TrimTo(tier.Coverage{From: from, To: to}) != 0 {
		t.Errorf("trimmed to %d over a hole in the bucket, which has [%d, %d)",
			h.TrimTo(tier.Coverage{From: from, To: to}), from, to)
	}
}

// TestSettled: a segment that Postgres has known for less time than a standby may lag does not
// count.
func TestSettled(t *testing.T) {
	t.Parallel()
	rows := []metadata.RemoteSegment{{EndOffset: 100, ChangedAt: time.Now().Add(-time.Hour)},
		{BaseOffset: 100, EndOffset: 200, ChangedAt: time.Now()}}
	for lag, want := range map[time.Duration]int64{0: 200, time.Minute: 100, 2 * time.Hour: 0} {
		if got := tier.SettledEnd(rows, lag, time.Now()); got != want {
			t.Errorf("with a standby %v behind, local copies may go up to %d, want %d", lag, got, want)
		}
	}
}

// TestSharedWith: what the bucket has is also in a log as far as both name the same leader epochs.
func TestSharedWith(t *testing.T) {
	t.Parallel()
	bucket := []commitlog.EpochEntry{{Epoch: 1, StartOffset: 0}, {Epoch: 3, StartOffset: 50}}
	for _, c := range []struct {
		name string
		own  []commitlog.EpochEntry
		want int64
	}{
		{"the same", bucket, 100},
		{"a later leader behind it", []commitlog.EpochEntry{{Epoch: 1, StartOffset: 0}, {Epoch: 3, StartOffset: 50},
			{Epoch: 4, StartOffset: 100}}, 100},
		{"the end was lost and given out again", []commitlog.EpochEntry{{Epoch: 1, StartOffset: 0},
			{Epoch: 3, StartOffset: 50}, {Epoch: 4, StartOffset: 70}}, 70},
		{"one epoch was lost", []commitlog.EpochEntry{{Epoch: 1, StartOffset: 0}, {Epoch: 4, StartOffset: 80}}, 50},
		{"copied after compaction", []commitlog.EpochEntry{{Epoch: 1, StartOffset: 0}, {Epoch: 3, StartOffset: 70}},
			100},
		{"the log start has moved", []commitlog.EpochEntry{{Epoch: 3, StartOffset: 60}}, 100},
		{"another log from its start on", []commitlog.EpochEntry{{Epoch: 2, StartOffset: 0}}, 0},
		{"no history", nil, 0},
	} {
		if got := (tier.Coverage{To: 100, Epochs: bucket}).SharedWith(c.own); got.To != c.want {
			t.Errorf("%s: shared up to %d, want %d", c.name, got.To, c.want)
		}
	}
}
