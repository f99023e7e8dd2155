package share

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/internal/share/delivery"
)

// metrics are of the whole broker. Package exporter has those of each group.
type metrics struct {
	sessions                                   prometheus.Gauge
	delivered, redelivered, expired, exhausted prometheus.Counter
	acknowledged                               [delivery.Renew + 1]prometheus.Counter
	failedWrites                               prometheus.Counter
	loads, writes                              prometheus.Histogram
}

func newMetrics(m *Manager) *metrics {
	f := promauto.With(m.cfg.Registerer)
	counter := func(name, help string) prometheus.Counter {
		return f.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	seconds := func(name, help string) prometheus.Histogram {
		return f.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help,
			Buckets: prometheus.ExponentialBuckets(0.0005, 4, 8)})
	}
	sum := func(name, help string, of func(Stats) int64) {
		f.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() (total float64) {
			for _, p := range m.loaded() {
				if s, ok := p.stats(); ok {
					total += float64(of(s))
				}
			}
			return total
		})
	}
	sum("varve_share_partitions", "Share partitions that this broker has loaded.", func(Stats) int64 { return 1 })
	sum("varve_share_records_acquired", "Records that share consumers hold.", func(s Stats) int64 { return s.Acquired })
	sum("varve_share_records_archiving", "Records whose dead letters are yet to be written.",
		func(s Stats) int64 { return s.Archiving })

	x := &metrics{
		sessions:     f.NewGauge(prometheus.GaugeOpts{Name: "varve_share_sessions", Help: "Open share sessions."}),
		delivered:    counter("varve_share_deliveries_total", "Deliveries of records to share consumers."),
		redelivered:  counter("varve_share_redeliveries_total", "Deliveries that were not a record's first."),
		expired:      counter("varve_share_lock_timeouts_total", "Records whose locks have expired."),
		exhausted:    counter("varve_share_records_exhausted_total", "Records that have reached the delivery limit."),
		failedWrites: counter("varve_share_state_write_errors_total", "Failed writes of share partitions' state."),
		loads:        seconds("varve_share_partition_load_seconds", "Time to load a share partition."),
		writes:       seconds("varve_share_state_write_seconds", "Time to store a share partition's state."),
	}
	acknowledged := f.NewCounterVec(prometheus.CounterOpts{Name: "varve_share_acknowledgements_total",
		Help: "Records that share consumers have acknowledged, by type."}, []string{"type"})
	for i, name := range []string{"gap", "accept", "release", "reject", "renew"} {
		x.acknowledged[i] = acknowledged.WithLabelValues(name)
	}
	return x
}

// count adds what a partition has done between two of its totals.
func (x *metrics) count(before, after delivery.Totals) {
	if before == after {
		return
	}
	x.delivered.Add(float64(after.Delivered - before.Delivered))
	x.redelivered.Add(float64(after.Redelivered - before.Redelivered))
	x.expired.Add(float64(after.Expired - before.Expired))
	x.exhausted.Add(float64(after.Exhausted - before.Exhausted))
	for i, c := range x.acknowledged {
		c.Add(float64(after.Acknowledged[i] - before.Acknowledged[i]))
	}
}
