package kafkaops

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// TestOfflinePartitions: a partition without a leader is missing only to those who want it.
func TestOfflinePartitions(t *testing.T) {
	topics := kadm.TopicDetails{"orders": {Topic: "orders", Partitions: kadm.PartitionDetails{0: {Topic: "orders"},
		1: {Topic: "orders", Partition: 1}}}}
	offsets := func(offset int64) *offsetList {
		return listed(kadm.ListedOffsets{"orders": {0: {Offset: offset}, 1: {Err: kerr.LeaderNotAvailable}}}, nil)
	}
	known := endLists{starts: offsets(3), ends: offsets(8)}
	all := OffsetRange{To: Bound{Anchor: AtEnd}}

	parts, err := known.parts(all, []int32{0}, topics)
	if err != nil || !slices.Equal(parts, []PartitionRange{{"orders", 0, 3, 8, 3, 8}}) {
		t.Errorf("%v, %v", parts, err)
	}
	for _, wanted := range [][]int32{nil, {1}, {0, 1}} {
		if parts, err := known.parts(all, wanted, topics); err == nil {
			t.Errorf("partitions %v: %v", wanted, parts)
		}
	}
}
