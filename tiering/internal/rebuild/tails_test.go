package rebuild

import (
	"slices"
	"testing"

	"varve/metadata"
	"varve/tiering/internal/replay"
)

func TestAPassTakesWhatTheDiskHasRoomFor(t *testing.T) {
	t.Parallel()
	for room, want := range map[int64][]int32{100: {5, 10, 20, 30}, 45: {5, 10, 20}, 1: {5}} {
		var targets []*replay.Target
		bytes := map[*replay.Target]int64{}
		for _, size := range []int32{10, 20, 30, 5} {
			target := &replay.Target{TopicPartition: metadata.TopicPartition{Partition: size}}
			targets, bytes[target] = append(targets, target), int64(size)
		}
		var got []int32
		for _, target := range fit(targets, bytes, room) {
			got = append(got, target.Partition)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v in %d bytes, want %v", got, room, want)
		}
	}
}
