package ship

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering/internal/tail"
)

// A position says that the bucket has a partition's records below offset, in the history in which the
// last of them has lastEpoch. The leader of leaderEpoch has found that.
type position struct {
	offset                 int64
	lastEpoch, leaderEpoch int32
}

func (p position) isAfter(other position) bool {
	return cmp.Or(cmp.Compare(p.leaderEpoch, other.leaderEpoch), cmp.Compare(p.offset, other.offset)) > 0
}

// positionsVersion is the first byte of encoded positions. Each entry has a byte of flags, perhaps a
// topic id, and then partition, offset, lastEpoch and leaderEpoch as varints.
const positionsVersion = 1

// hasTopic is a flag. Release 0.4.0 also sets the next one, which means nothing any more.
const hasTopic byte = 1

// streamPartition marks an entry that is about a stream of the broker, whose id takes the place of the topic's. Its
// offset is stream.recent. Earlier releases take it for a partition that does not exist.
const streamPartition = -1

func streamEntry(id uuid.UUID) metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: id, Partition: streamPartition}
}

// takeRecent removes the entries of streams from a broker's positions, and returns them. of lacks only their ids.
func takeRecent(positions map[metadata.TopicPartition]position, of tail.Stream) (firsts []tail.Key) {
	for entry, p := range positions {
		if entry.Partition == streamPartition {
			of.ID = entry.TopicID
			firsts = append(firsts, tail.Key{Stream: of, Sequence: p.offset})
			delete(positions, entry)
		}
	}
	return firsts
}

func comparePartitions(a, b metadata.TopicPartition) int {
	return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
}

func encodePositions(all map[metadata.TopicPartition]position) []byte {
	out := []byte{positionsVersion}
	var topic metadata.TopicID
	for _, tp := range slices.SortedFunc(maps.Keys(all), comparePartitions) {
		p := all[tp]
		if tp.TopicID == topic {
			out = append(out, 0)
		} else {
			topic = tp.TopicID
			out = append(append(out, hasTopic), topic[:]...)
		}
		for _, n := range [...]int64{int64(tp.Partition), p.offset, int64(p.lastEpoch), int64(p.leaderEpoch)} {
			out = binary.AppendVarint(out, n)
		}
	}
	return out
}

// decodePositions returns nil for what it does not understand. Records are then shipped again.
func decodePositions(data []byte) map[metadata.TopicPartition]position {
	in := bytes.NewReader(data)
	if version, _ := in.ReadByte(); version != positionsVersion {
		return nil
	}
	all := map[metadata.TopicPartition]position{}
	var topic metadata.TopicID
	for in.Len() > 0 {
		flags, _ := in.ReadByte()
		if flags&hasTopic != 0 {
			_, _ = in.Read(topic[:]) // after a short id the varints fail
		}
		var n [4]int64
		for i := range n {
			var err error
			if n[i], err = binary.ReadVarint(in); err != nil {
				return nil
			}
		}
		all[metadata.TopicPartition{TopicID: topic, Partition: int32(n[0])}] = position{n[1], int32(n[2]), int32(n[3])}
	}
	return all
}
