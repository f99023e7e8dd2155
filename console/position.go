package console

import (
	"cmp"
	"net/url"
	"slices"
	"time"

	"varve/internal/client/kafkaops"
)

// position moves the cursors to where the address says. The field from has the direction and the
// beginning, until the end, and at how far earlier pages have come.
func (v *visit) position(r *reading, page *messagesPage) error {
	at, err := parsePositions(v.text("at"))
	if err != nil {
		return err
	}
	from, until, err := v.parseRange(r)
	if err != nil {
		return err
	}
	if from.Anchor == kafkaops.AtTime {
		page.Since, page.SinceMillis = from.Time.UTC().Format(time.RFC3339Nano), from.Time.UnixMilli()
	}

	if until.Anchor != kafkaops.AtTime { // older records may follow newer ones
		r.locate(r.cursors, until, func(c *cursor, offset int64) { c.End = offset })
	}
	var fresh []*cursor
	for _, c := range r.cursors {
		c.at = unknown
		if earlier, known := at[c.Partition]; known && c.Err == nil {
			c.at = min(max(earlier, c.Start), c.End)
		} else {
			fresh = append(fresh, c)
		}
	}
	if r.backward = v.text("from") == ""; r.backward {
		from.Anchor = kafkaops.AtEnd
	}
	r.locate(fresh, from, func(c *cursor, offset int64) { c.at = offset })
	return nil
}

// parseRange parses the fields from and until, and gives the reading their times.
func (v *visit) parseRange(r *reading) (from, until kafkaops.Bound, err error) {
	now := time.Now().Truncate(time.Millisecond)
	from, ok := r.parseBound(cmp.Or(v.text("from"), "start"), now)
	if !ok || from.Anchor == kafkaops.AtEnd {
		return from, until, badInput("%q is no place to begin. Write start, an offset, %s.", v.text("from"),
			timeHint)
	}
	until, ok = r.parseBound(cmp.Or(v.text("until"), "end"), now)
	if !ok || until.Anchor == kafkaops.AtStart {
		return from, until, badInput("%q is no place to end. Write end, an offset, %s.", v.text("until"),
			timeHint)
	}
	if from.Anchor == until.Anchor && (until.N < from.N || until.Time.Before(from.Time)) {
		return from, until, badInput("Until is before From. Swap them, or leave one out.")
	}
	r.setTimes(kafkaops.OffsetRange{From: from, To: until}.Times())
	return from, until, nil
}

// withTimes writes the reading's times into fields, so that -15m does not move from one page to the next.
func (r *reading) withTimes(fields url.Values) url.Values {
	for name, at := range map[string]time.Time{"from": r.times.Since, "until": r.times.Until} {
		if !at.IsZero() {
			fields.Set(name, at.UTC().Format(time.RFC3339Nano))
		}
	}
	return fields
}

// timeHint names the ways to write a time.
const timeHint = "a time such as 2026-01-31 14:00, or how long ago, such as -15m"

// parseBound parses start, end, an offset or a time.
func (r *reading) parseBound(text string, now time.Time) (bound kafkaops.Bound, ok bool) {
	target, err := kafkaops.ParseSeekTarget(text, now)

	// Links have plain offsets, so a number that the log has reached is one, however long it is.
	if target.IsAmbiguous && slices.ContainsFunc(r.cursors, func(c *cursor) bool { return target.N <= c.End }) {
		return kafkaops.Bound{Anchor: kafkaops.AtOffset, N: target.N}, true
	}
	if target.Anchor == kafkaops.AtTime {
		target.N = 0
	}
	return target.Bound, err == nil && !target.IsShift
}

// locate calls set with the offset of a bound within each cursor's range, or sets the cursor's Err.
func (r *reading) locate(cursors []*cursor, bound kafkaops.Bound, set func(*cursor, int64)) {
	var byTime kafkaops.ListedOffsets
	if bound.Anchor == kafkaops.AtTime {
		var partitions []partition
		for _, c := range cursors {
			partitions = append(partitions, c.partition)
		}
		byTime = r.visit.listOffsets(partitions, bound.Time.UnixMilli(), r.committed)
	}
	for _, c := range cursors {
		if c.Err = cmp.Or(c.Err, byTime[c.PartitionName].Err); c.Err != nil {
			continue
		}
		offset := c.End // also of a time that no record has reached
		if bound.Anchor == kafkaops.AtStart || bound.Anchor == kafkaops.AtOffset {
			offset = bound.N
		} else if found := byTime.At(c.PartitionName); found != unknown {
			offset = found
		}
		set(c, min(max(offset, c.Start), c.End))
	}
}
