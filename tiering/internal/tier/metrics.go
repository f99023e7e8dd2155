package tier

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

type metrics struct {
	segments, bytes prometheus.Counter
	seconds         prometheus.Histogram
	Retention       prometheus.Histogram
	Errors          *prometheus.CounterVec
	Degraded        *prometheus.CounterVec
	LagBytes        prometheus.Gauge
	LagSegments     prometheus.Gauge
	Failing         prometheus.Gauge
	Withheld        prometheus.Gauge
	Shortfall       prometheus.Gauge
	trims, trimmedB prometheus.Counter
	Relieved        prometheus.Counter
	Deleted         prometheus.Counter
	Repaired        prometheus.Counter
	merges, mergedB prometheus.Counter
	compressedB     *prometheus.CounterVec
	deferredB       prometheus.Counter
	caughtUpB       prometheus.Counter
	Activities      activities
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
		bytes: counter("copy_bytes_total",
			"Bytes of segments and bundles that became live in the bucket, before compression."),
		seconds: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "varve_tier_copy_seconds",
			Help:    "Time to upload a segment, until Postgres lists it as live.",
			Buckets: prometheus.ExponentialBuckets(.01, 2, 14)}),
		Retention: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "varve_tier_retention_seconds",
			Help:    "Time of a pass of retention over all partitions that the broker leads.",
			Buckets: prometheus.ExponentialBuckets(.01, 4, 8)}),
		Errors: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "varve_tier_errors_total",
			Help: "Passes over a partition that failed, by task; each is tried again."}, []string{"task"}),
		Degraded: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "varve_tier_copy_degraded_total",
			Help: "Segments that were uploaded although a task had failed: compress or storage_class."},
			[]string{"task"}),
		LagBytes:    gauge("copy_lag_bytes", "Bytes of sealed segments that are not in the bucket yet."),
		LagSegments: gauge("copy_lag_segments", "Sealed segments that are not in the bucket yet."),
		Failing: gauge("copy_failing_partitions",
			"Partitions whose last upload or repair failed: they are tried again at growing intervals."),
		Withheld: gauge("local_restorable_bytes",
			"Bytes of removed records that this broker's disks keep for varve.undelete.ms, of topics without uploads."),
		Shortfall: gauge("local_shortfall_bytes",
			"Bytes that log directories lack to varve.log.dir.free.min.bytes although their local copies are gone."),
		trims: counter("local_trimmed_segments_total",
			"Local segments removed by retention or because the bucket has them."),
		trimmedB: counter("local_trimmed_bytes_total",
			"Bytes of local segments removed by retention or because the bucket has them."),
		Relieved: counter("local_relieved_bytes_total",
			"Bytes of local segments removed because their log directory was nearly full."),
		Deleted: counter("delete_segments_total", "Segments whose objects were deleted from the bucket."),
		Repaired: counter("healed_segments_total",
			"Segments that were damaged or missing in the bucket, and uploaded again."),
		merges: counter("merged_segments_total", "Small segments in the bucket that became part of larger ones."),
		mergedB: counter("merged_bytes_total",
			"Bytes of segments and bundles that were written to the bucket again to merge small segments."),
		compressedB: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "varve_tier_compression_bytes_total",
			Help: "Bytes of segments that were compressed, by level: default, or fastest while CPU is short or " +
				"uploads are behind."}, []string{"level"}),
		deferredB: counter("compression_deferred_bytes_total",
			"Bytes of segments that were uploaded without compression because uploads were behind."),
		caughtUpB: counter("compression_caught_up_bytes_total",
			"Bytes of segments with deferred compression that were written again."),
	}
	m.Degraded.WithLabelValues(manifest.TaskCompress)
	m.Degraded.WithLabelValues(manifest.TaskClass)
	m.Compressed(segment.DefaultLevel, 0)
	m.Compressed(segment.FastestLevel, 0)
	if reg != nil {
		reg.MustRegister(m.segments, m.bytes, m.seconds, m.Errors, m.LagBytes, m.LagSegments, m.Failing, m.trims,
			m.trimmedB, m.Relieved, m.Deleted, m.Repaired, m.merges, m.mergedB, m.Retention, m.Withheld, m.Degraded,
			m.Shortfall, m.compressedB, m.deferredB, m.caughtUpB)
	}
	return m
}

func (m *metrics) Uploaded(s metadata.RemoteSegment, took time.Duration) {
	m.segments.Inc()
	m.bytes.Add(float64(s.LogBytes + s.IdxBytes))
	m.seconds.Observe(took.Seconds())
	m.Activities.Add(s.TopicPartition, Activity{Copies: 1, CopyBytes: s.LogBytes})
	if segment.IsDeferred(&s) {
		m.deferredB.Add(float64(s.LogBytes))
	}
}

func (m *metrics) Compressed(level segment.Level, bytes int64) {
	m.compressedB.WithLabelValues(level.String()).Add(float64(bytes))
}

func (m *metrics) Merged(parts []metadata.RemoteSegment, s metadata.RemoteSegment) {
	m.merges.Add(float64(len(parts)))
	m.mergedB.Add(float64(s.ObjectBytes() + s.IdxBytes))
	for i := range parts {
		if segment.IsDeferred(&parts[i]) {
			m.caughtUpB.Add(float64(parts[i].LogBytes))
		}
	}
}

func (m *metrics) Trimmed(segments int, bytes int64) {
	m.trims.Add(float64(segments))
	m.trimmedB.Add(float64(bytes))
}
