package console

import (
	"sync"
	"time"

	"varve/internal/base/lru"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

const (
	// A rate is an average over a time from minRateWindow to maxRateWindow.
	minRateWindow = time.Second
	maxRateWindow = time.Minute
	// maxMeteredTopics bounds the memory of a rateMeter.
	maxMeteredTopics = 50_000
)

// An endSample is the sum of a topic's end offsets at a time.
type endSample struct {
	at  time.Time
	end int64
}

// A rateMeter derives write rates from the end offsets that pages have seen. The timestamps of
// records would not do, because producers choose them. The zero value is ready, and safe for
// concurrent use.
type rateMeter struct {
	mu      sync.Mutex
	samples lru.List[metadata.TopicID, [2]endSample] // the older one first
}

// observe takes a sample, and returns the offsets per second since an earlier one, or unknown.
func (m *rateMeter) observe(topic metadata.TopicID, now endSample) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	samples, _ := m.samples.Get(topic)
	if now.at.Sub(samples[1].at) >= maxRateWindow/4 || now.end < samples[1].end {
		m.samples.Put(topic, [2]endSample{samples[1], now}, 1)
		if m.samples.Len() > maxMeteredTopics {
			m.samples.Evict()
		}
	}
	for _, s := range samples {
		if window := now.at.Sub(s.at); window >= minRateWindow && window <= maxRateWindow && now.end >= s.end {
			return float64(now.end-s.end) / window.Seconds()
		}
	}
	return unknown
}

// writeRate returns the records per second of a topic, or unknown. It needs all of the topic's
// partitions, and logs that were just listed.
func (v *visit) writeRate(topic []partition, logs map[kafkaops.PartitionName]kafkaops.LogRange) float64 {
	var end int64
	for _, p := range topic {
		end = sumOfKnown(end, logs[p.PartitionName].End)
	}
	if end == unknown || len(topic) == 0 {
		return unknown
	}
	return v.console.rates.observe(topic[0].TopicID, endSample{time.Now(), end})
}
