package merge

import (
	"time"

	"varve/tiering/internal/tier"
)

// ingestFactor is the automatic rate of merges for each byte uploaded. Most bytes are read and written once or twice;
// the rest is for catching up.
const ingestFactor = 6

// An ingestMeter has hourly samples of the bytes that a broker has uploaded, for as long as segments wait for a merge.
type ingestMeter []ingestSample

type ingestSample struct {
	at    time.Time
	bytes int64
}

// mergeRate takes the bytes uploaded since the start, and returns the automatic rate in bytes per second.
func (m *ingestMeter) mergeRate(now time.Time, uploaded int64) float64 {
	if n := len(*m); n == 0 || now.Sub((*m)[n-1].at) >= time.Hour {
		*m = append(*m, ingestSample{now, uploaded})
	}
	for len(*m) > 1 && now.Sub((*m)[1].at) >= tier.MergeDelay {
		*m = (*m)[1:]
	}
	oldest := (*m)[0]
	return tier.BaseMergeRate + ingestFactor*float64(uploaded-oldest.bytes)/max(now.Sub(oldest.at), time.Hour).Seconds()
}
