package server

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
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
	return api{key: key, min: 0, max: newest, needs: rights{{toActAsBroker, onCluster}},
		lacks: "share coordinator", refuse: refuseAll}
}

var errNoShareCoordinator = kafkaerr.New(kerr.NotCoordinator,
	"Varve has no share coordinator: leaders store the state of share groups in Postgres.")
