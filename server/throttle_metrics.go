package server

import (
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/internal/base/lru"
	"varve/internal/protocol/kafkaerr"
	"varve/quota"
)

const (
	// maxNamed is how many throttled clients metrics name at a time.
	maxNamed = 100
	// namedFor is how long a client that is not throttled any more keeps its place among them.
	namedFor = 10 * time.Minute
	// unnamed takes the place of the names of all others.
	unnamed = "(others)"
)

// throttled counts by client what quotas cost. It is safe for concurrent use.
type throttled struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.CounterVec

	mu struct {
		sync.Mutex
		named lru.List[quota.Share, time.Time] // when they were throttled last
	}
}

func newThrottled(f promauto.Factory) *throttled {
	labels := []string{"quota", "user", "client_id", "ip"}
	return &throttled{
		requests: f.NewCounterVec(prometheus.CounterOpts{Name: "varve_server_throttled_total",
			Help: "Requests, and connections, that went beyond a quota, by quota and client. A hundred clients have " +
				"their names here; those after them are (others) until one of them has kept to its quota for ten " +
				"minutes."}, labels),
		seconds: f.NewCounterVec(prometheus.CounterOpts{Name: "varve_server_throttled_seconds_total",
			Help: "Time for which clients were throttled, by quota and client."}, labels),
	}
}

// note counts one pause.
func (t *throttled) note(share quota.Share, length time.Duration, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()

	labels := []string{share.Name, unnamed, unnamed, unnamed}
	if t.makePlaceLocked(share, now) {
		t.mu.named.Put(share, now, 1)
		labels = labelsOf(share)
	}

	t.requests.WithLabelValues(labels...).Inc()
	t.seconds.WithLabelValues(labels...).Add(length.Seconds())
}

// makePlaceLocked returns true if metrics may name a client. If all places are taken, it drops a
// client that has not been throttled for namedFor.
func (t *throttled) makePlaceLocked(share quota.Share, now time.Time) bool {
	if t.mu.named.Has(share) || t.mu.named.Len() < maxNamed {
		return true
	}

	oldest, last, _ := t.mu.named.Oldest()
	if now.Sub(last) < namedFor {
		return false
	}

	// Its series go, too: clients may come with any number of names.
	t.mu.named.Remove(oldest)
	t.requests.DeleteLabelValues(labelsOf(oldest)...)
	t.seconds.DeleteLabelValues(labelsOf(oldest)...)
	return true
}

// labelsOf returns the labels of a client. It may have chosen a name that metrics cannot have.
func labelsOf(share quota.Share) []string {
	labels := []string{share.Name, share.User, share.ClientID, share.Address}
	for i, label := range labels {
		labels[i] = strings.ToValidUTF8(kafkaerr.Shorten(label), "?")
	}
	return labels
}
