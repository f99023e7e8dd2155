package tier

import (
	"testing"
	"time"

	"varve/metadata"
	"varve/tiering/internal/segment"
)

// measured returns a Deferral that has seen these rates, in bytes per second.
func measured(compression, bucket int64) *Deferral {
	d, start := &Deferral{Interval: time.Second}, time.Unix(0, 0)
	for range 4 { // they wait for each other, which must not count four times
		d.Compressing.Begin(start)
	}
	for i := range 4 {
		d.Compressing.End(start.Add(time.Duration(i+1)*time.Second), compression)
	}
	d.Sending.Begin(start)
	d.Sending.End(start.Add(time.Second), bucket)
	return d
}

func TestWhenCompressionIsDeferred(t *testing.T) {
	t.Parallel()
	const pause = -1 // of uploads
	for _, c := range []struct {
		name     string
		bucket   int64   // compression has 100
		backlogs []int64 // MiB, one each second
		want     string
	}{
		{"a backlog grows", 1000, []int64{100, 110, 120, 130}, "--xx"},
		{"producers are throttled", 1000, []int64{100, 100, 100}, "--x"},
		{"it is small", 1000, []int64{10, 20, 30, 40}, "----"},
		{"it shrinks after an outage", 1000, []int64{900, 800, 810, 700, 710, 600}, "------"},
		{"uploads have breaks", 1000, []int64{100, 110, pause, 120, 130, pause, 140}, "-------"},
		{"the bucket is slow", 120, []int64{100, 110, 120, 130}, "----"},
		{"it is worked off", 1000, []int64{100, 110, 120, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}, "--xxxxxxxxxx-"},
	} {
		d, got := measured(100, c.bucket), ""
		d.BeginUploads()
		for i, backlog := range c.backlogs {
			now := time.Unix(int64(1000+i), 0)
			d.EndUploads(backlog != pause)
			d.BeginUploads()
			if backlog != pause {
				d.NoteBacklog(now, backlog<<20)
			}
			got += map[bool]string{false: "-", true: "x"}[d.Applies(now)]
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestTheFastestLevelComesBeforeDeferral(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name       string
		cpuIsShort bool
		backlogs   []int64 // MiB, one each second
		want       string  // default, fastest, or x for deferred
	}{
		{"it falls behind, too", false, []int64{100, 110, 120, 130, 140}, "ddffx"},
		{"it catches up slowly", false, []int64{100, 150, 200, 190, 180, 170}, "ddffff"},
		{"it was in use already", true, []int64{100, 110, 120}, "ffx"},
		{"the backlog is gone", false, []int64{100, 110, 120, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}, "ddffffffffffd"},
	} {
		d, got := measured(100, 1000), ""
		for i, backlog := range c.backlogs {
			now := time.Unix(int64(1000+i), 0)
			d.NoteBacklog(now, backlog<<20)
			choice := d.ChooseLevel(now, c.cpuIsShort).String()[:1]
			if d.Applies(now) {
				choice = "x"
			}
			got += choice
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestOnlyTheFastestLevelIsComparedWithTheBucket(t *testing.T) {
	t.Parallel()
	var s State
	var b segment.Built
	b.Lineage = &segment.Lineage{Cause: metadata.CauseUpload}
	b.Segment.LogBytes = segment.MinDeferredBytes
	if policy := s.uploadPolicy(nil, &b); policy.Compressing != nil {
		t.Errorf("with spare CPU: %+v", policy)
	}

	s.Deferral.mu.behindUntil = time.Now().Add(time.Hour)
	if policy := s.uploadPolicy(nil, &b); policy.Compressing == nil {
		t.Errorf("while uploads are behind: %+v", policy)
	}
}

func TestDeferralEndsWhenTheBucketFails(t *testing.T) {
	t.Parallel()
	d, now := measured(100, 1000), time.Unix(1000, 0)
	d.NoteBacklog(now.Add(-time.Minute), minBacklog)
	d.NoteBacklog(now, minBacklog)
	if !d.Applies(now) {
		t.Fatal("nothing is deferred")
	}

	d.Sending.Begin(now.Add(-time.Minute))
	d.Sending.End(now, 0)
	if d.Applies(now) || !d.IsBehind(now) {
		t.Error("uploads are to be behind, and to compress")
	}
}
