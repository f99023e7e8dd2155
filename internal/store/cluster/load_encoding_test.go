package cluster

import (
	"maps"
	"testing"

	"varve/metadata"
)

func FuzzDecodeLoads(f *testing.F) {
	whole := encodeLoads(map[metadata.TopicPartition]metadata.PartitionLoad{{Partition: 300}: {LocalBytes: 1 << 40}})
	for n := range len(whole) + 1 {
		f.Add(whole[:n])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		loads := decodeLoads(data)
		if again := decodeLoads(encodeLoads(loads)); !maps.Equal(loads, again) {
			t.Errorf("%v became %v", loads, again)
		}
	})
}
