package admin

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/internal/bucket/objstore"
	"varve/internal/bucket/segmentpage"
	"varve/internal/bucket/skipindex"
	"varve/internal/store/manifest"
	"varve/metadata"
	"varve/tiering"
)

const (
	// A page ends once it has so many ranges, or has taken so long.
	maxCandidates, candidatesTime = 2000, 2 * time.Second
	// searchedSegments are listed at a time. Their skip indexes get probeTimeout together.
	searchedSegments, probeTimeout = segmentpage.MaxRows, 20 * time.Second
	parallelProbes                 = 32
)

// A PartitionRange is the offsets [First, End) of a partition.
type PartitionRange struct {
	Partition int32 `json:"partition"`
	First     int64 `json:"first_offset"`
	End       int64 `json:"end_offset"`
}

// A CandidatesRequest asks where records with one of some keys, and within a time range, may be.
type CandidatesRequest struct {
	Topic string   `json:"topic"`
	Keys  [][]byte `json:"keys,omitempty"` // as they are stored; none: any key
	// SchemaKeys also asks for all keys with a schema id or in JSON, for clients that compare decoded keys.
	SchemaKeys bool             `json:"schema_keys,omitempty"`
	Since      *int64           `json:"since,omitempty"` // ms, inclusive
	Until      *int64           `json:"until,omitempty"` // ms, exclusive
	Partitions []PartitionRange `json:"partitions"`      // none: all offsets of all partitions
}

// A CandidateRange has to be read.
type CandidateRange struct {
	PartitionRange
	// Unknown is true if that is because no index covers it.
	Unknown bool `json:"unknown"`
}

// A CandidatesPage says that all requested records are in Ranges, or in Remaining.
type CandidatesPage struct {
	TopicID         uuid.UUID        `json:"topic_id"`
	Ranges          []CandidateRange `json:"ranges"`           // in the order of the request
	Remaining       []PartitionRange `json:"remaining"`        // the Partitions of the next request; empty: this is all
	SkippedSegments int              `json:"skipped_segments"` // at least
}

// Candidates returns a page of the offset ranges that a search has to read. It leaves out only what is known to have
// no match, so a bucket or a leader that does not respond is no error.
func (s *Service) Candidates(ctx context.Context, who Caller, req CandidatesRequest, _ Progress) (*CandidatesPage,
	error) {
	if err := requireOnTopic(who, req.Topic, kmsg.ACLOperationRead); err != nil {
		return nil, err
	}
	im, err := s.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	topic := im.ByName[req.Topic]
	c, err := newCandidateSearch(req, topic)
	if err != nil {
		return nil, err
	}
	if bucket, err := s.openBucket(ctx); err == nil {
		c.bucket = bucket
	}
	ask, end := s.Ask.orAsBroker(s.Config, im)
	defer end()
	c.list = s.Store.IndexedSegments
	if req.Since != nil || req.Until != nil {
		c.pagesOutside = s.Store.PagesOutside
	}
	c.localStart = func(p *metadata.Partition) int64 {
		leader := forecaster{Ask: ask, Topic: topic}.askLeaders(ctx, []*metadata.Partition{p})[0]
		if leader.err != nil || len(leader.disk.Segments) == 0 {
			return 0
		}
		return leader.disk.Segments[0].BaseOffset
	}
	return c.run(ctx)
}

// A SegmentList returns at most limit of the live segments of tp that end behind from.
type SegmentList func(ctx context.Context, tp metadata.TopicPartition, from int64,
	limit int) ([]manifest.IndexedSegment, error)

// CandidatesInBucket is Service.Candidates for a reader of the bucket alone. topic is nil if there is none.
func CandidatesInBucket(ctx context.Context, req CandidatesRequest, topic *metadata.Topic, bucket objstore.Bucket,
	list SegmentList) (*CandidatesPage, error) {
	c, err := newCandidateSearch(req, topic)
	if err != nil {
		return nil, err
	}
	c.bucket = bucket
	c.list = list
	c.localStart = func(*metadata.Partition) int64 { return math.MaxInt64 }
	return c.run(ctx)
}

// A candidateSearch makes one page.
type candidateSearch struct {
	req      CandidatesRequest
	topic    *metadata.Topic
	from, to int64 // timestamps, both inclusive

	bucket     objstore.Bucket // nil: none could be opened
	list       SegmentList
	localStart func(*metadata.Partition) int64 // of the leader's log; 0 if unknown
	// pagesOutside is nil without a time range.
	pagesOutside func(context.Context, metadata.TopicPartition, int64, int64, int64) ([]segmentpage.Summary, error)

	page CandidatesPage
}

// newCandidateSearch validates a request. topic is nil if there is none.
func newCandidateSearch(req CandidatesRequest, topic *metadata.Topic) (*candidateSearch, error) {
	if topic == nil {
		return nil, fmt.Errorf("there is no topic %q", req.Topic)
	}
	if len(req.Keys) > skipindex.MaxSingleReads {
		return nil, fmt.Errorf("the request has %d keys: give at most %d", len(req.Keys), skipindex.MaxSingleReads)
	}
	for _, r := range req.Partitions {
		if r.Partition < 0 || int(r.Partition) >= len(topic.Partitions) {
			return nil, fmt.Errorf("topic %s has no partition %d", req.Topic, r.Partition)
		}
		if r.First < 0 || r.End < r.First {
			return nil, fmt.Errorf("partition %d: give 0 <= first_offset <= end_offset", r.Partition)
		}
	}

	c := &candidateSearch{req: req, topic: topic, from: math.MinInt64, to: math.MaxInt64, page: CandidatesPage{
		TopicID: topic.ID, Ranges: []CandidateRange{}, Remaining: slices.Clone(req.Partitions)}}
	if req.Since != nil {
		c.from = *req.Since
	}
	if req.Until != nil {
		c.to = max(*req.Until, math.MinInt64+1) - 1
	}
	if len(req.Partitions) == 0 {
		for i := range topic.Partitions {
			c.page.Remaining = append(c.page.Remaining, PartitionRange{int32(i), 0, math.MaxInt64})
		}
	}
	return c, nil
}

func (c *candidateSearch) run(ctx context.Context) (*CandidatesPage, error) {
	page, began := &c.page, time.Now()
	for len(page.Remaining) > 0 {
		r := &page.Remaining[0]
		if err := c.advance(ctx, r); err != nil {
			return nil, err
		}
		if r.First >= r.End {
			page.Remaining = page.Remaining[1:]
		}
		if len(page.Ranges) >= maxCandidates || time.Since(began) >= candidatesTime {
			break
		}
	}
	return page, nil
}

// advance searches the next segments of r, and moves r.First behind them.
func (c *candidateSearch) advance(ctx context.Context, r *PartitionRange) error {
	p := c.topic.Partitions[r.Partition]
	askLeader := sync.OnceValue(func() int64 { return c.localStart(p) })
	if c.pagesOutside != nil {
		pages, err := c.pagesOutside(ctx, p.TopicPartition, r.First, c.from, c.to)
		if err != nil {
			return err
		}
		for ; len(pages) > 0 && r.First < r.End && pages[0].To <= askLeader(); pages = pages[1:] {
			if r.First <= pages[0].From && pages[0].To <= r.End {
				c.page.SkippedSegments += pages[0].Count
			}
			r.First = pages[0].To
		}
		if r.First >= r.End {
			return nil
		}
	}
	rows, err := c.list(ctx, p.TopicPartition, r.First, searchedSegments)
	if err != nil {
		return err
	}
	rows = slices.DeleteFunc(rows, func(s manifest.IndexedSegment) bool { return s.BaseOffset >= r.End })

	// Consumers get what the leader's disk has. After an unclean election, or with compaction, that may differ from
	// what an earlier leader has uploaded.
	var localStart int64
	if slices.ContainsFunc(rows, func(s manifest.IndexedSegment) bool { return s.LeaderEpoch != p.LeaderEpoch }) {
		localStart = askLeader()
	}

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var probes errgroup.Group
	probes.SetLimit(parallelProbes)
	ranges, known := make([][]skipindex.Range, len(rows)), make([]bool, len(rows))
	for i := range rows {
		switch s := &rows[i]; {
		case s.LeaderEpoch != p.LeaderEpoch && s.EndOffset > localStart:
			ranges[i] = offsetsOfSegment(s)
		case s.MaxTimestamp >= c.from && (s.MinTimestamp == nil || *s.MinTimestamp <= c.to):
			probes.Go(func() error {
				ranges[i], known[i] = c.probe(ctx, s, p.LogStartOffset)
				return nil
			})
		}
	}
	_ = probes.Wait() // none fails

	for i := range rows {
		c.add(r, r.First, rows[i].BaseOffset, false) // a disk may have what the bucket lacks
		for _, found := range ranges[i] {
			c.add(r, found.First, min(found.End, rows[i].EndOffset), known[i])
		}
		if r.First = rows[i].EndOffset; len(ranges[i]) == 0 {
			c.page.SkippedSegments++
		}
	}
	if len(rows) < searchedSegments {
		c.add(r, r.First, r.End, false)
		r.First = r.End
	}
	return nil
}

// add makes a candidate of what r has of [first, end).
func (c *candidateSearch) add(r *PartitionRange, first, end int64, known bool) {
	if first, end = max(first, r.First), min(end, r.End); first >= end {
		return
	}
	if n := len(c.page.Ranges); n > 0 {
		if last := &c.page.Ranges[n-1]; last.Partition == r.Partition && last.End == first && last.Unknown != known {
			last.End = end
			return
		}
	}
	c.page.Ranges = append(c.page.Ranges, CandidateRange{PartitionRange{r.Partition, first, end}, !known})
}

func offsetsOfSegment(s *manifest.IndexedSegment) []skipindex.Range {
	return []skipindex.Range{{First: s.BaseOffset, End: s.EndOffset}}
}

// probe returns the candidates in a segment that its row does not exclude. known is false if no index tells about the
// keys, or about the times.
func (c *candidateSearch) probe(ctx context.Context, s *manifest.IndexedSegment,
	logStart int64) (ranges []skipindex.Range, known bool) {
	// The filter must not confirm keys that the caller cannot read: removed ones, or those behind a fork's end.
	whole, noted, anyKey := s.EndOffset == s.Objects().EndOffset, s.MinTimestamp != nil, len(c.req.Keys) == 0
	byKey := !anyKey && whole && s.BaseOffset >= logStart && (s.KeyFilter || !noted)
	byTime := !noted || s.LogBytes > skipindex.ChunkBytes && (*s.MinTimestamp < c.from || s.MaxTimestamp > c.to)
	if !byKey && !byTime || c.bucket == nil {
		return offsetsOfSegment(s), anyKey && whole && noted
	}

	x, err := skipindex.Open(ctx, c.bucket, tiering.IdxKey(&s.RemoteSegment), &s.RemoteSegment)
	if err != nil {
		return offsetsOfSegment(s), false
	}
	ranges = x.During(c.from, c.to)
	if !byKey || len(ranges) == 0 || !x.HasFilter() || c.req.SchemaKeys && (x.HasSchemaKeys() || x.HasJSONKeys()) {
		return ranges, anyKey && whole
	}

	hashes := make([]uint64, len(c.req.Keys))
	for i, key := range c.req.Keys {
		hashes[i] = skipindex.HashKey(x.Seed(), key)
	}
	keyed, err := x.Probe(ctx, hashes)
	if err != nil {
		return ranges, false
	}
	var both []skipindex.Range
	for _, a := range ranges {
		for _, b := range keyed {
			if first, end := max(a.First, b.First), min(a.End, b.End); first < end {
				both = append(both, skipindex.Range{First: first, End: end})
			}
		}
	}
	return both, true
}
