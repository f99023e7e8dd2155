package server

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

var _ = register(api{key: kmsg.ListConfigResources, min: 0, max: 1, needs: rights{{toDescribeConfigs, onCluster}},
	handle: handleListConfigResources})

// configResourceTypes are all that there are, in the order of Kafka's answer.
var configResourceTypes = []kmsg.ConfigResourceType{groupConfigResource, kmsg.ConfigResourceTypeClientMetrics,
	kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeTopic}

// handleListConfigResources lists what has a configuration, of the types asked for or, with none,
// of all. Version 0 asks for client metrics, of which there are none.
func handleListConfigResources(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ListConfigResourcesRequest)
	resp := kmsg.NewPtrListConfigResourcesResponse()
	if req.Version == 0 {
		return answer(resp)
	}

	asked := map[kmsg.ConfigResourceType]bool{}
	for _, t := range req.ResourceTypes {
		kind := kmsg.ConfigResourceType(t)
		if !slices.Contains(configResourceTypes, kind) {
			resp.ErrorCode = kerr.UnsupportedVersion.Code
			return answer(resp)
		}
		asked[kind] = true
	}

	im := s.clientImage()
	for _, kind := range configResourceTypes {
		if len(asked) > 0 && !asked[kind] {
			continue
		}

		for _, name := range configResources(im, kind) {
			c := kmsg.NewListConfigResourcesResponseConfigResource()
			c.Name = name
			c.Type = int8(kind)
			resp.ConfigResources = append(resp.ConfigResources, c)
		}
	}
	return answer(resp)
}

// configResources returns the names of all resources of a type.
func configResources(im *metadata.Image, t kmsg.ConfigResourceType) (names []string) {
	switch t {
	case kmsg.ConfigResourceTypeTopic:
		return slices.Sorted(maps.Keys(im.ByName))
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger:
		for _, id := range slices.Sorted(maps.Keys(im.Brokers)) {
			names = append(names, strconv.Itoa(int(id)))
		}
	case groupConfigResource:
		return slices.Sorted(maps.Keys(im.GroupConfigs))
	}
	return names
}
