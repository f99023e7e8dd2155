package console

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"varve/internal/bucket/segmentpage"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

const (
	// mapsPerPage is how many partitions a page shows.
	mapsPerPage = 6
	// mostBlocks is about how many blocks a map has. Beyond that, a block has several segments.
	mostBlocks = 48
	// segmentsPerQuery keeps each query far below its timeout.
	segmentsPerQuery = 2000
	// mostOpened is up to how many older segments a map lists them one by one, and so knows which are cached.
	mostOpened = 1024
)

// The kinds of blocks, which are classes in the stylesheet too.
const (
	inBucket   = "bucket"
	damaged    = "damaged"
	restorable = "restorable"
	onlyOnDisk = "pending"
)

type tierPage struct {
	Maps    []tierMap
	Pager   pager
	Restore string // the command that brings back what is restorable; empty: nothing is
}

// A tierMap shows where the records of a partition are.
type tierMap struct {
	Partition   int32
	Blocks      []block
	Segments    int
	BucketBytes int64
	Trouble     string // why the leader has not told what its disk has
}

// A block is a segment, or several in a row, or the records that the bucket does not have yet.
type block struct {
	Kind        string
	First, Last int64 // offsets
	Segments    int
	Bytes       int64
	Cached      int64 // bytes
	OnDisk      bool  // the leader's disk has some of it
	newest      int64 // ms; unknown without records
	checksum    uint32
	problem     string

	X, Width string // in the picture
}

// Says describes a block, for hover, focus and screen readers.
func (b block) Says() string {
	parts := []string{fmt.Sprintf("Offsets %s to %s", count(b.First), count(b.Last))}
	parts = append(parts, map[string]string{inBucket: "in the bucket", damaged: "damaged in the bucket: " + b.problem,
		restorable: "deleted, can be restored", onlyOnDisk: "on disk, not in the bucket"}[b.Kind])
	if b.Kind == onlyOnDisk {
		return strings.Join(parts, " · ")
	}

	if b.OnDisk {
		parts = append(parts, "on disk")
	}
	if b.Cached > 0 {
		parts = append(parts, size(b.Cached)+" cached")
	}
	if b.newest >= 0 {
		parts = append(parts, "newest record "+moment(time.UnixMilli(b.newest)))
	}
	parts = append(parts, size(b.Bytes))
	if b.Segments > 1 {
		return strings.Join(append(parts, count(b.Segments)+" segments: open to see each"), " · ")
	}
	return strings.Join(append(parts, fmt.Sprintf("CRC-32C %08x", b.checksum)), " · ")
}

// tierMap shows the maps of a topic's partitions. The fields first and last zoom in on offsets.
func (v *visit) tierMap() error {
	all, err := v.topic()
	if err != nil {
		return err
	}
	chosen, unchosen := v.chosen(all)
	first, badFirst := v.number("first", 0)
	last, badLast := v.number("last", math.MaxInt64)
	if err := cmp.Or(unchosen, badFirst, badLast); err != nil {
		return err
	}

	var removed []metadata.RemoteSegment
	if tier := v.console.cfg.Tier; tier != nil {
		if removed, err = tier.Restorable(v.ctx, all[0].TopicID); err != nil {
			return err
		}
	}

	var page tierPage
	if len(removed) > 0 {
		page.Restore = restoreCommand(all[0].Topic, "--records", "--as="+all[0].Topic+"-removed")
	}
	chosen, page.Pager = paged(v, chosen, mapsPerPage)
	logs := v.logRanges(chosen, false)
	local := v.listOffsets(chosen, kafkaops.EarliestLocal, false)

	for _, p := range chosen {
		blocks, err := v.blocksOf(p, removed, first, last)
		if err != nil {
			return err
		}
		blocks = addDisk(blocks, local.At(p.PartitionName), logs[p.PartitionName].End)
		m := mapOf(slices.DeleteFunc(blocks, func(b block) bool { return b.Last < first || b.First > last }))
		m.Partition = p.Partition
		if err := logs[p.PartitionName].Err; err != nil {
			m.Trouble = problemOf(err).text
		}
		page.Maps = append(page.Maps, m)
	}
	return v.show("tier", "topics", all[0].Topic, page)
}

// blocksOf returns the blocks that the bucket has of a partition, by offset: one for each segment, or for each page
// that a map of the offsets from first to last need not open. removed are the restorable segments of its topic.
func (v *visit) blocksOf(p partition, removed []metadata.RemoteSegment, first, last int64) (blocks []block,
	err error) {
	tier := v.console.cfg.Tier
	if tier == nil {
		return nil, nil
	}
	damage, err := tier.Damage(v.ctx, topicPartition(p))
	if err != nil {
		return nil, err
	}

	// A removed segment that is still live has lost only its first records. It counts as live.
	for i := range removed {
		if s := &removed[i]; s.TopicPartition.Partition == p.Partition && s.State != metadata.SegmentLive {
			blocks = append(blocks, blockOf(s, restorable))
		}
	}
	pages, err := v.console.cfg.Summaries.SegmentPages(v.ctx, topicPartition(p))
	if err != nil {
		return nil, err
	}
	closed := closedPages(pages, first, last)
	for from := int64(0); ; {
		limit := segmentsPerQuery
		if i := sort.Search(len(pages), func(i int) bool { return pages[i].To > from }); i < len(pages) {
			if limit = pages[i].Count; closed[i] && from <= pages[i].From {
				blocks, from = append(blocks, blockOfPage(pages[i], damage)), pages[i].To
				continue
			}
		}
		live, err := tier.Segments(v.ctx, topicPartition(p), from, limit)
		if err != nil {
			return nil, err
		}
		for i := range live {
			b := blockOf(&live[i], inBucket)
			b.Cached = tier.CachedBytes(&live[i])
			if problem, found := damage[b.First]; found {
				b.Kind = damaged
				b.problem = problem
			}
			blocks = append(blocks, b)
			from = live[i].EndOffset
		}
		if len(live) < limit {
			return blocks, nil
		}
	}
}

// closedPages reports for each page whether its summary is enough for a map of the offsets from first to last.
func closedPages(pages []segmentpage.Page, first, last int64) (closed []bool) {
	isInside := func(p segmentpage.Page) bool { return first <= p.From && p.To-1 <= last }
	segments := 0
	for _, p := range pages {
		if isInside(p) {
			segments += p.Count
		}
	}
	for _, p := range pages {
		closed = append(closed, p.To <= first || p.From > last || isInside(p) && p.Count > 1 && segments > mostOpened)
	}
	return closed
}

func blockOfPage(p segmentpage.Page, damage map[int64]string) block {
	b := block{Kind: inBucket, First: p.From, Last: p.To - 1, Segments: p.Count, Bytes: p.LogBytes, newest: p.Newest}
	for offset, problem := range damage {
		if p.From <= offset && offset < p.To {
			b.Kind, b.problem = damaged, max(b.problem, problem)
		}
	}
	return b
}

func blockOf(s *metadata.RemoteSegment, kind string) block {
	return block{Kind: kind, First: s.BaseOffset, Last: s.EndOffset - 1, Segments: 1, Bytes: s.LogBytes,
		newest: s.MaxTimestamp, checksum: s.LogCRC32C}
}

// addDisk marks the blocks that the leader's disk has, which has the offsets from localStart to
// below end. It adds a block for what only the disk has.
func addDisk(blocks []block, localStart, end int64) []block {
	if localStart == unknown {
		return blocks
	}

	next := localStart
	for i, b := range blocks {
		blocks[i].OnDisk = b.Kind != restorable && b.Last >= localStart
		next = max(next, b.Last+1)
	}
	if next < end {
		blocks = append(blocks, block{Kind: onlyOnDisk, First: next, Last: end - 1, OnDisk: true})
	}
	return blocks
}

// mapOf lays out blocks side by side, all equally wide. If there are too many, it joins neighbours
// that are in the same places. One damaged segment makes its whole block damaged.
func mapOf(segments []block) (m tierMap) {
	total := 0
	for _, s := range segments {
		total += max(s.Segments, 1)
	}
	perBlock := (total + mostBlocks - 1) / mostBlocks
	isLive := func(b *block) bool { return b.Kind == inBucket || b.Kind == damaged }
	for _, s := range segments {
		if isLive(&s) {
			m.Segments += s.Segments
			m.BucketBytes += s.Bytes
		}

		if n := len(m.Blocks); n > 0 {
			b := &m.Blocks[n-1]
			isAlike := b.OnDisk == s.OnDisk && (b.Kind == s.Kind || isLive(b) && isLive(&s))
			if isAlike && b.Segments < perBlock {
				b.join(s)
				continue
			}
		}
		m.Blocks = append(m.Blocks, s)
	}

	// A few blocks do not grow to fill the page.
	width := 100 / float64(max(len(m.Blocks), 12))
	for i := range m.Blocks {
		m.Blocks[i].X = fmt.Sprintf("%.2f%%", float64(i)*width)
		m.Blocks[i].Width = fmt.Sprintf("%.2f%%", width)
	}
	return m
}

// join adds the next segment to a block.
func (b *block) join(next block) {
	b.Last = next.Last
	b.Segments += next.Segments
	b.Bytes += next.Bytes
	b.Cached += next.Cached
	b.newest = max(b.newest, next.newest)
	if next.Kind == damaged {
		b.Kind = damaged
		b.problem = next.problem
	}
}
