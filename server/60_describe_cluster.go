package server

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// Every client may ask which brokers there are. One without a right on the cluster learns that it
// has none.
var _ = register(api{key: kmsg.DescribeCluster, min: 0, max: 2, needs: rights{}, handle: handleDescribeCluster})

// Endpoint types of DescribeCluster (KIP-919). Varve has no separate controllers.
const (
	brokerEndpoints     = 1
	controllerEndpoints = 2
)

func handleDescribeCluster(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DescribeClusterRequest)
	resp := kmsg.NewPtrDescribeClusterResponse()
	resp.EndpointType = brokerEndpoints
	resp.ControllerID = -1
	if err := checkEndpointType(req); err != nil {
		resp.ErrorCode = s.code(err)
		resp.ErrorMessage = explain(err)
		return answer(resp)
	}

	im := s.cfg.Image()
	resp.ClusterID = clusterID(im.ClusterID)
	resp.ControllerID = int32(controller(im))
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = s.operationsOnCluster(r)
	}

	for _, id := range slices.Sorted(maps.Keys(im.Brokers)) {
		b := im.Brokers[id]
		at, found := b.Endpoint(r.listener)

		// A client cannot reach a broker that lacks the listener by which the client came in.
		if !found || b.Fenced && !req.IncludeFencedBrokers {
			continue
		}

		rb := kmsg.NewDescribeClusterResponseBroker()
		rb.NodeID = int32(id)
		rb.Host = at.Host
		rb.Port = at.Port
		rb.Rack = optional(b.Rack)
		rb.IsFenced = b.Fenced
		resp.Brokers = append(resp.Brokers, rb)
	}
	if s.cfg.RegistryURL != nil && protocol.RegistryURL.In(&req.UnknownTags) {
		protocol.RegistryURL.Set(&resp.UnknownTags, []byte(s.cfg.RegistryURL(r.listener)))
	}
	if s.cfg.HTTPURL != nil && protocol.HTTPURL.In(&req.UnknownTags) {
		protocol.HTTPURL.Set(&resp.UnknownTags, []byte(s.cfg.HTTPURL(r.listener)))
	}
	var tp metadata.TopicPartition
	if protocol.Erasures.GetJSON(&req.UnknownTags, &tp) == nil {
		return s.withErasures(r, resp, tp)
	}
	return s.withHealth(r, resp)
}

// checkEndpointType refuses a client that asks for anything but brokers.
func checkEndpointType(req *kmsg.DescribeClusterRequest) error {
	switch {
	case req.Version == 0 || req.EndpointType == brokerEndpoints:
		return nil
	case req.EndpointType == controllerEndpoints:
		return kafkaerr.New(kerr.MismatchedEndpointType,
			"The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER")
	}
	return kafkaerr.New(kerr.UnsupportedEndpointType, "Unsupported endpoint type %d", req.EndpointType)
}
