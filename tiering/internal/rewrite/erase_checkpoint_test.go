package rewrite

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
	return live, encodeCheckpoint(live, e, func(id uuid.UUID) bool { return id != live[len(live)-1].ID })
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
		clean := slices.Concat(cleanRuns(data, test.live, test.erasure)...)
		if len(clean) != test.want || slices.Contains(clean, added) || slices.Contains(clean, live[len(live)-1]) {
			t.Errorf("%s: %d segments count as clean, want %d", name, len(clean), test.want)
		}
	}
}

func FuzzErasureCheckpoint(f *testing.F) {
	live, data := checkpointed(commitlog.Erasure{})
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		if slices.Contains(slices.Concat(cleanRuns(data, live, commitlog.Erasure{})...), live[len(live)-1]) {
			t.Error("the segment with the keys counts as clean")
		}
	})
}
