package rebuild

import (
	"slices"
	"testing"

	"varve/metadata"
	"varve/tiering/internal/replay"
)

func TestAPassTakesWhatTheDiskHasRoomFor(t *testing.T) {
	t.Parallel()
	for room, want := range map[int64][]int32{100: {30, 20, 10, 0}, 45: {30, 10, 0}, 5: {30, 0}} {
		var targets []*replay.Target
		for _, size := range []int32{10, 20, 30, 0} {
			targets = append(targets, &replay.Target{TopicPartition: metadata.TopicPartition{Partition: size}})
		}
		var got []int32
		bytes := func(t *replay.Target) int64 { return int64(t.Partition) }
		for _, target := range fit(targets, targets[2].TopicPartition, room, bytes) {
			got = append(got, target.Partition)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v in %d bytes, want %v", got, room, want)
		}
	}
}
