package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
)

// withHealth replies with resp, to which it adds the health of the cluster or of this broker if r asks
// for that.
func (s *Server) withHealth(r *request, resp *kmsg.DescribeClusterResponse) reply {
	scope := string(protocol.Health.Get(&r.Request.(*kmsg.DescribeClusterRequest).UnknownTags))
	if s.cfg.Health == nil || scope != protocol.ClusterHealth && scope != protocol.BrokerHealth {
		return answer(resp)
	}
	if !s.allows(r, toDescribe, theCluster) && !s.allows(r, toActAsBroker, theCluster) {
		s.auditRefusal(r, toDescribe, theCluster)
		return answer(refuseWhole(r.Request, forbid(r, toDescribe, theCluster)))
	}

	return later(func(context.Context) reply {
		var result any
		if scope == protocol.BrokerHealth {
			result = s.cfg.Health.BrokerHealth()
		} else {
			result = s.cfg.Health.ClusterHealth(r.listener,
				func(topic string) bool { return s.allows(r, toDescribe, aTopic(topic)) })
		}
		if err := protocol.Health.SetJSON(&resp.UnknownTags, result); err != nil {
			resp.ErrorCode = s.code(err)
		}
		return answer(resp)
	})
}
