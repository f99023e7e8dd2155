package erase

import (
	"slices"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
)

// checkpointed returns four runs of segments, and a checkpoint in which all but the last segment are clean.
func checkpointed(e commitlog.Erasure) (live []metadata.RemoteSegment, data []byte) {
	for i := range int64(4 * maxRun) {
		live = append(live, metadata.RemoteSegment{ID: uuid.UUID{byte(i)}, BaseOffset: 2 * i, EndOffset: 2*i + 1})
	}
	c := checkpoint{erasure: e, objects: map[uuid.UUID]inspection{}}
	for i := range live {
		c.objects[live[i].ID] = inspection{holds: i == len(live)-1}
	}
	return live, c.encode(live)
}

// provenClean returns the segments that a checkpoint has. Its pages end within runs.
func provenClean(data []byte, live []metadata.RemoteSegment, e commitlog.Erasure) (clean []metadata.RemoteSegment) {
	c := checkpoint{erasure: e}
	c.resume(data)
	for page := range slices.Chunk(live, 100) {
		c.objects = map[uuid.UUID]inspection{}
		c.enter(live[:min(len(live), len(page)+maxRun)], len(page))
		for _, row := range page {
			if c.isDone(row.ID) {
				clean = append(clean, row)
			}
		}
		live = live[len(page):]
	}
	return clean
}

func TestACheckpointHoldsNoSegmentsOfEarlierPages(t *testing.T) {
	t.Parallel()
	live, data := checkpointed(commitlog.Erasure{})
	c := checkpoint{objects: map[uuid.UUID]inspection{}}
	c.resume(data)
	for page := range slices.Chunk(live, 2*maxRun) {
		c.enter(page, len(page))
		c.leave(page)
	}
	if len(c.objects) > maxRun || !slices.Equal(c.before, data) {
		t.Errorf("it holds %d segments, and has %d bytes of %d", len(c.objects), len(c.before), len(data))
	}
}

func TestACheckpointCoversNoSegmentThatWasNotRead(t *testing.T) {
	t.Parallel()
	e := commitlog.Erasure{End: 1000}
	live, data := checkpointed(e)
	added := metadata.RemoteSegment{ID: uuid.New(), BaseOffset: 141, EndOffset: 142}
	for name, test := range map[string]struct {
		live    []metadata.RemoteSegment
		erasure commitlog.Erasure
		want    int
	}{
		"unchanged":   {live, e, 4*maxRun - 1},
		"retention":   {live[1:], e, 3*maxRun - 1},
		"repair":      {slices.Replace(slices.Clone(live), 70, 71, added), e, 3*maxRun - 1},
		"filled gap":  {slices.Insert(slices.Clone(live), 71, added), e, 3*maxRun - 1},
		"restore":     {live[:maxRun+1], e, maxRun},
		"another end": {live, commitlog.Erasure{End: 2000}, 0},
	} {
		clean := provenClean(data, test.live, test.erasure)
		if len(clean) != test.want || slices.Contains(clean, added) || slices.Contains(clean, live[len(live)-1]) {
			t.Errorf("%s: %d segments count as clean, want %d", name, len(clean), test.want)
		}
	}
}

func FuzzErasureCheckpoint(f *testing.F) {
	live, data := checkpointed(commitlog.Erasure{})
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		if slices.Contains(provenClean(data, live, commitlog.Erasure{}), live[len(live)-1]) {
			t.Error("the segment with the keys counts as clean")
		}
	})
}
