package registry

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/internal/registry/catalog"
)

type metrics struct {
	stored, refused, failed prometheus.Counter
	unconfirmed, parses     prometheus.Counter
}

func newMetrics(r prometheus.Registerer, stats func() catalog.Stats) *metrics {
	f := promauto.With(r)
	gauge := func(name, help string, value func() int64) {
		f.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	gauge("varve_registry_schemas", "Schema ids, including deleted ones.", func() int64 { return stats().Schemas })
	gauge("varve_registry_subjects", "Subjects, including soft-deleted ones.", func() int64 { return stats().Subjects })
	gauge("varve_registry_versions", "Versions, including soft-deleted ones.", func() int64 { return stats().Versions })
	writes := f.NewCounterVec(prometheus.CounterOpts{Name: "varve_registry_writes_total",
		Help: "Changes of the schema registry: stored, refused by its rules, or failed."}, []string{"result"})
	return &metrics{
		stored:  writes.WithLabelValues("stored"),
		refused: writes.WithLabelValues("refused"),
		failed:  writes.WithLabelValues("failed"),
		unconfirmed: f.NewCounter(prometheus.CounterOpts{Name: "varve_registry_unconfirmed_reads_total",
			Help: "Reads of the schema registry for which Postgres did not confirm that this broker is up to date."}),
		parses: f.NewCounter(prometheus.CounterOpts{Name: "varve_registry_parses_total",
			Help: "Schemas that were parsed because they were not in the cache."}),
	}
}
