package restore

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/config/feature"
	"varve/metadata"
)

func TestALogThatLacksOnlyAbortsIsComplete(t *testing.T) {
	t.Parallel()
	const producer, endOfB, endOfA = 7, 1000, 2000
	a, b := metadata.TopicPartition{Partition: 0}, metadata.TopicPartition{Partition: 1}
	endsAt := func(at int64) logEnd {
		state := commitlog.ProducerInfo{ProducerID: producer, TxnStartOffset: -1, LastTimestamp: at}
		return logEnd{producers: []commitlog.ProducerInfo{state}}
	}
	type segment struct {
		commit, abort int64
		isDamaged     bool
	}
	last := segment{abort: endOfA}

	for name, test := range map[string]struct {
		segments []segment
		lacks    bool
	}{
		"an abort is late":               {[]segment{last}, false},
		"it is in a later segment":       {[]segment{{}, {abort: 1500}, last}, false},
		"both have the commit before it": {[]segment{{commit: endOfB + 3, abort: endOfA}}, false},
		"the last marker is a commit":    {[]segment{{commit: endOfA}}, true},
		"an abort follows a commit":      {[]segment{{commit: 1500, abort: endOfA}}, true},
		"in the segment before":          {[]segment{{commit: 1500}, last}, true},
		"a segment is damaged":           {[]segment{{isDamaged: true}, last}, true},
		"the last marker is gone":        {[]segment{{abort: 1500}}, true},
		"it is too far away":             {append(make([]segment, maxSegmentsForAborts), last), true},
	} {
		var rows []metadata.RemoteSegment
		for i := range test.segments {
			rows = append(rows, metadata.RemoteSegment{ID: uuid.UUID{byte(i)}})
		}
		reads := map[uuid.UUID]int{}
		finder := &abortFinder{
			newerThan: func(_ context.Context, _ metadata.TopicPartition, _ int64,
				limit int) ([]metadata.RemoteSegment, error) {
				return rows[:min(limit, len(rows))], nil
			},
			eachMarker: func(_ context.Context, row *metadata.RemoteSegment, f func(int64, int64, bool)) (bool, error) {
				reads[row.ID]++
				s := test.segments[row.ID[0]]
				f(producer, s.commit, true)
				f(producer, s.abort, false)
				f(producer+1, endOfA, true)
				return !s.isDamaged, nil
			},
			logs: map[metadata.TopicPartition]logEnd{a: endsAt(endOfA), b: endsAt(endOfB)},
			read: map[uuid.UUID]lastMarkers{},
		}
		row := metadata.Transaction{Producer: metadata.Producer{ID: producer}, Outcome: metadata.Aborted,
			Participants: []metadata.TopicPartition{a, b}}

		for range 2 {
			got, _, err := finder.lagging(t.Context(), row)
			if err != nil || slices.Contains(got, a) || slices.Contains(got, b) != test.lacks {
				t.Errorf("%s: %v, %v", name, got, err)
			}
		}
		if n := reads[rows[0].ID]; n != 1 {
			t.Errorf("%s: the first segment was read %d times", name, n)
		}
	}
}

// Log b ends with a commit, and log a has further markers, a millisecond apart.
func TestALogThatLacksACommitOfTheNextMillisecondIsNamed(t *testing.T) {
	t.Parallel()
	const producer, endOfB = 7, 1000
	a, b := metadata.TopicPartition{Partition: 0}, metadata.TopicPartition{Partition: 1}

	for name, test := range map[string]struct {
		areCommits  []bool
		bumpsEpochs bool
		lacks       bool
	}{
		"none":                     {nil, false, false},
		"a commit":                 {[]bool{true}, false, true},
		"a commit with its epoch":  {[]bool{true}, true, true},
		"an abort":                 {[]bool{false}, false, false},
		"an abort with its epoch":  {[]bool{false}, true, false},
		"a commit before an abort": {[]bool{true, false}, true, true},
	} {
		endsAfter := func(markers int) logEnd {
			state := commitlog.ProducerInfo{ProducerID: producer, TxnStartOffset: -1,
				LastTimestamp: endOfB + int64(markers)}
			if test.bumpsEpochs {
				state.Epoch, state.LastSequence = int16(1+markers), -1
			}
			return logEnd{producers: []commitlog.ProducerInfo{state}}
		}
		finder := &abortFinder{
			newerThan: func(context.Context, metadata.TopicPartition, int64, int) ([]metadata.RemoteSegment, error) {
				return make([]metadata.RemoteSegment, 1), nil
			},
			eachMarker: func(_ context.Context, _ *metadata.RemoteSegment, f func(int64, int64, bool)) (bool, error) {
				f(producer, endOfB, true)
				for i, isCommit := range test.areCommits {
					f(producer, endOfB+1+int64(i), isCommit)
				}
				return true, nil
			},
			logs:   map[metadata.TopicPartition]logEnd{a: endsAfter(len(test.areCommits)), b: endsAfter(0)},
			backup: backupState{at: time.UnixMilli(endOfB), level: feature.Newest},
			read:   map[uuid.UUID]lastMarkers{},
		}
		row := metadata.Transaction{Producer: metadata.Producer{ID: producer}, Outcome: metadata.Committed,
			ChangedAt: time.UnixMilli(endOfB), Participants: []metadata.TopicPartition{a, b}}

		got, _, err := finder.lagging(t.Context(), row)
		if err != nil || slices.Contains(got, a) || slices.Contains(got, b) != test.lacks {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}
