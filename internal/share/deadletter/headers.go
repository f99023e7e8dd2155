package deadletter

import (
	"fmt"
	"strconv"

	"github.com/google/uuid"

	"varve/commitlog/record"
	"varve/internal/share/sharestate"
)

// The headers of KIP-1191. All values are text.
const (
	headerTopic         = "__dlq.errors.topic"
	headerPartition     = "__dlq.errors.partition"
	headerOffset        = "__dlq.errors.offset"
	headerGroup         = "__dlq.errors.group"
	headerDeliveryCount = "__dlq.errors.delivery.count"
	headerMessage       = "__dlq.errors.message"
	// headerTopicID is Varve's own: in a re-created topic, name and offset mean another record.
	headerTopicID = "varve.topic.id"
)

// messages are Kafka's, which applications compare.
var messages = map[sharestate.Cause]string{
	sharestate.Rejected:      "Offset rejected by client.",
	sharestate.DeliveryLimit: "Offset delivery count exceeded the threshold.",
}

// Origin is what the headers of a dead letter say about its record.
type Origin struct {
	sharestate.Key // TopicID is zero if Kafka wrote the dead letter
	Topic          string
	Offset         int64
	DeliveryCount  int16            // 0: unknown
	Cause          sharestate.Cause // 0: unknown
}

// Headers encodes o.
func (o Origin) Headers() []record.Header {
	return []record.Header{
		{Key: headerTopic, Value: []byte(o.Topic)},
		{Key: headerPartition, Value: strconv.AppendInt(nil, int64(o.Partition), 10)},
		{Key: headerOffset, Value: strconv.AppendInt(nil, o.Offset, 10)},
		{Key: headerGroup, Value: []byte(o.Group)},
		{Key: headerDeliveryCount, Value: strconv.AppendInt(nil, int64(o.DeliveryCount), 10)},
		{Key: headerMessage, Value: []byte(messages[o.Cause])},
		{Key: headerTopicID, Value: []byte(o.TopicID.String())},
	}
}

// ParseOrigin decodes headers, of which the last of a name counts. It checks only their form: any producer can
// write them. Group is set also with an error.
func ParseOrigin(headers []record.Header) (Origin, error) {
	values := map[string]string{}
	for _, h := range headers {
		values[h.Key] = string(h.Value)
	}
	var err error
	check := func(name string, valid bool) {
		if !valid && err == nil {
			err = fmt.Errorf("header %s is missing or malformed", name)
		}
	}
	number := func(name string, bits int) uint64 {
		n, err := strconv.ParseUint(values[name], 10, bits)
		check(name, err == nil)
		return n
	}

	var o Origin
	o.Group, o.Topic = values[headerGroup], values[headerTopic]
	check(headerGroup, o.Group != "")
	check(headerTopic, o.Topic != "")
	o.Partition, o.Offset = int32(number(headerPartition, 31)), int64(number(headerOffset, 63))
	if _, has := values[headerDeliveryCount]; has {
		o.DeliveryCount = int16(number(headerDeliveryCount, 15))
	}
	if text, has := values[headerTopicID]; has {
		id, err := uuid.Parse(text)
		check(headerTopicID, err == nil)
		o.TopicID = id
	}
	for cause, message := range messages {
		if values[headerMessage] == message {
			o.Cause = cause
		}
	}
	return o, err
}
