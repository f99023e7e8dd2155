package takeover

import (
	"time"

	"varve/internal/cluster/unwritable"
	"varve/metadata"
)

// yieldAfter is how long one broker must have been unable to write, and another able, before partitions move. Brokers
// notice the start and the end of a common outage up to four seconds late: a pause, a probe, and the report.
const yieldAfter = 8 * time.Second

// A report is an entry of an unwritable.Set.
type report struct{ key, value string }

// reportAges has since when each report has been in the image without a break.
type reportAges map[report]time.Time

// updated returns the ages of the reports in im.
func (a reportAges) updated(im *metadata.Image, now time.Time) reportAges {
	next := reportAges{}
	for key, value := range unwritable.In(im) {
		since, seen := a[report{key, value}]
		if !seen {
			since = now
		}
		next[report{key, value}] = since
	}
	return next
}

// yielding returns the partitions whose leaders should give way, by the reports that have lasted for yieldAfter.
func (a reportAges) yielding(im *metadata.Image, now time.Time) (due []*metadata.Partition) {
	lasting := unwritable.Set{}
	for r, since := range a {
		if now.Sub(since) >= yieldAfter {
			lasting[r.key] = r.value
		}
	}

	unable := map[metadata.BrokerID]bool{}
	for id, b := range im.Brokers {
		if lasting.Bucket(b) == unwritable.NoBucket || len(lasting.Dirs(b)) > 0 {
			unable[id] = true
		}
	}
	if len(unable) == 0 {
		return nil
	}

	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			if unable[p.Leader] && lasting.CanYieldToBucket(p, im.Brokers) {
				due = append(due, p)
			}
		}
	}
	return due
}

// isOnDuty reports whether this broker holds the elections. The controller may be the one that lacks the bucket, so
// the first broker that has confirmed its access does, too. Their transactions take turns.
func (w *watcher) isOnDuty() bool {
	first := unwritable.In(w.image).FirstReporting(unwritable.HasBucket, w.image.Brokers)
	return first == w.Self || w.IsController()
}
