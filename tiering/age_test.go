package tiering_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"varve/commitlog/record"
	"varve/internal/test/testpg"
	"varve/tiering"
)

// TestEmptyingATopic: as in Kafka, one run of retention takes all that is old, however much, in
// either tier.
func TestEmptyingATopic(t *testing.T) {
	t.Parallel()
	const segments = 300
	for name, tiered := range map[string]string{"tiered": "true", "not tiered": "false"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStack(t, map[string]string{"remote.storage.enable": tiered, "retention.ms": "-1",
				"local.retention.ms": "-2"})
			for range segments {
				s.produce(100)
			}
			if tiered == "true" { // as uploads would leave it, but for the objects
				testpg.Exec(t, s.database, fmt.Sprintf(`
					INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
						leader_epoch, state, uploader, max_timestamp)
					SELECT gen_random_uuid(), '%s', 0, 10 * i, 10 * i + 10, %d, 1, 1, 1000
					FROM generate_series(0, %d) AS i`,
					s.partition.Key().TopicID, s.partition.LeaderEpoch(), segments-1))
			}

			s.set("retention.ms", "1")
			s.ahead.Store(int64(time.Minute))
			s.run("retention")
			if o := s.partition.Offsets(); o.LogStart != 10*segments || o.LocalStart != 10*segments {
				t.Errorf("offsets: %+v", o)
			}
			if live := s.live(); len(live) > 0 {
				t.Errorf("%d segments are still live in the bucket", len(live))
			}
		})
	}
}

// TestNothingIsOldByAWrongClock: while the time is in doubt, nothing goes for its age, and nothing
// by the broker's own clock if Postgres' says something else. All goes when both are right.
func TestNothingIsOldByAWrongClock(t *testing.T) {
	t.Parallel()
	for name, wrong := range map[string]struct {
		ahead time.Duration
		sure  bool
	}{"in doubt": {0, false}, "Postgres is behind": {-time.Hour, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var right atomic.Bool
			s := startStack(t, map[string]string{"retention.ms": "-1", "local.retention.ms": "-2"},
				func(c *tiering.Config) {
					c.Now = func() (time.Time, bool) {
						if right.Load() {
							return time.Now(), true
						}
						return time.Now().Add(wrong.ahead), wrong.sure
					}
				})

			s.produceSegments(3)
			s.awaitLive(3)
			s.set("retention.ms", "1")
			s.set("local.retention.ms", "1")
			s.passes(20)
			if o := s.partition.Offsets(); len(s.live()) != 3 || o.LogStart != 0 || o.LocalStart != 0 {
				t.Errorf("%d segments are live, log start %d, local start %d", len(s.live()), o.LogStart, o.LocalStart)
			}

			right.Store(true)
			s.runUntil(func() bool { return len(s.live()) == 0 && s.partition.Offsets().LocalStart == 30 })
		})
	}
}

// TestSweepingWaitsForTheRightTime: Postgres tells the grace of deleted segments by its own clock.
// When that may have jumped, their objects stay, and so does the ledger.
func TestSweepingWaitsForTheRightTime(t *testing.T) {
	t.Parallel()
	var sure atomic.Bool
	sure.Store(true)
	s := startStack(t, keepLocal, func(c *tiering.Config) {
		c.Now = func() (time.Time, bool) {
			return time.Now(), sure.Load()
		}
	})
	s.produce(1000)
	s.awaitLive(1)

	// One segment was doomed yesterday, another one was deleted a year ago.
	sure.Store(false)
	testpg.Exec(t, s.database, `UPDATE remote_segment SET state = 2, changed_at = clock_timestamp() - interval '1 day'`)
	testpg.Exec(t, s.database, `
		INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
			leader_epoch, state, uploader, changed_at)
		VALUES (gen_random_uuid(), gen_random_uuid(), 0, 0, 10, 0, 3, 1, clock_timestamp() - interval '1 year')`)
	before := s.objects()[0]
	s.passes(20)
	old := func() int {
		return testpg.Count(t, s.database,
			`SELECT count(*) FROM remote_segment WHERE changed_at < clock_timestamp() - interval '1 hour'`)
	}

	if n := old(); n != 2 || !slices.Contains(s.objects(), before) {
		t.Errorf("%d of 2 rows are left, and of the objects %v", n, s.objects())
	}
	sure.Store(true)
	s.runUntil(func() bool { return old() == 0 })
}

// TestSkewDoesNotHurryTrimming: local copies outlive their upload by the lag of a standby, also
// when the broker's clock is two hours ahead of Postgres', or the time was not known during the
// upload.
func TestSkewDoesNotHurryTrimming(t *testing.T) {
	t.Parallel()
	for name, known := range map[string]bool{"two hours ahead": true, "not known": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sure, skew := known, time.Duration(0)
			if known {
				skew = -2 * time.Hour
			}
			s := startStack(t, map[string]string{"local.retention.bytes": "1"}, func(cfg *tiering.Config) {
				cfg.StandbyLag = time.Hour
				cfg.Now = func() (time.Time, bool) { return time.Now().Add(skew), sure }
			})
			s.produceSegments(2)
			s.awaitLive(2)
			sure = true
			s.expectFirst(0)
			skew = 2 * time.Hour
			s.expectFirst(10)
		})
	}
}

// TestRetentionSaysWhatTimesItGoesBy: what goes is logged with its newest record's time, and what
// waits for a record from the future once, with that time.
func TestRetentionSaysWhatTimesItGoesBy(t *testing.T) {
	t.Parallel()
	var said log
	s := startStack(t, map[string]string{"retention.ms": "1", "remote.storage.enable": "false"},
		tellingTo(&said))
	for _, at := range []time.Time{time.Unix(1_700_000, 0), time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC),
		time.Unix(1_700_000, 0)} {
		b := record.NewBuilder()
		b.Add(at.UnixMilli(), nil, []byte("v"))
		if _, err := s.partition.Append(b.Build(), -1, time.Now()); err != nil {
			t.Fatal(err)
		}
		s.seal()
	}
	s.passes(20)
	if n := said.count("retention waits"); n != 1 ||
		said.count("topic=events partition=0 first_offset=1 end_offset=2 newest_record=2100-01-01T00:00:00Z") != 1 {
		t.Errorf("said %d times: %s", n, said.String())
	}
	if start := s.partition.Offsets().LogStart; start != 1 ||
		said.count("reason=retention.ms segments=0 newest_record=1970-01-20T16:13:20Z") != 1 {
		t.Errorf("log start %d, %s", start, said.String())
	}
}

// log keeps what is logged.
type log struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// count is how often what is part of it.
func (l *log) count(what string) int { return strings.Count(l.String(), what) }
