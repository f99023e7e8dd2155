package table

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/google/uuid"

	"varve/metadata"
)

// Owner picks one of brokers by rendezvous hashing, or NoBroker if there are none. Without a piece that is the
// committer of table id; with one, such as a partition and an offset, its converter. Safety does not depend on it.
func Owner(brokers []metadata.BrokerID, id uuid.UUID, piece ...int64) metadata.BrokerID {
	key := append(make([]byte, 0, 64), id[:]...)
	for _, n := range piece {
		key = binary.BigEndian.AppendUint64(key, uint64(n))
	}

	owner, best := metadata.NoBroker, uint64(0)
	for _, b := range brokers {
		sum := sha256.Sum256(binary.BigEndian.AppendUint32(key, uint32(b)))
		if score := binary.BigEndian.Uint64(sum[:]); score >= best {
			owner, best = b, score
		}
	}
	return owner
}

// Workers returns the brokers that take work on tables, in no particular order.
func Workers(im *metadata.Image) []metadata.BrokerID {
	var ids []metadata.BrokerID
	for id, b := range im.Brokers {
		if im.Live(id) && !b.InShutdown {
			ids = append(ids, id)
		}
	}
	return ids
}
