package health

import (
	"cmp"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/config/feature"
	"varve/metadata"
)

const (
	// maxTailReportAge is three times the interval at which an idle broker reports.
	maxTailReportAge = 45 * time.Second
	// maxTailDelay is how much older than the interval unshipped records may be, as in the alert VarveTailLags.
	maxTailDelay = time.Minute
)

// Tails is what brokers have reported of the records that the bucket lacks.
type Tails struct {
	Lags     map[metadata.BrokerID]metadata.TailLag
	Interval time.Duration // varve.tail.interval.ms
	// LocalTopics is how many topics upload nothing. Lags leave them out.
	LocalTopics int
}

// lagOf prefers what b has just measured to its report, which misses the last seconds.
func (t *Tails) lagOf(b BrokerStatus) (lag metadata.TailLag, found bool) {
	if b.Facts != nil && b.Facts.Bucket != nil && b.Facts.Bucket.Tail != nil {
		f := b.Facts.Bucket.Tail
		return metadata.TailLag{Bytes: f.Bytes, Age: time.Duration(f.AgeMs) * time.Millisecond}, true
	}
	lag, found = t.Lags[b.ID]
	return lag, found
}

// AtRisk is what the loss of all disks would cost.
type AtRisk struct {
	Bytes int64 `json:"bytes"`
	AgeMs int64 `json:"ageMs"` // of the oldest record
	// Complete is false if more may be lost: reports are missing or stale, or some topics upload nothing.
	Complete bool `json:"complete"`
}

// String returns the size for people. A nil AtRisk is unknown.
func (a *AtRisk) String() string {
	switch {
	case a == nil:
		return Unknown
	case !a.Complete:
		return "at least " + textfmt.Bytes(a.Bytes)
	}
	return textfmt.Bytes(a.Bytes)
}

// checkTail also sets r.AtRisk, unless that would be a zero on which nobody can rely.
func (r *Report) checkTail(s State, bucket, uploads Check) Check {
	c := Check{Name: "tail"}
	if bucket.State == Off {
		return c.orElse(Off, "there is no bucket: losing all disks loses all records")
	}
	if s.Tails == nil {
		return c.orElse(Unknown, "%s", cmp.Or(s.factsUnknown, notRead))
	}

	state := Off
	switch {
	case s.Image.FeatureLevel() < feature.Tail:
		c.add(Off, "until varve cluster upgrade, records reach the bucket only with their segments")
	case s.Tails.Interval == 0:
		c.add(Off, "varve.tail.interval.ms is 0, so records reach the bucket only with their segments")
	default:
		state = OK
	}

	sum := r.sumLags(s.Tails, &c, state == OK)
	if sum.Bytes > 0 {
		r.AtRisk = &sum
		age := (time.Duration(sum.AgeMs) * time.Millisecond).Round(time.Second)
		c.add(state, "losing all disks now loses %s, written in the last %s", r.AtRisk, max(age, time.Second))
	} else if sum.Complete && state == OK {
		r.AtRisk = &sum
		if uploads.State == Failing {
			c.add(OK, "tail objects have the records that wait for their upload")
		} else {
			c.add(OK, "the brokers report that the bucket has all records")
		}
	}
	if n := s.Tails.LocalTopics; n > 0 {
		c.add(Warning, "losing all disks loses the records of %s without uploads", textfmt.Count(n, "topic"))
	}
	return c
}

// sumLags adds up the current reports, and notes in c what is unknown or late.
func (r *Report) sumLags(tails *Tails, c *Check, isShipping bool) AtRisk {
	sum := AtRisk{Complete: tails.LocalTopics == 0}
	unknown := func(format string, args ...any) {
		sum.Complete = false
		c.add(Unknown, format, args...)
	}
	if r.Leaderless > 0 {
		unknown("nobody reports %s without a leader", textfmt.Count(r.Leaderless, "partition"))
	}
	for _, b := range r.Brokers {
		switch lag, found := tails.lagOf(b); {
		case b.IsDown() && b.Leads == 0: // the new leaders report its partitions
		case !found:
			unknown("broker %d does not report it", b.ID)
		case lag.ReportAge > maxTailReportAge:
			unknown("the report of broker %d is stale", b.ID)
		default:
			sum.Bytes += lag.Bytes
			sum.AgeMs = max(sum.AgeMs, lag.Age.Milliseconds())
			if isShipping && lag.Age-tails.Interval > maxTailDelay {
				c.add(Warning, "broker %d is behind: see its log", b.ID)
			}
		}
	}
	return sum
}
