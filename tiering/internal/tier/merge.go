package tier

import (
	"math"
	"time"

	"varve/internal/config"
	"varve/metadata"
)

const (
	// MinMergeInputs is how many segments are worth a merge. So an input has at most a quarter of the largest result.
	MinMergeInputs = 4
	// MergeDelay is the age by which a segment's first merge is due: a day for its window, a day to settle, one spare.
	MergeDelay = 3 * 24 * time.Hour
	// BaseMergeRate is the automatic rate of merges without ingest, in bytes per second.
	BaseMergeRate = 16 << 20
	// A merged segment has at most one part in mergeDiskShare of the disk, so that its scratch files fit
	// into the tenth that is kept free.
	mergeDiskShare = 64
)

// MaxRewriteBytes is how many bytes a merge can read and write in half of the time that an upload has.
func (s *State) MaxRewriteBytes() int64 {
	rate := s.Config.MergeRate()
	if rate < 0 {
		rate = BaseMergeRate
	}
	return int64(min(float64(rate)*(s.Config.IntentGrace/4*3/2).Seconds()/2, math.MaxInt32))
}

// MaxMergedBytes is how many bytes a merged segment of p may have; 0 if merges are off.
func (s *State) MaxMergedBytes(p Partition) int64 {
	return min(s.MaxJoinedBytes(p), s.MaxRewriteBytes())
}

// MaxJoinedBytes is how many bytes a segment of p may have that is made of several, at any rate of merges.
func (s *State) MaxJoinedBytes(p Partition) int64 {
	c := p.Config()
	bytes := min(c.SegmentBytes, math.MaxInt32)
	if c.CleanupDelete && c.RetentionBytes >= 0 { // whole segments go, and what is left must not vary much
		bytes = min(bytes, c.RetentionBytes/MergeShares)
	}
	if total, _ := s.Config.Space(p.Log().DirPath()); total > 0 {
		bytes = min(bytes, total/mergeDiskShare)
	}
	return bytes
}

// TurnsCold reports whether row would get a cold class if a merge wrote it at that time.
func TurnsCold(c *config.Topic, row *metadata.RemoteSegment, at time.Time) bool {
	return (&metadata.RemoteSegment{StorageClass: ClassOf(c, row, true, 0, at)}).IsCold()
}

// awaitsMerge reports whether a new segment does without its cold class until the merge of its day. It does not if
// retention would deny it the class by then, nor if it replaces a segment that the merge job may have passed.
func awaitsMerge(c *config.Topic, row *metadata.RemoteSegment, cause metadata.Cause, maxMerged int64,
	now time.Time) bool {
	age := now.Sub(time.UnixMilli(row.MaxTimestamp))
	upcoming := cause == metadata.CauseUpload || cause != metadata.CauseMerge && age >= 0 && age < 24*time.Hour
	return upcoming && row.MaxTimestamp >= 0 && row.LogBytes <= maxMerged/MinMergeInputs &&
		c.KeepsDays(MergeShares, 0) && TurnsCold(c, row, now.Add(MergeDelay))
}
