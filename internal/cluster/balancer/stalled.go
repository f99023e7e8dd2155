package balancer

import dto "github.com/prometheus/client_model/go"

// StalledMoves returns the value of varve_balance_moves_stalled. It is safe to call while the job runs.
func (b *Balancer) StalledMoves() int {
	var m dto.Metric
	_ = b.metrics.stalled.Write(&m) // a gauge never fails
	return int(m.GetGauge().GetValue())
}
