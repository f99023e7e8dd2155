package console

import (
	"fmt"
	"math"
	"sort"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/client/kafkaops"
	"varve/metadata"
)

const (
	// bars is how many stretches of time the scrubber shows.
	bars = 48
	// mostScrubbed is how many partitions it counts. Each costs a look-up for each bar.
	mostScrubbed = 64
	// samplesAtOnce is how many connections to Postgres it takes.
	samplesAtOnce = 2
)

// spans are the stretches that the scrubber can show, up to now, besides the whole history.
var spans = []string{"-15m", "-1h", "-6h", "-1d", "-7d"}

type scrubberPage struct {
	Bars           []bar
	From, To       time.Time
	Min, Max, Step int64 // ms, of the slider
	Total          int64
	Spans          []string
	Note           string
}

// A bar says how many records a stretch of time has.
type bar struct {
	From    time.Time
	Records int64
	Height  int64 // percent of the highest one
}

// Top returns where the bar begins in a picture that is 100 high.
func (b bar) Top() int64 { return 100 - b.Height }

// A mark says that the records below an offset are not newer than a time.
type mark struct{ millis, offset int64 }

// A timeline finds offsets by time in the part of a partition that only the bucket has. It knows
// where some segments end, and takes the records between to be evenly spread. Its marks ascend.
type timeline []mark

// timelineOf returns the timeline of the segments that begin below localStart.
func timelineOf(segments []metadata.RemoteSegment, start, localStart int64) (line timeline) {
	var newest int64
	for _, s := range segments {
		newest = max(newest, s.MaxTimestamp)
		if s.BaseOffset < localStart && s.EndOffset > start && s.MaxTimestamp >= 0 {
			line = append(line, mark{newest, s.EndOffset})
		}
	}
	if len(line) == 0 {
		return nil
	}

	// The manifest lacks the time of a segment's first record. So the first segment is taken to
	// have lasted as long as the second.
	first := mark{line[0].millis, start}
	if len(line) > 1 {
		first.millis = max(0, first.millis-(line[1].millis-line[0].millis))
	}
	return append(timeline{first}, line...)
}

// covers returns true if the first record from a time on is in the timeline's segments.
func (l timeline) covers(millis int64) bool { return len(l) > 0 && millis <= l[len(l)-1].millis }

// offsetAt estimates the offset of the first record from a time on, which the timeline covers.
func (l timeline) offsetAt(millis int64) int64 {
	i := sort.Search(len(l), func(i int) bool { return l[i].millis >= millis })
	if i == 0 {
		return l[0].offset
	}
	share := float64(millis-l[i-1].millis) / float64(l[i].millis-l[i-1].millis)
	return l[i-1].offset + int64(share*float64(l[i].offset-l[i-1].offset))
}

// A census counts records by time. It asks the leaders' time indexes about what is on their disks,
// and the manifest about the rest. So it reads nothing from the bucket, unless a partition's
// greatest timestamp is there while its disk has later offsets: then the leader reads that chunk.
type census struct {
	visit      *visit
	partitions []partition
	logs       map[kafkaops.PartitionName]kafkaops.LogRange
	timelines  map[kafkaops.PartitionName]timeline
}

// scrubber answers with the picture of the records per time, which the script puts into a page.
func (v *visit) scrubber() error {
	all, err := v.topic()
	if err != nil {
		return err
	}
	chosen, err := v.chosen(all)
	if err != nil {
		return err
	}
	c, err := v.newCensus(chosen[:min(len(chosen), mostScrubbed)])
	if err != nil {
		return err
	}

	page := scrubberPage{Spans: spans}
	if len(c.logs) < len(chosen) {
		page.Note = fmt.Sprintf("in %d of %d partitions", len(c.logs), len(chosen))
	}
	page.Max = time.Now().UnixMilli()
	if since, err := kafkaops.ParseTime(v.text("span"), time.Now()); err == nil {
		page.Min = since.UnixMilli()
	} else {
		page.Min, page.Max = c.history()
	}

	if page.Min <= page.Max {
		if err := page.count(c); err != nil {
			return err
		}
	}
	return v.show("scrubber", "", "", page)
}

// newCensus returns a census of those partitions whose leaders answer.
func (v *visit) newCensus(partitions []partition) (*census, error) {
	c := &census{visit: v, logs: v.logRanges(partitions, false), timelines: map[kafkaops.PartitionName]timeline{}}
	local := v.listOffsets(partitions, kafkaops.EarliestLocal, false)
	var mu sync.Mutex
	var sampling errgroup.Group
	sampling.SetLimit(samplesAtOnce)
	for _, p := range partitions {
		has := c.logs[p.PartitionName]
		if has.Err != nil {
			delete(c.logs, p.PartitionName)
		}
		if has.Records() <= 0 {
			continue
		}
		c.partitions = append(c.partitions, p)

		if v.console.cfg.Tier != nil && local.At(p.PartitionName) > has.Start {
			sampling.Go(func() error {
				segments, err := v.console.cfg.Summaries.SampleSegments(v.ctx, topicPartition(p), has.Start,
					local.At(p.PartitionName), 4*bars)
				mu.Lock()
				defer mu.Unlock()
				c.timelines[p.PartitionName] = timelineOf(segments, has.Start, local.At(p.PartitionName))
				return err
			})
		}
	}
	return c, sampling.Wait()
}

// history returns the times of the oldest and the newest record. Without records, first is above
// last.
func (c *census) history() (first, last int64) {
	first = math.MaxInt64
	var onlyLocal, withLocal []partition
	for _, p := range c.partitions {
		line := c.timelines[p.PartitionName]
		if len(line) == 0 {
			onlyLocal = append(onlyLocal, p)
			withLocal = append(withLocal, p)
			continue
		}
		first = min(first, line[0].millis)
		last = max(last, line[len(line)-1].millis)
		if line[len(line)-1].offset < c.logs[p.PartitionName].End {
			withLocal = append(withLocal, p)
		}
	}

	for _, found := range c.visit.listOffsets(onlyLocal, 0, false) {
		if found.Err == nil && found.Offset != unknown {
			first = min(first, found.Timestamp)
		}
	}
	for _, found := range c.visit.listOffsets(withLocal, kafkaops.MaxTimestamp, false) {
		last = max(last, found.Timestamp)
	}
	return first, min(last, math.MaxInt64/2) // producers may write any time
}

// before returns the sum of the offsets of each partition's first record from a time on.
func (c *census) before(millis int64) (sum int64, err error) {
	var asked []partition
	for _, p := range c.partitions {
		if line := c.timelines[p.PartitionName]; line.covers(millis) {
			sum += line.offsetAt(millis)
		} else {
			asked = append(asked, p)
		}
	}

	for at, found := range c.visit.listOffsets(asked, millis, false) {
		if found.Err != nil {
			return 0, found.Err
		}
		if found.Offset == unknown {
			found.Offset = c.logs[at].End
		}
		sum += found.Offset
	}
	return sum, nil
}

// count fills in the bars from Min to Max. It moves Max up, so that all bars are equally wide.
func (page *scrubberPage) count(c *census) error {
	const stepsPerBar = 4
	page.Step = (page.Max-page.Min)/(bars*stepsPerBar) + 1
	width := page.Step * stepsPerBar
	page.Max = page.Min + bars*width
	page.From = time.UnixMilli(page.Min)
	page.To = time.UnixMilli(page.Max)

	below, err := c.before(page.Min)
	if err != nil {
		return err
	}
	var highest int64 = 1
	for from := page.Min; from < page.Max; from += width {
		next, err := c.before(from + width)
		if err != nil {
			return err
		}
		records := max(next-below, 0)
		page.Bars = append(page.Bars, bar{From: time.UnixMilli(from), Records: records})
		page.Total += records
		highest = max(highest, records)
		below = next
	}

	// A bar with a single record still has to be seen.
	for i, b := range page.Bars {
		if b.Records > 0 {
			page.Bars[i].Height = max(3, b.Records*100/highest)
		}
	}
	return nil
}
