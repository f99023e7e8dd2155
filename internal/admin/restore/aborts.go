package restore

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// A bundle has the time of a producer's last marker, but not whether that is a commit. Each leader gives an abort
// marker its own time, so a complete log can seem to lack a commit. This file reads the markers to find out.

// maxSegmentsForAborts bounds the search in one partition. Beyond it, a marker counts as a commit.
const maxSegmentsForAborts = 4

// An abortFinder finds the partitions that are ahead of others only by aborts. It is not safe for concurrent use.
type abortFinder struct {
	// newerThan lists the first live segments of a partition that have a timestamp above after, in ms.
	newerThan func(ctx context.Context, tp metadata.TopicPartition, after int64,
		limit int) ([]metadata.RemoteSegment, error)
	// eachMarker is tiering.ReplayIndex.EachMarker.
	eachMarker func(context.Context, *metadata.RemoteSegment, func(producer, at int64, isCommit bool)) (bool, error)
	logs       map[metadata.TopicPartition]logEnd
	backup     backupState
	read       map[uuid.UUID]lastMarkers // by segment, which many producers may share
}

// lastMarkers are the times in ms of each producer's last markers in a segment.
type lastMarkers struct {
	commits, aborts map[int64]int64
	isWhole         bool
}

// lagging is behind, without the partitions that lack only aborts. It reads segments only if behind finds some.
func (f *abortFinder) lagging(ctx context.Context,
	row metadata.Transaction) ([]metadata.TopicPartition, time.Time, error) {
	partitions, until := behind(row, f.logs, nil, f.backup)
	byRowAlone, _ := behind(row, f.logs, row.Participants, f.backup)
	if slices.Equal(partitions, byRowAlone) {
		return partitions, until, nil
	}

	since := until
	for _, tp := range partitions {
		if at, _ := f.logs[tp].wholeUntil(row.Producer.ID); at.Before(since) {
			since = at
		}
	}
	since = since.Add(f.backup.spread(until))

	var aborted []metadata.TopicPartition
	for _, tp := range row.Participants {
		hasOnlyAborts, err := f.hasOnlyAborts(ctx, tp, row.Producer.ID, since)
		if err != nil {
			return nil, until, err
		}
		if hasOnlyAborts {
			aborted = append(aborted, tp)
		}
	}

	partitions, until = behind(row, f.logs, aborted, f.backup)
	return partitions, until, nil
}

// hasOnlyAborts reports whether a producer has markers in a partition after since, and all are aborts. If in doubt it
// returns false: a commit that is overlooked would be split without a word.
func (f *abortFinder) hasOnlyAborts(ctx context.Context, tp metadata.TopicPartition, producer int64,
	since time.Time) (bool, error) {
	last, isMarker := f.logs[tp].wholeUntil(producer)
	if !isMarker || !last.After(since) {
		return false, nil
	}
	segments, err := f.newerThan(ctx, tp, since.UnixMilli(), maxSegmentsForAborts)
	if err != nil {
		return false, err
	}

	for i := range segments {
		markers, err := f.markersOf(ctx, &segments[i])
		if err != nil {
			return false, err
		}
		committed, hasCommit := markers.commits[producer]
		if !markers.isWhole || hasCommit && committed > since.UnixMilli() {
			return false, nil
		}
		if markers.aborts[producer] == last.UnixMilli() {
			return true, nil
		}
	}
	return false, nil
}

func (f *abortFinder) markersOf(ctx context.Context, s *metadata.RemoteSegment) (lastMarkers, error) {
	if markers, isRead := f.read[s.ID]; isRead {
		return markers, nil
	}

	markers := lastMarkers{commits: map[int64]int64{}, aborts: map[int64]int64{}}
	isWhole, err := f.eachMarker(ctx, s, func(producer, at int64, isCommit bool) {
		times := markers.aborts
		if isCommit {
			times = markers.commits
		}
		times[producer] = max(times[producer], at)
	})
	if err != nil {
		return lastMarkers{}, err
	}

	markers.isWhole = isWhole
	f.read[s.ID] = markers
	return markers, nil
}
