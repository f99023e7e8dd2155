package tiering

import (
	"context"
	"slices"

	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
)

// Activities returns what this broker has done with the bucket, for the topics with which it has
// done anything, and in total.
func (m *Manager) Activities() (byTopic map[metadata.TopicID]Activity, total Activity) {
	return m.state.Metrics.Activities.Snapshot()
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
	m.state.Config.Partitions.Each(func(p *replica.Partition) {
		if sizes := m.sizesOf(p); sizes != (Sizes{}) {
			byTopic[p.Key().TopicID] = byTopic[p.Key().TopicID].plus(sizes)
			total = total.plus(sizes)
		}
	})
	return byTopic, total
}

func (m *Manager) sizesOf(p *replica.Partition) (sizes Sizes) {
	var tiered int64
	var gaps []manifest.Gap
	if packed, _ := m.state.Catalog.Packed(p.Key()); packed != nil {
		sizes.Segments = int64(packed.Count)
		sizes.Bytes = packed.OwnBytes
		tiered = packed.To
		gaps = packed.PassedGaps(p.Log().FirstValid(), p.Log().LogStart())
	}

	if cfg := p.Config(); !cfg.InBucket() || cfg.RemoteCopyDisabled || p.Log().Sealed() == 0 {
		return sizes
	}
	for _, s := range p.Log().Segments() {
		passed := slices.ContainsFunc(gaps, func(g manifest.Gap) bool {
			return g.From < s.EndOffset && s.BaseOffset < g.To
		})
		if s.Sealed && (s.EndOffset > tiered || passed) {
			sizes.LagSegments++
			sizes.LagBytes += s.Bytes
		}
	}
	return sizes
}

// HeldBytes returns the size of the sealed segments of led partitions whose uploads wait for open transactions.
func (m *Manager) HeldBytes() (bytes int64) {
	m.state.Config.Partitions.Each(func(p *replica.Partition) {
		firstOpen, isOpen := p.Log().FirstUnstable()
		if cfg := p.Config(); !isOpen || !cfg.InBucket() || cfg.RemoteCopyDisabled {
			return
		}
		released := max(firstOpen, m.TieredEnd(p.Key()), m.uploader.RequestedEnd(p))
		for _, s := range p.Log().Segments() {
			if s.Sealed && s.EndOffset > released {
				bytes += s.Bytes
			}
		}
	})
	return bytes
}

// FailingPartitions returns for how many partitions the last upload or repair has failed.
func (m *Manager) FailingPartitions() int { return m.state.Uploads.Failing() }

// measureLag counts the sealed segments that wait for their upload, and their bytes.
func (m *Manager) measureLag() {
	_, total := m.Sizes()
	m.state.Metrics.LagSegments.Set(float64(total.LagSegments))
	m.state.Metrics.LagBytes.Set(float64(total.LagBytes))
}

// A SegmentTime says when the records of a live segment end.
type SegmentTime struct {
	EndOffset    int64 // one past its last record
	MaxTimestamp int64 // in ms since 1970; -1: its records have none
}

// SegmentTimes returns the times of all live segments of a partition, by offset. It may ask
// Postgres, but never the bucket.
func (m *Manager) SegmentTimes(ctx context.Context, tp metadata.TopicPartition) ([]SegmentTime, error) {
	packed, err := m.state.Catalog.EnsurePacked(ctx, tp)
	if err != nil {
		return nil, err
	}

	rows, err := packed.Rows(m.state.Catalog.Loader(ctx, tp), 0)
	return timesOf(rows), err
}

// NextSegmentTimes is SegmentTimes for the first few segments that end behind offset. Its cost does not grow with
// the partition's history.
func (m *Manager) NextSegmentTimes(ctx context.Context, tp metadata.TopicPartition,
	offset int64) ([]SegmentTime, error) {
	packed, err := m.state.Catalog.EnsurePacked(ctx, tp)
	if err != nil {
		return nil, err
	}

	rows, err := packed.Next(m.state.Catalog.Loader(ctx, tp), offset)
	return timesOf(rows), err
}

func timesOf(rows []metadata.RemoteSegment) []SegmentTime {
	times := make([]SegmentTime, 0, len(rows))
	for _, row := range rows {
		times = append(times, SegmentTime{row.EndOffset, row.MaxTimestamp})
	}
	return times
}
