package restore

import (
	"math"
	"slices"
	"testing"
	"time"

	"varve/commitlog"
	"varve/internal/config/feature"
	"varve/metadata"
)

func TestBehind(t *testing.T) {
	t.Parallel()
	a, b := metadata.TopicPartition{Partition: 0}, metadata.TopicPartition{Partition: 1}
	const commit = 1_000_000 // ms
	closed := func(at int64) logEnd {
		return logEnd{producers: []commitlog.ProducerInfo{{ProducerID: 7, TxnStartOffset: -1, LastTimestamp: at}}}
	}
	open := func(markerTime int64) logEnd {
		return logEnd{producers: []commitlog.ProducerInfo{{ProducerID: 7, TxnStartOffset: 3}},
			ends: []commitlog.TxnEnd{{ProducerID: 7, FirstOffset: 3, Commit: true, MarkerTime: markerTime}}}
	}
	retired := func(at int64) logEnd {
		end := closed(at)
		end.producers[0].Epoch = math.MaxInt16
		return end
	}

	fenced := func(at int64) logEnd {
		end := closed(at)
		end.producers[0].Epoch = 1
		end.producers[0].LastSequence = -1
		return end
	}

	earlier := fenced(commit - 1)
	earlier.producers[0].Epoch = 0
	backup := backupState{at: time.UnixMilli(commit + 2000), level: feature.Newest}

	for name, test := range map[string]struct {
		a, b logEnd
		want []metadata.TopicPartition
	}{
		"both have the last marker":      {closed(commit), closed(commit + 3), nil},
		"one lacks only its marker":      {closed(commit), open(commit), nil},
		"one lacks later records":        {closed(commit), open(-1), []metadata.TopicPartition{b}},
		"one has uploaded nothing":       {closed(commit), logEnd{}, []metadata.TopicPartition{b}},
		"one ends a transaction earlier": {closed(commit - 200), closed(commit), []metadata.TopicPartition{a}},
		"only the backup knows of it": {closed(commit - 5000), closed(commit - 5000),
			[]metadata.TopicPartition{a, b}},
		"the logs have forgotten it":      {logEnd{newest: 2 * commit}, logEnd{newest: 2 * commit}, nil},
		"one has a commit since a backup": {closed(commit + 9000), closed(commit), []metadata.TopicPartition{b}},
		"both have fenced it":             {fenced(commit + 9000), fenced(commit + 7000), nil},
		"one ends before the new epoch":   {fenced(commit + 9000), closed(commit), []metadata.TopicPartition{b}},
		"one ends just before the epoch":  {fenced(commit), earlier, []metadata.TopicPartition{b}},
		"a restore has retired it":        {retired(commit + 9000), retired(commit + 7000), nil},
		"one ends before its retirement":  {retired(commit + 9000), open(-1), []metadata.TopicPartition{b}},
	} {
		row := metadata.Transaction{Producer: metadata.Producer{ID: 7}, Outcome: metadata.Committed,
			ChangedAt: time.UnixMilli(commit + 1000), Participants: []metadata.TopicPartition{a, b}}
		got, _ := behind(row, map[metadata.TopicPartition]logEnd{a: test.a, b: test.b}, nil, backup)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}
