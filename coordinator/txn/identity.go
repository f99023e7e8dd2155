package txn

import (
	"bytes"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/protocol"
	"varve/metadata"
)

// identify adds the id of a topic to what a request says of it.
func identify(tags *kmsg.Tags, id metadata.TopicID) { protocol.TopicID.Set(tags, id[:]) }

// TopicOf finds the topic that a request names. It returns nil if there is none, or if the request
// is from a broker that means another topic of that name: one of the two brokers has yet to hear
// that the topic was deleted and made again. A marker for one of these topics must not count as a
// marker for the other.
func TopicOf(image *metadata.Image, name string, tags *kmsg.Tags) *metadata.Topic {
	topic := image.ByName[name]
	if protocol.TopicID.In(tags) && topic != nil && !bytes.Equal(protocol.TopicID.Get(tags), topic.ID[:]) {
		return nil
	}
	return topic
}

// NumberOrder adds the number of an order to what a request says of its marker.
func NumberOrder(tags *kmsg.Tags, o commitlog.MarkerOrder) {
	protocol.MarkerOrder.Set(tags,
		binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, o.Coordinator), o.Number))
}

// OrderOf returns the number that a coordinator has given its order for a marker; zero: none.
func OrderOf(tags *kmsg.Tags) (o commitlog.MarkerOrder) {
	if value := protocol.MarkerOrder.Get(tags); len(value) == 16 {
		o.Coordinator = binary.BigEndian.Uint64(value)
		o.Number = binary.BigEndian.Uint64(value[8:])
	}
	return o
}
