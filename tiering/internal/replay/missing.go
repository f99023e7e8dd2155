package replay

import (
	"maps"
	"slices"
	"time"

	"varve/metadata"
	"varve/tiering/internal/tail"
)

// The sweeper leaves holes in the sequence of a stream, so a hole alone does not show a loss. Either the object was too
// young to be swept, or a summary says what it had.

// A shippedStream is what the directories say of one stream.
type shippedStream struct {
	written   map[int64]time.Time // by sequence
	summary   *tail.Summary       // the latest; nil: there is none
	summaryIn int64               // the sequence of its object
}

// addToStream notes an object. REQUIRES: mu.
func (x *Index) addToStream(at tail.Info, o *tail.Object) {
	s := x.streams[at.Stream]
	if s == nil {
		s = &shippedStream{written: map[int64]time.Time{}}
		x.streams[at.Stream] = s
	}

	s.written[at.Sequence] = o.Written
	if o.Summary != nil && at.Sequence >= s.summaryIn {
		s.summary = o.Summary
		s.summaryIn = at.Sequence
	}
}

// Newest returns when the latest object was written, by Postgres's clock. It is zero if there is none.
func (x *Index) Newest() (newest time.Time) {
	for _, s := range x.streams {
		for _, at := range s.written {
			if at.After(newest) {
				newest = at
			}
		}
	}
	return newest
}

// MissingSince returns the first key of each hole between objects that are later than the newest backup, which began
// at backupAt. The sweeper deletes none of these before another backup. They may still be on their way.
func (x *Index) MissingSince(backupAt time.Time) (keys []string) {
	for stream, s := range x.streams {
		sequences := slices.Sorted(maps.Keys(s.written))
		for i, sequence := range sequences[:len(sequences)-1] {
			if sequences[i+1] > sequence+1 && s.written[sequence].After(backupAt) {
				keys = append(keys, tail.Key{Stream: stream, Sequence: sequence + 1}.String())
			}
		}
	}
	slices.Sort(keys)
	return keys
}

// SummarizedEnds returns the ends of the partitions whose last slice is gone, as summaries state them. Unless segments
// reach that far, the slice is lost. Leaders of a rank below minRank do not count, nor do those that have a successor.
func (x *Index) SummarizedEnds(minRank int) map[metadata.TopicPartition]int64 {
	ends := map[metadata.TopicPartition]int64{}
	for stream, s := range x.streams {
		if s.summary == nil {
			continue
		}
		for i := range s.summary.Partitions {
			location := &s.summary.Partitions[i]
			l := x.logs[location.Key()]
			if _, isThere := s.written[location.Last]; isThere || l == nil || len(location.Ranges) == 0 {
				continue
			}
			if last := l.leaders[0]; last.Rank >= minRank && slices.Contains(last.streams, stream) {
				ends[location.Key()] = max(ends[location.Key()], location.End)
			}
		}
	}
	return ends
}
