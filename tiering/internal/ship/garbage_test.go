package ship

import (
	"maps"
	"testing"
	"time"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/tail"
)

func TestWhichSlicesAreNeeded(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	type rows = []metadata.RemoteSegment
	row := func(base, end int64, epoch int32) metadata.RemoteSegment {
		return metadata.RemoteSegment{BaseOffset: base, EndOffset: end, LeaderEpoch: epoch}
	}
	slice := tail.Slice{LeaderEpoch: 2, BaseOffset: 10, EndOffset: 20, Bytes: 1,
		Epochs: []commitlog.EpochEntry{{Epoch: 2}}}
	for name, c := range map[string]struct {
		segments               rows
		logStart, nextEpoch    int64
		age                    time.Duration
		gone, untiered, needed bool
	}{
		"no segment":          {age: 100 * day, needed: true},
		"covered":             {segments: rows{row(0, 15, 2), row(15, 30, 3)}},
		"partly covered":      {segments: rows{row(0, 15, 2)}, needed: true},
		"in a gap":            {segments: rows{row(0, 12, 2), row(15, 30, 2)}, needed: true},
		"another history":     {segments: rows{row(0, 30, 1)}, needed: true},
		"cut off":             {nextEpoch: 10},
		"partly cut off":      {nextEpoch: 15, needed: true},
		"covered and cut off": {segments: rows{row(0, 15, 2)}, nextEpoch: 15},
		"restorable records":  {logStart: 20, needed: true},
		"removed for good":    {logStart: 20, age: day},
		"restorable topic":    {gone: true, needed: true},
		"deleted for good":    {gone: true, age: day},
		"left the tier":       {untiered: true, age: day},
	} {
		f := facts{image: &metadata.Image{}, undelete: day, isTiered: func(*metadata.Topic) bool { return !c.untiered },
			segments: map[metadata.TopicPartition]rows{{}: c.segments}}
		if !c.gone {
			f.image.Topics = map[metadata.TopicID]*metadata.Topic{
				{}: {Partitions: []*metadata.Partition{{LogStartOffset: c.logStart}}}}
		}
		if c.nextEpoch > 0 {
			f.newest = map[metadata.TopicPartition]tail.Slice{{}: {LeaderEpoch: 3,
				Epochs: []commitlog.EpochEntry{{Epoch: 2}, {Epoch: 3, StartOffset: c.nextEpoch}}}}
		}
		if got := f.needs(&slice, c.age); got != c.needed {
			t.Errorf("%s: needed is %t", name, got)
		}
	}
}

func TestMarksKeepTheOldestAndTheNewest(t *testing.T) {
	t.Parallel()
	var marks []mark
	for i := range int64(1000) {
		marks = addMark(marks, mark{i, time.Unix(i, 0)}, 5)
	}
	if len(marks) != maxMarks || marks[0].offset != 5 || marks[maxMarks-2].offset != 998 {
		t.Errorf("%v", marks)
	}
}

func FuzzDecodePositions(f *testing.F) {
	f.Add(encodePositions(map[metadata.TopicPartition]position{{TopicID: metadata.TopicID{1}}: {1 << 40, -1, 3}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		want := decodePositions(data)
		if got := decodePositions(encodePositions(want)); !maps.Equal(got, want) {
			t.Fatalf("%v, want %v", got, want)
		}
	})
}
