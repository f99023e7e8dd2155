package server

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// currentLeader tells a client which broker leads a partition, and in which epoch. Both are -1 if
// the partition is unknown.
func currentLeader(im *metadata.Image, tp metadata.TopicPartition) (leader, epoch int32) {
	p := im.Partition(tp)
	if p == nil {
		return -1, -1
	}
	return int32(p.Leader), p.LeaderEpoch
}

// withEndpoint adds the address of a leader that an answer names to those that are known, unless it
// is there (KIP-951). Without it a client has to ask for metadata all the same. Nothing is added
// for a leader that is fenced, or that has no listener like the one by which the client came in.
func withEndpoint(known []kmsg.FetchResponseBroker, im *metadata.Image, listener string,
	leader int32) []kmsg.FetchResponseBroker {
	id := metadata.BrokerID(leader)
	at, found := im.Endpoint(id, listener)
	named := slices.ContainsFunc(known, func(k kmsg.FetchResponseBroker) bool { return k.NodeID == leader })
	if !found || im.Brokers[id].Fenced || named {
		return known
	}

	e := kmsg.NewFetchResponseBroker()
	e.NodeID = leader
	e.Host = at.Host
	e.Port = at.Port
	e.Rack = optional(im.Brokers[id].Rack)
	return append(known, e)
}
