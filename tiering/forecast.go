package tiering

import (
	"math"
	"time"

	"varve/internal/config"
	"varve/metadata"
)

// A Forecast says what retention removes next of a partition's history in the bucket.
type Forecast struct {
	Segment metadata.RemoteSegment // the oldest one
	// Reason is the setting that removes it at the next check, "log start" if all of it was given
	// up, or empty if it stays for now.
	Reason string
	// At is when retention.ms removes it, and MoreBytes how much has to be written until
	// retention.bytes does, whichever comes first. Zero: this setting does not.
	At        time.Time
	MoreBytes int64
}

// Foresee returns the Forecast of a partition whose live segments are rows. It fails to see what is
// only on local disk: that counts for retention.bytes, and makes it due earlier.
func Foresee(c *config.Topic, logStart int64, rows []metadata.RemoteSegment, now time.Time) (f Forecast, found bool) {
	if len(rows) == 0 {
		return f, false
	}

	h := holdings{now: now, config: c, logStart: logStart, stable: math.MaxInt64, remote: rows}
	oldest := h.spans(0)[0]
	total := int64(0)
	for i := range rows {
		total += rows[i].LogBytes
	}

	f = Forecast{Segment: rows[0], Reason: h.expired(oldest, total)}
	if f.Reason != "" || !c.CleanupDelete {
		return f, true
	}

	if c.RetentionMs >= 0 {
		newest := oldest.written
		if oldest.maxTimestamp >= 0 {
			newest = time.UnixMilli(oldest.maxTimestamp)
		}
		f.At = newest.Add(config.Milliseconds(c.RetentionMs)).UTC()
	}
	if c.RetentionBytes >= 0 {
		f.MoreBytes = c.RetentionBytes - (total - oldest.bytes)
	}
	return f, true
}
