package ship

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics measures the lag when it is scraped, so that a job that hangs cannot hide it.
type metrics struct {
	tracker                     *tracker
	objects, bytes, failedReads prometheus.Counter
	lagBytes, lagAge, interval  *prometheus.Desc
}

func newMetrics(t *tracker) *metrics {
	const prefix = "varve_tier_tail_"
	f := promauto.With(t.Config.Registerer)
	gauge := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(prefix+name, help, nil, nil) }
	return &metrics{tracker: t,
		objects: f.NewCounter(prometheus.CounterOpts{Name: prefix + "objects_total", Help: "Tail objects shipped."}),
		bytes: f.NewCounter(prometheus.CounterOpts{Name: prefix + "bytes_total",
			Help: "Bytes of the tail objects shipped."}),
		failedReads: f.NewCounter(prometheus.CounterOpts{Name: "varve_replication_bucket_read_failures_total",
			Help: "Reads of tail objects after which a follower has asked its leader for the records."}),
		lagBytes: gauge("lag_bytes", "Bytes of the tiered partitions led here that neither a tail object nor a "+
			"segment in the bucket has: what the loss of all disks would cost now."),
		lagAge:   gauge("lag_seconds", "Age of the oldest record in varve_tier_tail_lag_bytes; 0 without any."),
		interval: gauge("interval_seconds", "Time between two tail objects; 0 while none may be shipped."),
	}
}

// RegisterLag registers the gauges. It is to be called once, when the broker has its partitions.
func (s *Shipper) RegisterLag() {
	if s.Config.Registerer != nil {
		s.Config.Registerer.MustRegister(s.metrics)
	}
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(out chan<- *prometheus.Desc) {
	out <- m.lagBytes
	out <- m.lagAge
	out <- m.interval
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	lag := lagOf(m.tracker.observe())
	out <- prometheus.MustNewConstMetric(m.lagBytes, prometheus.GaugeValue, float64(lag.Bytes))
	out <- prometheus.MustNewConstMetric(m.lagAge, prometheus.GaugeValue, lag.Age.Seconds())
	out <- prometheus.MustNewConstMetric(m.interval, prometheus.GaugeValue, m.tracker.interval().Seconds())
}
