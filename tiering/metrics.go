package tiering

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/metadata"
)

type metrics struct {
	segments, bytes prometheus.Counter
	seconds         prometheus.Histogram
	retention       prometheus.Histogram
	errors          *prometheus.CounterVec
	lagBytes        prometheus.Gauge
	lagSegments     prometheus.Gauge
	failing         prometheus.Gauge
	withheld        prometheus.Gauge
	trims, trimmedB prometheus.Counter
	relieved        prometheus.Counter
	deleted         prometheus.Counter
	healed          prometheus.Counter
	merges, mergedB prometheus.Counter
	activities      activities
}

func newMetrics(reg prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: "varve_tier_" + name, Help: help})
	}
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Name: "varve_tier_" + name, Help: help})
	}

	m := &metrics{
		segments: counter("copy_segments_total", "Segments that became live in the bucket."),
		bytes:    counter("copy_bytes_total", "Bytes of segments and bundles that became live in the bucket."),
		seconds: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "varve_tier_copy_seconds",
			Help:    "Time to upload a segment, until Postgres lists it as live.",
			Buckets: prometheus.ExponentialBuckets(.01, 2, 14)}),
		retention: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "varve_tier_retention_seconds",
			Help:    "Time of a pass of retention over all partitions that the broker leads.",
			Buckets: prometheus.ExponentialBuckets(.01, 4, 8)}),
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "varve_tier_errors_total",
			Help: "Passes over a partition that failed, by task; each is tried again."}, []string{"task"}),
		lagBytes:    gauge("copy_lag_bytes", "Bytes of sealed segments that are not in the bucket yet."),
		lagSegments: gauge("copy_lag_segments", "Sealed segments that are not in the bucket yet."),
		failing: gauge("copy_failing_partitions",
			"Partitions whose last upload or repair failed: they are tried again at growing intervals."),
		withheld: gauge("local_restorable_bytes",
			"Bytes of removed records that this broker's disks keep for varve.undelete.ms, of topics without uploads."),
		trims: counter("local_trimmed_segments_total",
			"Local segments removed by retention or because the bucket has them."),
		trimmedB: counter("local_trimmed_bytes_total",
			"Bytes of local segments removed by retention or because the bucket has them."),
		relieved: counter("local_relieved_bytes_total",
			"Bytes of local segments removed because their log directory was nearly full."),
		deleted: counter("delete_segments_total", "Segments whose objects were deleted from the bucket."),
		healed: counter("healed_segments_total",
			"Segments that were damaged or missing in the bucket, and uploaded again."),
		merges: counter("merged_segments_total", "Small segments in the bucket that became part of larger ones."),
		mergedB: counter("merged_bytes_total",
			"Bytes of segments and bundles that were written to the bucket again to merge small segments."),
	}
	if reg != nil {
		reg.MustRegister(m.segments, m.bytes, m.seconds, m.errors, m.lagBytes, m.lagSegments, m.failing, m.trims,
			m.trimmedB, m.relieved, m.deleted, m.healed, m.merges, m.mergedB, m.retention, m.withheld)
	}
	return m
}

func (m *metrics) uploaded(s metadata.RemoteSegment, took time.Duration) {
	m.segments.Inc()
	m.bytes.Add(float64(s.LogBytes + s.IdxBytes))
	m.seconds.Observe(took.Seconds())
	m.activities.add(s.TopicPartition, Activity{Copies: 1, CopyBytes: s.LogBytes})
}

func (m *metrics) merged(parts int, s metadata.RemoteSegment) {
	m.merges.Add(float64(parts))
	m.mergedB.Add(float64(s.LogBytes + s.IdxBytes))
}

func (m *metrics) trimmed(segments int, bytes int64) {
	m.trims.Add(float64(segments))
	m.trimmedB.Add(float64(bytes))
}
