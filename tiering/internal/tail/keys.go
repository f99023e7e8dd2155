package tail

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"varve/metadata"
)

// Prefix is what the keys of all tail objects begin with.
const Prefix = "tail/"

// A Stream is the objects that one broker process ships.
type Stream struct {
	Incarnation uuid.UUID // objstore.Owner.Restore of its cluster
	Broker      metadata.BrokerID
	ID          uuid.UUID // random
}

// prefix returns what the keys of the stream begin with.
func (s Stream) prefix() string {
	return fmt.Sprintf("%s%s/%d-%s/", Prefix, s.Incarnation, s.Broker, s.ID)
}

// MaxInFlight is how many objects of a stream are on their way at a time. So an object proves that its writer has seen
// the one stored whose sequence is lower by that much. Readers rely on it.
const MaxInFlight = 4

// A Key names a tail object. The bytes under a key never change.
type Key struct {
	Stream
	Sequence int64 // from 0
	// Revision is 0 as shipped. A copy with fewer records takes the object's place under a higher
	// one. It sorts later, so a listing that runs meanwhile has at least one of the two.
	Revision uint64
}

// String returns the key in the bucket.
func (k Key) String() string {
	text := fmt.Sprintf("%s%020d", k.prefix(), k.Sequence)
	if k.Revision != 0 {
		text += fmt.Sprintf("-%016x", k.Revision)
	}
	return text
}

// ParseKey is the inverse of Key.String. ok is false for any other text.
func ParseKey(text string) (k Key, ok bool) {
	parts := strings.Split(text, "/")
	if len(parts) != 4 {
		return k, false
	}
	broker, id, _ := strings.Cut(parts[2], "-")
	sequence, revision, _ := strings.Cut(parts[3], "-")

	// What does not parse fails the comparison below.
	number, _ := strconv.ParseInt(broker, 10, 32)
	k.Broker = metadata.BrokerID(number)
	k.Incarnation, _ = uuid.Parse(parts[1])
	k.ID, _ = uuid.Parse(id)
	k.Sequence, _ = strconv.ParseInt(sequence, 10, 64)
	k.Revision, _ = strconv.ParseUint(revision, 16, 64)
	return k, k.String() == text
}
