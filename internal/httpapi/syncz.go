package httpapi

import (
	"fmt"
	"net/http"
	"slices"

	"varve/internal/visible"
	"varve/metadata"
)

// serveSyncz says whether another broker may be stopped, as far as this one is concerned.
// Kubernetes waits for that before it restarts or evicts the next pod. Everybody may ask, so the
// answer names no topic.
func (h *server) serveSyncz(w http.ResponseWriter, _ *http.Request) {
	if !h.Ready.Load() {
		http.Error(w, "not serving Kafka clients yet", http.StatusServiceUnavailable)
		return
	}

	in := h.guard.View.Load()
	if why := whyNotSynced(in.Image(), in.Self, h.wasSynced.Load()); why != "" {
		http.Error(w, why+": varve cluster status says why", http.StatusServiceUnavailable)
		return
	}
	h.wasSynced.Store(true)
	fmt.Fprintln(w, "ok")
}

// whyNotSynced returns why broker self fails /syncz, or nothing if it passes.
//
// A broker that has just started also waits for the replicas of other brokers: that holds a rolling
// update up while any partition is under-replicated. Once it has passed (wasSynced), only its own
// replicas count. Otherwise the loss of one broker would make all the others look ill.
func whyNotSynced(im *metadata.Image, self metadata.BrokerID, wasSynced bool) string {
	if !im.Live(self) {
		return "the cluster does not count this broker as live"
	}

	own := 0
	all := 0
	for _, t := range visible.Image(im).Topics {
		for _, p := range t.Partitions {
			// A replica that a reassignment adds may copy for hours, and nothing relies on it yet.
			isBehind := func(id metadata.BrokerID) bool {
				return !slices.Contains(p.ISR, id) && !slices.Contains(p.Adding, id)
			}
			if slices.Contains(p.Replicas, self) && isBehind(self) {
				own++
			}
			if p.Leader == metadata.NoBroker || slices.ContainsFunc(p.Replicas, isBehind) {
				all++
			}
		}
	}

	switch {
	case own > 0:
		return fmt.Sprintf("replicas of this broker that are not in sync: %d", own)
	case all > 0 && !wasSynced:
		return fmt.Sprintf("partitions that lack replicas on other brokers: %d", all)
	}
	return ""
}
