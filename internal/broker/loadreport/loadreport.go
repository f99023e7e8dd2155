// Package loadreport smooths a broker's traffic, and decides when its load is worth a write to Postgres.
package loadreport

import (
	"maps"
	"time"

	"varve/metadata"
)

const (
	// Interval is the time between two calls of Reporter.Next.
	Interval = 5 * time.Second
	// keepAlive is the time between reports while no partition changes.
	keepAlive = 30 * time.Second
	// pausePerReplica spaces reports with partitions, so that a broker writes about 2 kB/s at most.
	pausePerReplica = 5 * time.Millisecond
	// window is the time constant of the moving averages.
	window = 2 * time.Minute
)

// A Sample is the state of one replica.
type Sample struct {
	LocalBytes, MoveBytes int64
	BytesIn, BytesOut     int64 // counters
	Leads                 bool
}

// average is the traffic of a replica in its present role.
type average struct {
	last    Sample
	age     time.Duration
	in, out float64 // bytes per second
}

func (a average) next(s Sample, elapsed time.Duration) average {
	// Traffic moves with the leadership. Were it to fade, the planner would move it again.
	if s.Leads != a.last.Leads || s.BytesIn < a.last.BytesIn || s.BytesOut < a.last.BytesOut || elapsed <= 0 {
		return average{last: s}
	}
	a.age += elapsed
	weight := min(elapsed.Seconds()/min(a.age, window).Seconds(), 1)
	a.in += weight * (float64(s.BytesIn-a.last.BytesIn)/elapsed.Seconds() - a.in)
	a.out += weight * (float64(s.BytesOut-a.last.BytesOut)/elapsed.Seconds() - a.out)
	a.last = s
	return a
}

// Loads are those of a broker's replicas.
type Loads = map[metadata.TopicPartition]metadata.PartitionLoad

// A Reporter is ready for use as its zero value. It is not safe for concurrent use.
type Reporter struct {
	averages map[metadata.TopicPartition]average
	stored   Loads // what Postgres has; nil: unknown

	sampledAt, reportedAt, storedAt time.Time
}

// Next takes in the samples of all replicas. If due, the caller has to report, or else call Resend.
// Loads is nil if the stored ones are good enough.
func (r *Reporter) Next(samples map[metadata.TopicPartition]Sample, now time.Time) (loads Loads, due bool) {
	averages := make(map[metadata.TopicPartition]average, len(samples))
	loads = make(Loads, len(samples))
	for tp, s := range samples {
		a := average{last: s}
		if before, ok := r.averages[tp]; ok {
			a = before.next(s, now.Sub(r.sampledAt))
		}
		averages[tp] = a
		loads[tp] = metadata.PartitionLoad{LocalBytes: s.LocalBytes, MoveBytes: s.MoveBytes,
			BytesInPerSec: int64(a.in), BytesOutPerSec: int64(a.out)}
	}
	r.averages, r.sampledAt = averages, now

	rested := now.Sub(r.storedAt) >= time.Duration(len(loads))*pausePerReplica
	switch {
	case r.stored == nil || rested && !maps.EqualFunc(loads, r.stored, similar):
		r.stored, r.storedAt, r.reportedAt = loads, now, now
		return loads, true
	case now.Sub(r.reportedAt) >= keepAlive:
		r.reportedAt = now
		return nil, true
	}
	return nil, false
}

// Resend has the next report be a whole one, because Postgres may lack the last.
func (r *Reporter) Resend() { r.stored = nil }

// similar reports whether no value differs by more than both a tenth and 1 KiB.
func similar(a, b metadata.PartitionLoad) bool {
	near := func(x, y int64) bool { return max(x-y, y-x) <= max(y/10, 1<<10) }
	return near(a.LocalBytes, b.LocalBytes) && near(a.MoveBytes, b.MoveBytes) &&
		near(a.BytesInPerSec, b.BytesInPerSec) && near(a.BytesOutPerSec, b.BytesOutPerSec)
}
