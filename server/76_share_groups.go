package server

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/kafkaerr"
)

// There are no share groups (KIP-932). The answers are those of a Kafka with share.version 0, from
// which share consumers and tools learn that.
var (
	_ = switchedOff(api{key: kmsg.ShareFetch, min: 1, max: 2, needs: rights{}, lacks: shareGroups}, errNoShareGroups)
	_ = switchedOff(api{key: kmsg.ShareAcknowledge, min: 1, max: 2, needs: rights{}, lacks: shareGroups},
		errNoShareGroups)
)

// Only Kafka's brokers ask for the state of share groups. No broker is its coordinator.
var (
	_ = switchedOff(shareState(kmsg.InitializeShareGroupState, 0), errNoShareCoordinator)
	_ = switchedOff(shareState(kmsg.ReadShareGroupState, 0), errNoShareCoordinator)
	_ = switchedOff(shareState(kmsg.WriteShareGroupState, 1), errNoShareCoordinator)
	_ = switchedOff(shareState(kmsg.DeleteShareGroupState, 0), errNoShareCoordinator)
	_ = switchedOff(shareState(kmsg.ReadShareGroupStateSummary, 1), errNoShareCoordinator)
)

func shareState(key kmsg.Key, newest int16) api {
	return api{key: key, min: 0, max: newest, needs: rights{{toActAsBroker, onCluster}}, lacks: shareGroups,
		refuse: refuseAll}
}

const shareGroups = "share groups"

var (
	errNoShareGroups      = kafkaerr.New(kerr.UnsupportedVersion, "Varve has no share groups.")
	errNoShareCoordinator = kafkaerr.New(kerr.NotCoordinator, "Varve has no share groups, and no coordinator of them.")
)
