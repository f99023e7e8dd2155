package takeover

import (
	"varve/internal/base/jobs"
	"varve/metadata"
)

// WakeOnLoss returns an observer of images that notifies wake when a broker is no longer live. It does not for other
// changes, since a run of the job looks at all partitions. Calls must not overlap.
func WakeOnLoss(wake jobs.Signal) func(*metadata.Image) {
	before := &metadata.Image{}
	return func(im *metadata.Image) {
		for id := range before.Brokers {
			if before.Live(id) && !im.Live(id) {
				wake.Notify()
			}
		}
		before = im
	}
}
