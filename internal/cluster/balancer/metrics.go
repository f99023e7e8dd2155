package balancer

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/internal/cluster/planner"
)

type metrics struct {
	started                           *prometheus.CounterVec
	running, stalled, oldest, blocked prometheus.Gauge
}

func newMetrics(reg prometheus.Registerer) metrics {
	gauge := func(name, help string) prometheus.Gauge {
		return promauto.With(reg).NewGauge(prometheus.GaugeOpts{Name: name,
			Help: help + " 0 on brokers that are not the controller."})
	}
	m := metrics{
		started: promauto.With(reg).NewCounterVec(prometheus.CounterOpts{Name: "varve_balance_moves_total",
			Help: "Moves that this broker has started as the controller."}, []string{"reason"}),
		running: gauge("varve_balance_moves_running", "Running moves, without manual reassignments."),
		stalled: gauge("varve_balance_moves_stalled", "Running moves that have copied nothing for three minutes."),
		oldest:  gauge("varve_balance_oldest_move_seconds", "How long this controller has seen the oldest move run."),
		blocked: gauge("varve_balance_blocked",
			"Replicas and brokers whose moves need an operator; `varve cluster plan` says why."),
	}
	for _, r := range planner.Reasons() {
		m.started.WithLabelValues(r)
	}
	return m
}

func (m metrics) show(pr *progress, in planner.Input, result planner.Result, now time.Time) {
	var oldest time.Duration
	for _, move := range pr.moves {
		oldest = max(oldest, now.Sub(move.firstSeen))
	}
	blocked := 0
	for _, b := range result.Blocked {
		if !b.Waits {
			blocked++
		}
	}
	m.running.Set(float64(len(pr.moves)))
	m.stalled.Set(float64(len(in.Stalled)))
	m.oldest.Set(oldest.Seconds())
	m.blocked.Set(float64(blocked))
}

func (m metrics) reset() { m.show(&progress{}, planner.Input{}, planner.Result{}, time.Time{}) }
