package console

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"varve/internal/base/lru"
	"varve/security"
)

const (
	// historyTime is how far the history of a lag goes back, and historyStep how close its samples
	// may be.
	historyTime = time.Hour
	historyStep = 5 * time.Second
	// mostHistories is how many a broker keeps.
	mostHistories = 2000
)

type lagSample struct {
	at  time.Time
	lag int64
}

// A watch is a group as one principal sees it: the lag has only the topics that it may describe.
type watch struct {
	principal security.Principal
	group     string
}

// A lagHistory remembers the lags that pages have shown. The console has no rights with which it
// could measure while nobody looks. The zero value is ready, and safe for concurrent use.
type lagHistory struct {
	mu      sync.Mutex
	samples lru.List[watch, []lagSample]
}

// note adds a sample, unless its lag is unknown, and returns the history.
func (h *lagHistory) note(w watch, sample lagSample) []lagSample {
	h.mu.Lock()
	defer h.mu.Unlock()
	samples, _ := h.samples.Get(w)
	samples = slices.DeleteFunc(samples, func(s lagSample) bool { return sample.at.Sub(s.at) > historyTime })

	isDue := len(samples) == 0 || sample.at.Sub(samples[len(samples)-1].at) >= historyStep
	if isDue && sample.lag != unknown {
		samples = append(samples, sample)
	}
	h.samples.Put(w, samples, 1)
	if h.samples.Len() > mostHistories {
		h.samples.Evict()
	}
	return slices.Clone(samples)
}

func (v *visit) noteLag(group string, lag int64) []lagSample {
	return v.console.lags.note(watch{v.user().Principal(), strings.Clone(group)}, lagSample{time.Now(), lag})
}

// A lagChart is a history as a line in a square of 100.
type lagChart struct {
	Points   string // empty: there are too few samples
	From, To time.Time
	Highest  int64
}

func chartOf(samples []lagSample) (chart lagChart) {
	if len(samples) < 2 {
		return chart
	}
	chart.From = samples[0].at
	chart.To = samples[len(samples)-1].at
	for _, s := range samples {
		chart.Highest = max(chart.Highest, s.lag)
	}

	var points []string
	for _, s := range samples {
		x := 100 * float64(s.at.Sub(chart.From)) / float64(chart.To.Sub(chart.From))
		y := 98 - 96*float64(s.lag)/float64(max(chart.Highest, 1))
		points = append(points, fmt.Sprintf("%.1f,%.1f", x, y))
	}
	chart.Points = strings.Join(points, " ")
	return chart
}
