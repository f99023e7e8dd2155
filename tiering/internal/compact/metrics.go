package compact

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct{ passes, removed, read, written prometheus.Counter }

func newMetrics(reg prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return promauto.With(reg).NewCounter(prometheus.CounterOpts{Name: "varve_tier_compaction_" + name, Help: help})
	}
	return &metrics{
		passes:  counter("passes_total", "Finished passes of compaction in the bucket."),
		removed: counter("removed_records_total", "Records that compaction removed from the bucket."),
		read:    counter("read_bytes_total", "Bytes of segments that compaction read from the bucket, uncompressed."),
		written: counter("written_bytes_total", "Bytes of segments that compaction wrote to the bucket, uncompressed."),
	}
}
