package config

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
)

// NoNodeID is Broker.NodeID while neither the settings nor WithNodeID have given one.
const NoNodeID = -1

// parseNodeID reads node.id and its older name broker.id.
func (b *Broker) parseNodeID() []error {
	number := func(first, second string) int32 {
		n, _ := strconv.ParseInt(cmp.Or(b.values[first], b.values[second], "-1"), 10, 32) // they are checked
		return int32(n)
	}
	b.NodeID = number("node.id", "broker.id")
	if other := number("broker.id", "node.id"); other != b.NodeID {
		return []error{fmt.Errorf("broker.id is %d, but node.id is %d: leave one of them out", other, b.NodeID)}
	}
	return nil
}

// WithNodeID returns a copy in which node.id and broker.id are id, as if the file said so. b must
// have no dynamic settings.
func (b *Broker) WithNodeID(id int32) *Broker {
	next := *b
	next.NodeID = id
	next.values = maps.Clone(b.values)
	next.values["node.id"], next.values["broker.id"] = fmt.Sprint(id), fmt.Sprint(id)
	next.static = next.values
	return &next
}
