package pin

import (
	"slices"
	"testing"

	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/tier"
)

func TestNeed(t *testing.T) {
	t.Parallel()

	// Two of these segments are small. The last one has aborts.
	live := func(yield func(metadata.RemoteSegment, error) bool) {
		for i := range int64(4) {
			row := metadata.RemoteSegment{BaseOffset: 10 * i, EndOffset: 10*i + 10, LogBytes: replica.SmallLog / 2,
				IdxBytes: 100, HasTxnIndex: i == 3}
			if !yield(row, nil) {
				return
			}
		}
	}
	for localStart, isSmall := range map[int64]bool{0: false, 10: true, 20: true, 21: false} {
		n, err := needOf(live, localStart)
		if err != nil || n.isLarge == isSmall || isSmall && (len(n.rows) != 2 || len(n.indexOnly) != 1) {
			t.Errorf("with a log from %d on: %+v, %v", localStart, n, err)
		}
	}
}

func TestTheSmallestPartitionsComeFirst(t *testing.T) {
	t.Parallel()
	var got []int64
	for _, c := range choose([]*tracked{{bytes: 70}, {bytes: 10}, {bytes: 50}, {bytes: 40}}, 100) {
		got = append(got, c.bytes)
	}
	if !slices.Equal(got, []int64{10, 40, 50}) {
		t.Error(got)
	}
}

func TestFilesWaitForALogThatIsNotOpenYet(t *testing.T) {
	t.Parallel()
	id := metadata.TopicID{1}
	image := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{id: {Partitions: []*metadata.Partition{
		{Replicas: []metadata.BrokerID{1}}, {Replicas: []metadata.BrokerID{1}}, {Replicas: []metadata.BrokerID{2}}}}}}
	pn := New(tier.NewState(tier.Config{Self: 1, Image: func() *metadata.Image { return image }}), nil)
	pn.isOpen[metadata.TopicPartition{TopicID: id, Partition: 1}] = false

	for partition, want := range []bool{true, false, false, false} {
		if got := pn.openingFunc()(metadata.TopicPartition{TopicID: id, Partition: int32(partition)}); got != want {
			t.Errorf("partition %d: %t", partition, got)
		}
	}
}
