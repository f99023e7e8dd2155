package upload

import (
	"time"

	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

const (
	// maxConcurrency is how many parts of a segment are sent at a time. One connection to a store
	// carries a fraction of what a producer can write to one partition.
	maxConcurrency = 16
	// connectionRate is the bytes per second of a rate limit for which an upload gets one more
	// connection. So a low limit does not come in bursts that fill the network.
	connectionRate = 32 << 20
	// throttlePause is how long a throttled partition waits before it looks at its state again.
	throttlePause = 250 * time.Millisecond
)

// isThrottled reports whether p has a segment that has to wait for the rate limit. As in Kafka, the
// wait is between segments: no request and no intent can time out because of it.
func (up *Uploader) isThrottled(p tier.Partition, rows []metadata.RemoteSegment) bool {
	if !up.throttle.Exceeded() || p.Config().RemoteCopyDisabled {
		return false
	}
	_, _, ok := NextUpload(p.Log().Segments(), manifest.TieredEnd(rows), p.Offsets(), up.RequestedEnd(p))
	return ok
}

// Charge counts u, which is about to be sent, for the rate limit, and sets its concurrency.
func (up *Uploader) Charge(u *Upload) {
	up.throttle.Charge(u.Segment.LogBytes)
	u.Concurrency = maxConcurrency
	if rate := up.Config.CopyRate; rate != nil {
		u.Concurrency = int(min(maxConcurrency, 1+rate()/connectionRate))
	}
}
