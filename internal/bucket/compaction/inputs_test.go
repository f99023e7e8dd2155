package compaction_test

import (
	"fmt"
	"testing"

	"varve/internal/bucket/compaction"
	"varve/metadata"
)

func TestCover(t *testing.T) {
	t.Parallel()
	type ranges [][2]int64
	for name, c := range map[string]struct {
		inputs, want ranges
		from         int64
	}{
		"all are there":            {ranges{{20, 30}, {0, 10}, {10, 20}}, ranges{{0, 10}, {10, 20}, {20, 30}}, 0},
		"the first is gone":        {ranges{{10, 20}, {20, 30}}, nil, 0},
		"one between is gone":      {ranges{{0, 10}, {20, 30}}, nil, 0},
		"the last is gone":         {ranges{{0, 10}, {10, 20}}, nil, 0},
		"two passes have inputs":   {ranges{{0, 10}, {10, 20}, {0, 20}, {20, 30}}, ranges{{0, 20}, {20, 30}}, 0},
		"the larger leads nowhere": {ranges{{0, 25}, {0, 10}, {10, 30}}, ranges{{0, 10}, {10, 30}}, 0},
		"the log begins within":    {ranges{{0, 10}, {10, 20}, {20, 30}}, ranges{{10, 20}, {20, 30}}, 15},
	} {
		var inputs []metadata.RemoteSegment
		for _, r := range c.inputs {
			inputs = append(inputs, metadata.RemoteSegment{BaseOffset: r[0], EndOffset: r[1]})
		}
		var got ranges
		for _, in := range compaction.Cover(inputs, c.from, 30) {
			got = append(got, [2]int64{in.BaseOffset, in.EndOffset})
		}
		if fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
