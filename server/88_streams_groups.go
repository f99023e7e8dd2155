package server

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
)

// There are no groups of the streams protocol (KIP-1071). Kafka Streams uses it only when told to,
// and learns from the answers, which are those of a Kafka with streams.version 0.
var (
	_ = switchedOff(api{key: kmsg.StreamsGroupHeartbeat, min: 0, max: 0, needs: rights{}, lacks: streamsGroups},
		errNoStreamsGroups)
	_ = switchedOff(api{key: kmsg.StreamsGroupDescribe, min: 0, max: 0, needs: rights{}, lacks: streamsGroups,
		refuse: refuseStreamsGroupDescribe}, errNoStreamsGroups)
)

const streamsGroups = "streams groups"

var errNoStreamsGroups = kafkaerr.New(kerr.UnsupportedVersion,
	"Varve has no streams groups: set group.protocol=classic in the application.")

func refuseStreamsGroupDescribe(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	resp := kmsg.NewPtrStreamsGroupDescribeResponse()
	for _, name := range req.(*kmsg.StreamsGroupDescribeRequest).Groups {
		group := kmsg.NewStreamsGroupDescribeResponseGroup()
		group.Group = name
		group.ErrorCode = err.Code.Code
		group.ErrorMessage = &err.Sentence
		resp.Groups = append(resp.Groups, group)
	}
	return resp
}
