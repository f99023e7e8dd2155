package membership

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/internal/cluster/unwritable"
)

type publisherMetrics struct {
	version   prometheus.Gauge
	outage    prometheus.Gauge
	regressed prometheus.Gauge
	loads     prometheus.Histogram
	fullLoads prometheus.Counter
}

func newPublisherMetrics(reg prometheus.Registerer) publisherMetrics {
	f := promauto.With(reg)
	return publisherMetrics{
		version: f.NewGauge(prometheus.GaugeOpts{
			Name: "varve_metadata_image_version",
			Help: "Version of the metadata image that this broker serves.",
		}),
		outage: f.NewGauge(prometheus.GaugeOpts{
			Name: "varve_metadata_outage",
			Help: "1 while the metadata database cannot be reached.",
		}),
		regressed: f.NewGauge(prometheus.GaugeOpts{
			Name: "varve_metadata_regressed",
			Help: "1 while the metadata database shows an older state than this broker has applied, or another " +
				"cluster.",
		}),
		loads: f.NewHistogram(prometheus.HistogramOpts{
			Name:    "varve_metadata_snapshot_duration_seconds",
			Help:    "Time to read the metadata, or what has changed of it.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 12),
		}),
		fullLoads: f.NewCounter(prometheus.CounterOpts{
			Name: "varve_metadata_full_loads_total",
			Help: "Times that all metadata was read, not only what had changed: at the start, and after the " +
				"connection that hears of changes was lost.",
		}),
	}
}

type nodeMetrics struct {
	controller prometheus.Gauge
	fenced     prometheus.Gauge
	suspects   prometheus.Counter
	stuck      prometheus.Gauge
	unwritable *prometheus.GaugeVec
}

func newNodeMetrics(reg prometheus.Registerer) nodeMetrics {
	f := promauto.With(reg)
	m := nodeMetrics{
		controller: f.NewGauge(prometheus.GaugeOpts{
			Name: "kafka_controller_kafkacontroller_activecontrollercount",
			Help: "1 while this broker is the controller, otherwise 0.",
		}),
		fenced: f.NewGauge(prometheus.GaugeOpts{
			Name: "varve_metadata_fenced",
			Help: "1 while this broker is not an active member of the cluster.",
		}),
		suspects: f.NewCounter(prometheus.CounterOpts{
			Name: "varve_metadata_suspects_fenced_total",
			Help: "Brokers that this broker fenced because they refused connections or were silent, before their " +
				"session ended.",
		}),
		stuck: f.NewGauge(prometheus.GaugeOpts{
			Name: "varve_metadata_stuck_directories",
			Help: "Log directories that do not answer, whose partitions other brokers lead meanwhile.",
		}),
		unwritable: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "varve_log_dirs_unwritable",
			Help: "Log directories that cannot be written, because they are full, stuck or failed.",
		}, []string{"reason"}),
	}
	m.setUnwritable(nil)
	return m
}

func (m nodeMetrics) setUnwritable(counts map[unwritable.Reason]float64) {
	m.stuck.Set(counts[unwritable.Stuck])
	for _, reason := range []unwritable.Reason{unwritable.Full, unwritable.Stuck, unwritable.Failed} {
		m.unwritable.WithLabelValues(string(reason)).Set(counts[reason])
	}
}

// countOffline registers the gauge of partitions without a leader. count may be called from then
// on.
func countOffline(reg prometheus.Registerer, count func() float64) {
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "kafka_controller_kafkacontroller_offlinepartitionscount",
		Help: "Partitions without a leader, if this broker is the controller; otherwise 0.",
	}, count)
}
