package balancer

import (
	"maps"
	"slices"
	"time"

	"varve/internal/cluster/planner"
)

// reportRound counts and logs the moves of a round. running were there before it.
func (b *Balancer) reportRound(moves []planner.Move, running int, took time.Duration) {
	if len(moves) == 0 {
		return
	}
	reasons := map[planner.Reason]int{}
	for _, m := range moves {
		reasons[m.Reason]++
		b.metrics.started.WithLabelValues(m.Reason).Inc()
		b.cfg.Logger.Debug("move started", "topic", b.term.seen.Topics[m.TopicID].Name, "partition", m.Partition,
			"replicas", m.To, "reason", m.Reason)
	}
	b.cfg.Logger.Info("moves started", "partitions", len(moves), "reason", reasons, "moves_running", running,
		"took", took)
}

// logBlocked logs each cause when it appears.
func (b *Balancer) logBlocked(t *term, blocked []planner.Blocked) {
	causes := map[string]bool{}
	for _, item := range blocked {
		causes[item.Why] = true
	}
	for _, why := range slices.Sorted(maps.Keys(causes)) {
		if !t.blocked[why] {
			b.cfg.Logger.Info("moves are blocked", "reason", why)
		}
	}
	t.blocked = causes
}
