package backup_test

import (
	"bytes"
	"context"
	"hash/crc32"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/backup"
	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/metadata/postgres"
	"varve/tiering"
)

// patience is how long a test waits for a drill, which takes a part of a second.
const patience = 30 * time.Second

// addSegment brings a segment with one record to the bucket, and makes it live.
func (r *rig) addSegment(t *testing.T, offset int64) metadata.RemoteSegment {
	t.Helper()
	b := record.NewBuilder()
	b.BaseOffset = offset
	log := b.Add(1, nil, []byte("value")).Build()
	info := commitlog.SegmentInfo{BaseOffset: offset, EndOffset: offset + 1, Bytes: int64(len(log))}
	sum, err := tiering.Summarize(bytes.NewReader(log), info, nil)
	if err != nil {
		t.Fatal(err)
	}

	seg := metadata.RemoteSegment{ID: uuid.New(), TopicPartition: r.topic, BaseOffset: offset, EndOffset: offset + 1,
		Uploader: 1, MaxTimestamp: sum.MaxTimestamp, LogBytes: info.Bytes, LogCRC32C: sum.CRC32C}
	bundle := tiering.Bundle{Segment: seg, Chunks: sum.Chunks}
	idx := bundle.Encode()
	seg.IdxBytes = int64(len(idx))
	for key, data := range map[string][]byte{tiering.LogKey(&seg): log, tiering.IdxKey(&seg): idx} {
		sum := crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
		if err := r.bucket.Put(t.Context(), key, bytes.NewReader(data),
			tiering.PutOptions{Size: int64(len(data)), CRC32C: sum}); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.store.AddIntent(t.Context(), seg); err != nil {
		t.Fatal(err)
	}
	if err := r.store.CommitSegment(t.Context(), seg, 0); err != nil {
		t.Fatal(err)
	}
	return seg
}

// A scratch is what cmd/varve gives a drill.
type scratch struct {
	postgres.Refill
	schema *postgres.Scratch
}

func (s scratch) Open(ctx context.Context) (backup.Restored, error) {
	return postgres.Open(ctx, postgres.Config{URL: s.URL})
}

func (s scratch) Drop(ctx context.Context) error { return s.schema.Drop(ctx) }

// drillInterval is also how often a controller looks whether a drill is due.
const drillInterval = 5 * time.Millisecond

// A controller does drills while it is on duty.
type controller struct {
	onDuty  atomic.Bool
	looks   atomic.Int64
	drills  atomic.Int64 // that have begun
	metrics *prometheus.Registry
	log     bytes.Buffer // to be read after stop
	stop    func()       // returns when nothing of the controller is left
}

// startController has a broker do drills, with the clock that now has.
func (r *rig) startController(t *testing.T, now *atomic.Pointer[time.Time]) *controller {
	t.Helper()
	c := &controller{metrics: prometheus.NewRegistry()}
	c.onDuty.Store(true)
	log := slog.New(slog.NewTextHandler(&c.log, nil))
	beside := func(ctx context.Context) (backup.Scratch, error) {
		c.drills.Add(1)
		schema, err := postgres.NewScratch(ctx, r.url)
		if err != nil {
			return nil, err
		}
		return scratch{postgres.Refill{URL: schema.URL}, schema}, nil
	}
	driller := backup.NewDriller(backup.DrillerConfig{
		Drill:    backup.Drill{Bucket: r.bucket, Live: r.store, Scratch: beside, Logger: log},
		Interval: drillInterval,
		OnDuty:   func(context.Context) bool { c.looks.Add(1); return c.onDuty.Load() },
		Now:      func() (time.Time, bool) { return *now.Load(), true },
		Logger:   log, Registerer: c.metrics})

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); driller.Run(ctx) }()
	c.stop = func() { cancel(); <-ended }
	t.Cleanup(c.stop)
	return c
}

// metric returns the value of varve_backup_drill_ and name.
func (c *controller) metric(t *testing.T, name string) float64 {
	t.Helper()
	families, err := c.metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "varve_backup_drill_"+name {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	t.Fatalf("there is no metric %s", name)
	return 0
}

// awaitLooks waits until the controller has looked some more times whether a drill is due.
func (c *controller) awaitLooks(t *testing.T) {
	t.Helper()
	enough := c.looks.Load() + 3
	testwait.Until(t, patience, "looks", func() bool { return c.looks.Load() >= enough })
}

// wantNoScratch checks that nothing of a drill is left in the database.
func (r *rig) wantNoScratch(t *testing.T) {
	t.Helper()
	if n := testpg.Count(t, r.url, `SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'varve%'`); n != 0 {
		t.Errorf("%d schemas are left behind", n)
	}
}

// TestADrillIsDoneOnceForAllControllers: the first controller does a drill, which finds nothing
// wrong. The next one tells the same by its metrics, and does none before it is time.
func TestADrillIsDoneOnceForAllControllers(t *testing.T) {
	r := newRig(t)
	r.addSegment(t, 0)
	r.save(t)
	r.addSegment(t, 1) // only the bucket tells a restore of this one

	var clock atomic.Pointer[time.Time]
	began := time.Now()
	clock.Store(&began)
	seconds := func(at time.Time) float64 { return float64(at.UnixMilli()) / 1000 }
	awaitSound := func(c *controller, at time.Time) {
		t.Helper()
		sound := func() bool { return c.metric(t, "timestamp_seconds") == seconds(at) }
		testwait.Until(t, patience, "a sound drill", sound)
	}

	first := r.startController(t, &clock)
	awaitSound(first, began)
	first.awaitLooks(t) // the controller sets one metric after the other
	if took := first.metric(t, "seconds"); took <= 0 || took > patience.Seconds() {
		t.Errorf("the restore took %v s", took)
	}
	first.onDuty.Store(false)
	awaitSound(first, time.Unix(0, 0))
	first.stop()
	if n := first.drills.Load(); n != 1 || strings.Contains(first.log.String(), "WARN") {
		t.Errorf("%d drills\n%s", n, first.log.String())
	}
	r.wantNoScratch(t)

	second := r.startController(t, &clock)
	awaitSound(second, began)
	second.awaitLooks(t)
	if n := second.drills.Load(); n != 0 {
		t.Errorf("the next controller has done %d drills", n)
	}
	later := began.Add(drillInterval)
	clock.Store(&later)
	awaitSound(second, later)
}

// TestADrillFindsALostObject: it is in the middle of a partition's history, whose end is there.
func TestADrillFindsALostObject(t *testing.T) {
	r := newRig(t)
	r.addSegment(t, 0)
	lost := r.addSegment(t, 1)
	r.addSegment(t, 2)
	r.save(t)
	if err := r.bucket.Delete(t.Context(), []string{tiering.LogKey(&lost)}); err != nil {
		t.Fatal(err)
	}

	var clock atomic.Pointer[time.Time]
	now := time.Now()
	clock.Store(&now)
	c := r.startController(t, &clock)
	testwait.Until(t, patience, "the finding", func() bool { return c.metric(t, "lacking") == 1 })
	if at := c.metric(t, "timestamp_seconds"); at != 0 {
		t.Errorf("the drill counts as sound at %v", at)
	}
	c.stop()
	said := c.log.String()
	if strings.Count(said, "WARN") != 1 || !strings.Contains(said, lost.ID.String()) ||
		!strings.Contains(said, "hint=") {
		t.Error(said)
	}
}

// TestADrillEndsWithItsBroker: the broker stops while the store sends nothing. Nothing of the drill
// is left, and the next controller does it.
func TestADrillEndsWithItsBroker(t *testing.T) {
	r := newRig(t)
	r.save(t)
	var clock atomic.Pointer[time.Time]
	now := time.Now()
	clock.Store(&now)

	slow := &stuck{Bucket: r.bucket, asked: make(chan struct{}, 1)}
	r.bucket = slow
	first := r.startController(t, &clock)
	select {
	case <-slow.asked:
	case <-time.After(patience):
		t.Fatal("no drill has begun")
	}
	first.stop()
	r.wantNoScratch(t)
	if first.log.Len() > 0 {
		t.Errorf("a drill that was stopped is no news: %s", first.log.String())
	}

	r.bucket = slow.Bucket
	second := r.startController(t, &clock)
	testwait.Until(t, patience, "the drill", func() bool { return second.metric(t, "timestamp_seconds") > 0 })
}

// stuck is a bucket whose store sends no backup. It tells asked that it should.
type stuck struct {
	tiering.Bucket
	asked chan struct{}
}

func (s *stuck) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if !strings.HasPrefix(key, "backup/") {
		return s.Bucket.Get(ctx, key, offset, length)
	}
	s.asked <- struct{}{}
	<-ctx.Done()
	return nil, ctx.Err()
}
