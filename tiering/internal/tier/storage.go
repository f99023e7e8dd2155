package tier

import (
	"time"

	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

const (
	// MergeShares is how many windows of merging retention.ms has at least, and how many of them make a
	// longer one. The shortest window is a day.
	MergeShares = 16
	// MinClassBytes is the size below which S3 bills a cold object as if it were larger, or does not tier it.
	MinClassBytes = 128 << 10
	// minUnmergedBytes is the size from which an object gains more from its class than from a merge
	// in a longer window, which may never come. It cannot have both, because a merge would read it again.
	minUnmergedBytes = 4 << 20
	// minUnreadDays is after how long a class without a minimum gets cheaper, unless the object is read.
	minUnreadDays = 30
)

// ClassOf returns the storage class for the new .log object of row, in a topic with the settings c. It
// is empty if the object would not gain from the topic's. merging is whether brokers merge segments.
// nextPass is in how long compaction is likely to read and replace the object; 0: at any time.
func ClassOf(c *config.Topic, row *metadata.RemoteSegment, merging bool, nextPass time.Duration, now time.Time) string {
	minBytes := int64(MinClassBytes)
	if merging && c.KeepsDays(MergeShares, 0) && row.LogBytes <= c.SegmentBytes/MergeShares {
		minBytes = minUnmergedBytes
	}

	// Whole days, so that a retention of just the minimum is enough for new records.
	var age time.Duration
	if row.MaxTimestamp >= 0 {
		age = max(0, now.Sub(time.UnixMilli(row.MaxTimestamp))).Truncate(24 * time.Hour)
	}
	minDays := config.MinStorageDays(c.StorageClass)
	if row.ObjectBytes() < minBytes || !c.KeepsDays(minDays, age.Milliseconds()) {
		return ""
	}
	if c.CleanupCompact && nextPass < time.Duration(max(minDays, minUnreadDays))*day {
		return ""
	}
	return c.StorageClass
}

// BuildsKeyFilters reports whether the new segments of a topic with the settings c get key filters.
func (s *State) BuildsKeyFilters(c *config.Topic) bool {
	return c.KeyFilters && (s.Config.Image == nil || s.Config.Image().CheckLevel(feature.KeyFilters) == nil)
}

// storageOf returns how the new segments of a partition here are stored.
func (s *State) storageOf(tp metadata.TopicPartition) (storage manifest.Storage) {
	if s.Config.Partitions == nil {
		return storage
	}
	p, err := s.Config.Partitions.Partition(tp)
	if err != nil {
		return storage // it has left this broker, and the edit will be fenced
	}

	c := p.Config()
	if c.TierCompression && (s.Config.Image == nil || s.Config.Image().CheckLevel(feature.CompressedSegments) == nil) {
		storage.Scratch = func(bytes int64) (segment.ScratchFile, error) {
			return s.OptionalScratch("compression", p, bytes)
		}
		storage.SpareMemory = s.Config.Memory.Uploads
	}
	storage.KeyFilter = s.BuildsKeyFilters(c)
	storage.FilterMemory = s.Config.Memory.KeyFilters
	storage.Class = func(row *metadata.RemoteSegment) string {
		var nextPass time.Duration
		if live, _ := s.Catalog.Packed(tp); live != nil && c.CompactsInBucket() && c.StorageClass != "" {
			nextPass = untilPass(c, live.Outline(), p.Log().RemoteCompacted(), row, s.Now())
		}
		return ClassOf(c, row, s.Config.MergeRate() != 0, nextPass, s.Now())
	}
	storage.AwaitsMerge = func(b *segment.Built) bool {
		return b.Lineage != nil && awaitsMerge(c, &b.Segment, b.Lineage.Cause, s.MaxMergedBytes(p), s.Now())
	}
	storage.Policy = func(b *segment.Built) manifest.UploadPolicy { return s.uploadPolicy(p, b) }
	storage.Compressed = s.Metrics.Compressed
	storage.Degraded = func(task string, cause error) {
		s.Metrics.Degraded.WithLabelValues(task).Inc()
		s.degradedLog.Do(func() {
			s.Log.Warn("a segment is uploaded without compression or without its storage class", "topic", p.Topic(),
				"partition", tp.Partition, "error", cause, "hint", "it is safe, but costs more: run varve doctor")
		})
	}
	return storage
}
