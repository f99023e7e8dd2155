package jobs

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// nameLabel is not "job", which Prometheus gives to every series that it scrapes.
const nameLabel = "name"

type metrics struct {
	lastSuccess *prometheus.GaugeVec
	failures    *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer) metrics {
	return metrics{
		lastSuccess: shared(reg, prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "varve_job_last_success_timestamp_seconds",
			Help: "When a run of a periodic job last succeeded. Absent until the first success, and for a job of " +
				"the controller on other brokers."}, []string{nameLabel})),
		failures: shared(reg, prometheus.NewCounterVec(prometheus.CounterOpts{Name: "varve_job_failures_total",
			Help: "Runs of a periodic job that failed; each is tried again."}, []string{nameLabel})),
	}
}

// shared registers c, or returns the collector that another Runner has registered in its place.
func shared[C prometheus.Collector](reg prometheus.Registerer, c C) C {
	if reg == nil {
		return c
	}
	err := reg.Register(c)
	if other, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
		return other.ExistingCollector.(C)
	}
	if err != nil {
		panic(err) // as MustRegister: a mistake in the program
	}
	return c
}
