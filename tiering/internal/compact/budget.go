package compact

import (
	"time"

	"varve/internal/bucket/compaction"
	"varve/metadata"
)

// At the default dirty ratio a pass costs two bytes for each uploaded one at most. Eager settings would have a large
// partition written again for each small segment. So a partition earns what it may spend.
const (
	day = 24 * time.Hour
	// earnedPerByte is what each uploaded byte earns.
	earnedPerByte = 4
	// dailyBytes is what a day earns beside the partition's size. A budget holds no more than that day.
	dailyBytes = 64 << 20
	// minCost stands for the requests of a pass over very little.
	minCost = 64 << 10
)

// earn returns b as of now. size is that of the partition, and dirty are the segments that no pass has finished.
func earn(b compaction.Budget, size int64, dirty []metadata.RemoteSegment, now time.Time) compaction.Budget {
	daily := size + dailyBytes
	earned := float64(daily)
	if !b.At.IsZero() {
		earned *= min(max(now.Sub(b.At), 0).Hours()/day.Hours(), 365)
	}

	for i := range dirty {
		if dirty[i].BaseOffset >= b.Offset {
			earned += earnedPerByte * float64(dirty[i].LogBytes)
			b.Offset = dirty[i].EndOffset
		}
	}
	b.Bytes = int64(min(float64(b.Bytes)+earned, float64(daily)))
	b.At = now
	return b
}

// timeToEarn returns how long it takes until b is positive, without further uploads.
func timeToEarn(b compaction.Budget, size int64) time.Duration {
	return time.Duration(float64(1-b.Bytes) / float64(size+dailyBytes) * float64(day))
}
