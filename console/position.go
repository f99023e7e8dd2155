package console

import (
	"cmp"
	"net/url"
	"slices"
	"time"

	"varve/console/internal/records"
	"varve/internal/client/kafkaops"
)

// position moves the cursors to where the address says. The field from has the direction and the
// beginning, until the end, and at and times how far earlier pages have come.
func (v *visit) position(r *records.Reading, page *messagesPage) error {
	at, err := parsePositions(v.text("at"))
	if err != nil {
		return err
	}
	times, err := parsePositions(v.text("times"))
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
		v.locate(r, r.Cursors, until, func(c *records.Cursor, offset int64) { c.End = offset })
	}
	var fresh []*records.Cursor
	for _, c := range r.Cursors {
		c.At = unknown
		if earlier, known := at[c.Partition]; known && c.Err == nil {
			c.At = min(max(earlier, c.Start), c.End)
			c.NextMillis = times[c.Partition]
		} else {
			fresh = append(fresh, c)
		}
	}
	r.Backward = v.text("from") == ""
	if r.Backward {
		from.Anchor = kafkaops.AtEnd
	}
	v.locate(r, fresh, from, func(c *records.Cursor, offset int64) { c.At = offset })
	return nil
}

// parseRange parses the fields from and until, and gives the reading their times.
func (v *visit) parseRange(r *records.Reading) (from, until kafkaops.Bound, err error) {
	now := time.Now().Truncate(time.Millisecond)
	from, ok := parseBound(r, cmp.Or(v.text("from"), "start"), now)
	if !ok || from.Anchor == kafkaops.AtEnd {
		return from, until, badInput("%q is no place to begin. Write start, an offset, %s.", v.text("from"),
			timeHint)
	}
	until, ok = parseBound(r, cmp.Or(v.text("until"), "end"), now)
	if !ok || until.Anchor == kafkaops.AtStart {
		return from, until, badInput("%q is no place to end. Write end, an offset, %s.", v.text("until"),
			timeHint)
	}
	if from.Anchor == until.Anchor && (until.N < from.N || until.Time.Before(from.Time)) {
		return from, until, badInput("Until is before From. Swap them, or leave one out.")
	}
	r.SetTimes(kafkaops.OffsetRange{From: from, To: until}.Times())
	return from, until, nil
}

// withTimes writes the reading's times into fields, so that -15m does not move from one page to the next.
func withTimes(r *records.Reading, fields url.Values) url.Values {
	for name, at := range map[string]time.Time{"from": r.Times().Since, "until": r.Times().Until} {
		if !at.IsZero() {
			fields.Set(name, at.UTC().Format(time.RFC3339Nano))
		}
	}
	return fields
}

// timeHint names the ways to write a time.
const timeHint = "a time such as 2026-01-31 14:00, or how long ago, such as -15m"

// parseBound parses start, end, an offset or a time.
func parseBound(r *records.Reading, text string, now time.Time) (bound kafkaops.Bound, ok bool) {
	target, err := kafkaops.ParseSeekTarget(text, now)

	// Links have plain offsets, so a number that the log has reached is one, however long it is.
	if target.IsAmbiguous && slices.ContainsFunc(r.Cursors, func(c *records.Cursor) bool { return target.N <= c.End }) {
		return kafkaops.Bound{Anchor: kafkaops.AtOffset, N: target.N}, true
	}
	if target.Anchor == kafkaops.AtTime {
		target.N = 0
	}
	return target.Bound, err == nil && !target.IsShift
}

// locate calls set with the offset of a bound within each cursor's range, or sets the cursor's Err.
func (v *visit) locate(r *records.Reading, cursors []*records.Cursor, bound kafkaops.Bound,
	set func(*records.Cursor, int64)) {
	var byTime kafkaops.ListedOffsets
	if bound.Anchor == kafkaops.AtTime {
		var partitions []partition
		for _, c := range cursors {
			partitions = append(partitions, c.PartitionInfo)
		}
		byTime = v.listOffsets(partitions, bound.Time.UnixMilli(), r.Committed)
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
