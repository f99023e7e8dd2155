package ship

import (
	"maps"
	"slices"
	"sync"
	"time"

	"varve/metadata"
	"varve/tiering/internal/tail"
)

const (
	// summaryInterval is after how many objects another one has a summary. A takeover reads those behind the last.
	summaryInterval = 32
	// summaryBytes is after how many bytes of records a stream with states has its next summary sooner. Producers wait
	// for a takeover to read those behind the last.
	summaryBytes = 8 << 20
	// minSummarized is from how many objects on a summary saves a takeover enough to be worth one at a stop.
	minSummarized = 8
	// summaryAge is for how long summaries name a partition after its last slice. Few objects outlast it.
	summaryAge = 2 * trimAge
	// maxLocations keeps a summary well within the size of a directory.
	maxLocations = 40_000
	// maxRuns is how many runs are kept of a partition. With more, a takeover would read fewer objects in vain.
	maxRuns = 12
)

// A run is the objects from first to last. They have no records of a partition from the offset end on.
type run struct{ first, last, end int64 }

// A location is what a stream has shipped of one partition.
type location struct {
	runs    []run // of the records from covered on, the oldest first
	covered int64 // the highest offset up to which segments were seen to reach
	last    int64 // the sequence of the latest slice
	at      time.Time
}

// cover forgets the runs whose records are below offset.
func (l *location) cover(offset int64) {
	l.covered = max(l.covered, offset)
	l.runs = slices.DeleteFunc(l.runs, func(r run) bool { return r.end <= l.covered })
}

// add appends a run of one object. It joins old runs rather than young ones, among which the next segment ends.
func (l *location) add(sequence, end int64) {
	l.runs = append(l.runs, run{sequence, sequence, end})
	if len(l.runs) <= maxRuns {
		return
	}

	loss := func(i int) float64 { // of joining i and the next one
		return float64(l.runs[i+1].last-l.runs[i].first) / float64(sequence-l.runs[i+1].last+1)
	}
	least := 0
	for i := range len(l.runs) - 1 {
		if loss(i) < loss(least) {
			least = i
		}
	}
	older, younger := l.runs[least], l.runs[least+1]
	l.runs = slices.Replace(l.runs, least, least+2, run{older.first, younger.last, max(older.end, younger.end)})
}

func (l *location) describe(tp metadata.TopicPartition) tail.Location {
	out := tail.Location{TopicID: tp.TopicID, Partition: tp.Partition, Last: l.last, Covered: l.covered, End: l.covered}
	for _, r := range l.runs {
		out.End = max(out.End, r.end)
		if n := len(out.Ranges); n > 0 && out.Ranges[n-1][1]+1 == r.first {
			out.Ranges[n-1][1] = r.last
		} else {
			out.Ranges = append(out.Ranges, [2]int64{r.first, r.last})
		}
	}
	return out
}

// contents knows which objects of a stream have the records that segments lack. The zero value is that of a new
// stream. It is safe for concurrent use.
type contents struct {
	hasStates bool // its summaries do

	mu struct {
		sync.Mutex
		locations map[metadata.TopicPartition]*location
		from      int64 // the first sequence that locations describe
		next      int64 // the sequence of the next object
		behind    int64 // how many objects follow the last summary
		bytes     int64 // of their records
		sooner    int64 // by how many objects the next summary comes before summaryInterval
	}
}

// note adds the next object. covered says where the segments of a partition end, as far as that is known.
func (c *contents) note(o *tail.Object, covered func(metadata.TopicPartition) int64, now time.Time) {
	ends := make([]int64, len(o.Slices))
	for i := range o.Slices {
		ends[i] = covered(o.Slices[i].Key())
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.locations == nil {
		c.mu.locations = map[metadata.TopicPartition]*location{}
	}
	for i := range o.Slices {
		s := &o.Slices[i]
		l := c.mu.locations[s.Key()]
		if l == nil {
			l = &location{}
			c.mu.locations[s.Key()] = l
		}

		// What a slice says is committed shows the loss of later objects, so it is needed for as long.
		if s.BaseOffset < s.EndOffset {
			l.add(c.mu.next, max(s.EndOffset, s.Committed))
		}
		l.cover(ends[i])
		l.last, l.at = c.mu.next, now
		c.mu.bytes += int64(len(s.Batches))
	}

	c.mu.next++
	c.mu.behind++
	if o.Summary != nil {
		c.mu.behind, c.mu.bytes, c.mu.sooner = 0, 0, 0
	}
	if c.hasStates && c.mu.bytes >= summaryBytes && c.mu.sooner == 0 {
		c.mu.sooner = max(summaryInterval-1-c.mu.behind-stateLead, 0)
	}
}

// cover notes that the segments of tp reach offset. It returns the age of the oldest object that has later records,
// in objects; 0: there is none.
func (c *contents) cover(tp metadata.TopicPartition, offset int64) (age int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.mu.locations[tp]
	if l == nil {
		return 0
	}

	l.cover(offset)
	if len(l.runs) == 0 {
		return 0
	}
	return c.mu.next - l.runs[0].first
}

// wantsSummary reports whether the next object should have a summary, and whether it is worth writing for that alone.
func (c *contents) wantsSummary(stopping bool) (wanted, alone bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if stopping {
		return c.mu.next >= minSummarized, c.mu.behind >= minSummarized
	}
	return c.mu.behind+1 >= summaryInterval-c.mu.sooner, false
}

// untilSummary returns how many objects come before the next one with a summary.
func (c *contents) untilSummary() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return summaryInterval - c.mu.sooner - 1 - c.mu.behind
}

// summary describes the objects so far.
func (c *contents) summary(now time.Time) *tail.Summary {
	c.mu.Lock()
	defer c.mu.Unlock()
	tooMany := len(c.mu.locations) > maxLocations
	maps.DeleteFunc(c.mu.locations, func(_ metadata.TopicPartition, l *location) bool {
		forget := tooMany || now.Sub(l.at) >= summaryAge
		if forget {
			c.mu.from = max(c.mu.from, l.last+1)
		}
		return forget
	})

	s := &tail.Summary{From: c.mu.from}
	for _, tp := range slices.SortedFunc(maps.Keys(c.mu.locations), comparePartitions) {
		s.Partitions = append(s.Partitions, c.mu.locations[tp].describe(tp))
	}
	return s
}

// coveredEnd returns up to which offset no takeover needs the tail of p, as far as that is known here. A takeover
// also replays removed records that have yet to be uploaded.
func (t *tracker) coveredEnd(p *progress) int64 {
	if p.Log().IsPartial() { // the records before it are in no segment
		return 0
	}

	first := p.Log().LocalStart()
	if t.UploadsRemoved(p.Config()) {
		first = max(p.Log().FirstSegment(), t.Removed.Get(p.Key(), p.epoch).Done)
	}
	return max(t.Coverages.Get(p.Key()).To, first)
}

// summarize describes the stream's objects so far. led are its partitions.
func (s *stream) summarize(led []*progress) *tail.Summary {
	for _, p := range led {
		s.contents.cover(p.Key(), s.coveredEnd(p))
	}
	summary := s.contents.summary(time.Now())
	s.addStates(summary)
	return summary
}
