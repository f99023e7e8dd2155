package tier

import (
	"math"
	"slices"
	"time"

	"varve/internal/config"
	"varve/metadata"
)

// ManySegments is how many dirty segments are worth a pass of compaction, whatever their size.
const ManySegments = 50

const (
	day = 24 * time.Hour
	// ingestPeriod is the time whose uploads are taken as typical. Less than a day of them tells nothing.
	ingestPeriod = 7 * day
)

// An ingest is what was uploaded to a partition in some time.
type ingest struct {
	bytes, segments float64
	period          time.Duration
}

// recentIngest sums the last of rows. It stops at a compacted one, which has lost its size.
func recentIngest(rows []metadata.RemoteSegment, now time.Time) (in ingest) {
	for i := range slices.Backward(rows) {
		row := &rows[i]
		if row.CreatedAt.IsZero() { // it stands for a page of older ones
			break
		}
		in.period = min(now.Sub(row.CreatedAt), ingestPeriod)
		if row.CompactedTo > 0 || in.period == ingestPeriod {
			break
		}
		in.bytes += float64(row.LogBytes)
		in.segments++
	}
	return in
}

// untilPass estimates when compaction next reads the new segment row; 0: at any time. live are the segments so far, and
// those from the offset compacted on are dirty.
func untilPass(c *config.Topic, live []metadata.RemoteSegment, compacted int64, row *metadata.RemoteSegment,
	now time.Time) time.Duration {
	if row.CompactedTo == 0 {
		added := *row
		added.CreatedAt = now
		live = append(slices.Clip(live), added)
	}
	in := recentIngest(live, now)
	if in.period < day {
		return 0
	}

	var clean, dirtyBytes, dirtySegments float64
	for i := range live {
		if live[i].EndOffset <= max(compacted, row.CompactedTo) {
			clean += float64(live[i].LogBytes)
		} else {
			dirtyBytes += float64(live[i].LogBytes)
			dirtySegments++
		}
	}
	if row.CompactedTo > 0 { // the running pass may remove as much as has come
		clean -= in.bytes
	}

	// The pass comes by the dirty ratio, by the number of dirty segments, or by max.compaction.lag.ms.
	periods := (ManySegments - dirtySegments) / max(in.segments, 1)
	if ratio := c.MinCleanableDirtyRatio; ratio < 1 {
		periods = min(periods, (clean*ratio/(1-ratio)-dirtyBytes)/max(in.bytes, 1))
	}
	return min(time.Duration(math.Max(periods, 0)*float64(in.period)), config.Milliseconds(c.MaxCompactionLagMs))
}
