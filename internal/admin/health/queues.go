package health

import (
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/config/feature"
)

// MaxQueueAge is how old an unfinished record may be, as in the alert VarveQueueOld.
const MaxQueueAge = time.Hour

// QueueLossPeriod is for how long an unintended loss is a warning, as in the alert VarveQueueLostRecords.
const QueueLossPeriod = 24 * time.Hour

// QueueFacts counts the share partitions that a broker leads.
type QueueFacts struct {
	Partitions int `json:"partitions"`
	Old        int `json:"old"` // with an unfinished record beyond MaxQueueAge
	AgeUnknown int `json:"ageUnknown"`
	// StuckDeadLetters counts the records in partitions whose last write of dead letters failed.
	StuckDeadLetters int64 `json:"stuckDeadLetters"`
	Lost             int64 `json:"lost"`   // records that ended neither accepted nor as dead letters
	Losing           int   `json:"losing"` // partitions with an unintended loss within QueueLossPeriod
}

// checkQueues never fails: one application's queue must not hold up an upgrade of the cluster.
func (r *Report) checkQueues(s State) Check {
	c := Check{Name: "queues"}
	if len(s.Facts) > 0 && s.Image.FeatureLevel() < feature.ShareGroups {
		return c.orElse(Off, "share groups need varve cluster upgrade")
	}
	var sum QueueFacts
	for _, b := range r.reporting(s, &c) {
		f := b.Facts.Queues
		if f == nil {
			c.add(Unknown, "broker %d does not report it", b.ID)
			continue
		}
		sum.Partitions += f.Partitions
		sum.Old += f.Old
		sum.Lost += f.Lost
		sum.Losing += f.Losing
		sum.AgeUnknown += f.AgeUnknown
		sum.StuckDeadLetters += f.StuckDeadLetters
	}

	if sum.StuckDeadLetters > 0 {
		c.add(Warning, "%s cannot be written: varve group describe says why",
			textfmt.Count(int(sum.StuckDeadLetters), "dead letter"))
	}
	if sum.Losing > 0 {
		c.add(Warning, "records were lost to retention or the delivery limit in %s: varve group describe counts them",
			textfmt.Count(sum.Losing, "partition"))
	}
	if sum.Old > 0 {
		c.add(Warning, "unfinished records are over an hour old in %s", textfmt.Count(sum.Old, "partition"))
	}
	if sum.AgeUnknown > 0 {
		c.add(Unknown, "the age of records is unknown in %s", textfmt.Count(sum.AgeUnknown, "partition"))
	}
	if r.Leaderless > 0 {
		c.add(Unknown, "nobody reports %s without a leader", textfmt.Count(r.Leaderless, "partition"))
	}
	if sum.Partitions == 0 {
		return c.orElse(Off, "no share group reads a topic")
	}

	summary := "no stuck dead letters or old records in " + textfmt.Count(sum.Partitions, "partition")
	if sum.Lost > 0 {
		summary += "; " + textfmt.Count(int(sum.Lost), "record") + " ended neither accepted nor as dead letters"
	}
	return c.orElse(OK, "%s", summary)
}
