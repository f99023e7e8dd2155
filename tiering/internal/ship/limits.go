package ship

import (
	"cmp"
	"slices"

	"varve/replica"
)

// A Backlog is what only tail objects have of a led partition that replicates through the bucket. A takeover has to
// read it.
type Backlog struct {
	*replica.Partition
	From  int64 // where its segments end
	Bytes int64
	Age   int64 // of its oldest object, in objects of the stream; 0: other leaders have shipped it
}

// Backlogs returns those that are not empty, the largest first.
func (s *Shipper) Backlogs() (all []Backlog) {
	for _, p := range s.ledViaBucket() {
		b := Backlog{Partition: p.Partition, From: s.coveredEnd(p)}
		b.Age = s.viaBucket.contents.cover(p.Key(), b.From)
		b.Bytes = p.Log().BytesFrom(b.From)
		if b.Bytes > 0 && p.Leading() {
			all = append(all, b)
		}
	}
	slices.SortFunc(all, func(a, b Backlog) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return all
}

// Inherited returns the backlogs with records that a takeover has put into the log, on any path. They have no age in
// this broker's streams, so each further takeover would have to read one more stream.
func (s *Shipper) Inherited() (all []Backlog) {
	for _, p := range s.ledNow() {
		from := s.coveredEnd(p)
		if from < p.Partition.BucketPath().RebuiltEnd() {
			all = append(all, Backlog{Partition: p.Partition, From: from})
		}
	}
	return all
}

// ledNow returns those partitions of the last observe that are still led.
func (t *tracker) ledNow() (led []*progress) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.mu.led {
		if p.isCurrent() && p.Leading() {
			led = append(led, p)
		}
	}
	return led
}

// Excess returns those of Backlogs that have to become segments, for the others to stay within the limits. A limit of 0
// is none. A backlog that cannot be uploaded is returned each time, and so does not hurry the others.
func Excess(all []Backlog, maxBytes, maxObjects int64) []Backlog {
	var total int64
	for _, b := range all {
		total += b.Bytes
	}

	// The largest ones relieve most for their requests. While all are equal, each call takes only a few.
	large := 0
	for ; maxBytes > 0 && total > maxBytes; large++ {
		total -= all[large].Bytes
	}
	return slices.Concat(all[:large], oldest(all[large:], maxObjects))
}

// oldest returns the backlogs that cannot wait. Many have the same age after a start, so it begins early enough to
// take them one by one, within half of maxAge.
func oldest(all []Backlog, maxAge int64) []Backlog {
	if maxAge <= 0 {
		return nil
	}
	all = slices.SortedStableFunc(slices.Values(all), func(a, b Backlog) int { return cmp.Compare(b.Age, a.Age) })

	due := 0
	for i, b := range all {
		// So many can still be taken before b is too old.
		later := float64(max(maxAge-b.Age, 0)) / float64(maxAge) * 2 * float64(len(all))
		due = max(due, int(float64(i+1)-later))
	}
	return all[:due]
}
