package tiering

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/replica"
)

// Activity counts what this broker has done with the bucket since it started.
type Activity struct {
	Copies, FailedCopies, CopyBytes int64 // segments, passes over a partition, and bytes of records
	Reads, FailedReads, ReadBytes   int64
	Deletions, FailedDeletions      int64 // segments
}

func (a Activity) plus(b Activity) Activity {
	a.Copies += b.Copies
	a.FailedCopies += b.FailedCopies
	a.CopyBytes += b.CopyBytes
	a.Reads += b.Reads
	a.FailedReads += b.FailedReads
	a.ReadBytes += b.ReadBytes
	a.Deletions += b.Deletions
	a.FailedDeletions += b.FailedDeletions
	return a
}

// activities are those of each topic, and of all together. The zero value has none. They are safe
// for concurrent use.
type activities struct {
	mu struct {
		sync.Mutex
		byTopic map[metadata.TopicID]Activity
		total   Activity // has deleted topics, too
	}
}

func (a *activities) add(tp metadata.TopicPartition, more Activity) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.byTopic == nil {
		a.mu.byTopic = map[metadata.TopicID]Activity{}
	}
	a.mu.byTopic[tp.TopicID] = a.mu.byTopic[tp.TopicID].plus(more)
	a.mu.total = a.mu.total.plus(more)
}

// addDeletions counts the segments that a sweep has tried to delete. Those in gone are deleted.
func (a *activities) addDeletions(tried []metadata.RemoteSegment, gone []uuid.UUID) {
	deleted := setOf(gone)
	for _, s := range tried {
		if deleted[s.ID] {
			a.add(s.TopicPartition, Activity{Deletions: 1})
		} else {
			a.add(s.TopicPartition, Activity{FailedDeletions: 1})
		}
	}
}

// forgetDeleted drops the counts of the topics that have no name any more.
func (a *activities) forgetDeleted(nameOf func(metadata.TopicID) string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.mu.byTopic, func(id metadata.TopicID, _ Activity) bool { return nameOf(id) == "" })
}

// Activities returns what this broker has done with the bucket, for the topics with which it has
// done anything, and in total.
func (m *Manager) Activities() (byTopic map[metadata.TopicID]Activity, total Activity) {
	a := &m.metrics.activities
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.mu.byTopic), a.mu.total
}

// Sizes say what the bucket has of some partitions, and what it is still to get.
type Sizes struct {
	Segments, Bytes       int64 // live; the bytes that a fork shares count for the topic that has uploaded them
	LagSegments, LagBytes int64 // sealed, and not in the bucket yet
}

func (s Sizes) plus(more Sizes) Sizes {
	s.Segments += more.Segments
	s.Bytes += more.Bytes
	s.LagSegments += more.LagSegments
	s.LagBytes += more.LagBytes
	return s
}

// Sizes returns those of the partitions that this broker leads, by topic and in total. It leaves
// out topics of which the bucket has and lacks nothing. It reads memory only.
func (m *Manager) Sizes() (byTopic map[metadata.TopicID]Sizes, total Sizes) {
	byTopic = map[metadata.TopicID]Sizes{}
	m.cfg.Partitions.Each(func(p *replica.Partition) {
		if sizes := m.sizesOf(p); sizes != (Sizes{}) {
			byTopic[p.Key().TopicID] = byTopic[p.Key().TopicID].plus(sizes)
			total = total.plus(sizes)
		}
	})
	return byTopic, total
}

func (m *Manager) sizesOf(p *replica.Partition) (sizes Sizes) {
	var tiered int64
	var gaps []gap
	if packed, _ := m.catalog.packed(p.Key()); packed != nil {
		sizes.Segments = int64(packed.count)
		sizes.Bytes = packed.ownBytes
		tiered = packed.to
		gaps = packed.passedGaps(p.Log().FirstSegment(), p.Log().LogStart())
	}

	if cfg := p.Config(); !cfg.InBucket() || cfg.RemoteCopyDisabled || p.Log().Sealed() == 0 {
		return sizes
	}
	for _, s := range p.Log().Segments() {
		passed := slices.ContainsFunc(gaps, func(g gap) bool { return g.from < s.EndOffset && s.BaseOffset < g.to })
		if s.Sealed && (s.EndOffset > tiered || passed) {
			sizes.LagSegments++
			sizes.LagBytes += s.Bytes
		}
	}
	return sizes
}

// measureLag counts the sealed segments that wait for their upload, and their bytes.
func (m *Manager) measureLag() {
	_, total := m.Sizes()
	m.metrics.lagSegments.Set(float64(total.LagSegments))
	m.metrics.lagBytes.Set(float64(total.LagBytes))
}

// A SegmentTime says when the records of a live segment end.
type SegmentTime struct {
	EndOffset    int64 // one past its last record
	MaxTimestamp int64 // in ms since 1970; -1: its records have none
}

// SegmentTimes returns the times of all live segments of a partition, by offset. It may ask
// Postgres, but never the bucket.
func (m *Manager) SegmentTimes(ctx context.Context, tp metadata.TopicPartition) ([]SegmentTime, error) {
	packed, err := m.catalog.ensurePacked(ctx, tp)
	if err != nil {
		return nil, err
	}

	times := make([]SegmentTime, 0, packed.count)
	for row := range packed.each {
		times = append(times, SegmentTime{row.EndOffset, row.MaxTimestamp})
	}
	return times, nil
}
