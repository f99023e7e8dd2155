package cluster

import (
	"encoding/binary"
	"math"

	"varve/metadata"
)

// loadsVersion is the first byte of broker_load.partitions. For each topic there follow its id and
// its number of entries, and for each entry the partition and the fields of metadata.PartitionLoad.
// All numbers are unsigned varints.
const loadsVersion = 1

func encodeLoads(loads map[metadata.TopicPartition]metadata.PartitionLoad) []byte {
	byTopic := map[metadata.TopicID][]int32{}
	for tp := range loads {
		byTopic[tp.TopicID] = append(byTopic[tp.TopicID], tp.Partition)
	}

	out := []byte{loadsVersion}
	for topic, partitions := range byTopic {
		out = binary.AppendUvarint(append(out, topic[:]...), uint64(len(partitions)))
		for _, p := range partitions {
			l := loads[metadata.TopicPartition{TopicID: topic, Partition: p}]
			for _, n := range [...]int64{int64(p), l.LocalBytes, l.MoveBytes, l.BytesInPerSec, l.BytesOutPerSec} {
				out = binary.AppendUvarint(out, uint64(max(n, 0)))
			}
		}
	}
	return out
}

// decodeLoads returns nil, which means unknown, for another version and for malformed data.
func decodeLoads(data []byte) map[metadata.TopicPartition]metadata.PartitionLoad {
	if len(data) == 0 || data[0] != loadsVersion {
		return nil
	}
	data = data[1:]
	valid := true
	next := func(limit uint64) int64 {
		n, size := binary.Uvarint(data)
		valid = valid && size > 0 && n <= limit
		data = data[max(size, 0):]
		return int64(n)
	}

	loads := map[metadata.TopicPartition]metadata.PartitionLoad{}
	for valid && len(data) > 0 {
		var tp metadata.TopicPartition
		data = data[copy(tp.TopicID[:], data):]
		for left := next(math.MaxInt32); valid && left > 0; left-- {
			tp.Partition = int32(next(math.MaxInt32))
			loads[tp] = metadata.PartitionLoad{LocalBytes: next(math.MaxInt64), MoveBytes: next(math.MaxInt64),
				BytesInPerSec: next(math.MaxInt64), BytesOutPerSec: next(math.MaxInt64)}
		}
	}
	if !valid {
		return nil
	}
	return loads
}
