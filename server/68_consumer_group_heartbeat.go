package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
)

var _ = register(api{key: kmsg.ConsumerGroupHeartbeat, asks: true, min: 0, max: 1,
	needs: rights{{toRead, onGroup}, {toDescribe, onTopic}}, handle: handleConsumerGroupHeartbeat})

// handleConsumerGroupHeartbeat hands heartbeats over in the order of the requests.
func handleConsumerGroupHeartbeat(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ConsumerGroupHeartbeatRequest)
	if err := s.authorizeMember(r, req.Group, req.SubscribedTopicNames); err != nil {
		return answer(refuseWhole(req, err))
	}

	// The coordinator has the heartbeat when this returns, so the next one cannot overtake it.
	wait := s.cfg.Groups.ConsumerGroupHeartbeat(req, r.clientID, javaAddress(r.clientHost), s.describedBy(r))
	return later(func(ctx context.Context) reply { return answer(wait(ctx)) })
}

// describedBy returns which topics the client that sent r may describe; nil: all. It is asked when
// r is long answered, and keeps nothing else of it.
func (s *Server) describedBy(r *request) func(topic string) bool {
	if r.isBroker {
		return nil
	}
	principal := r.principal
	host := r.clientHost
	return func(topic string) bool { return s.cfg.Authorizer.Allows(principal, host, toDescribe, aTopic(topic)) }
}

// authorizeMember refuses a member that has no right to its group, or to a topic that it subscribes
// to by name.
func (s *Server) authorizeMember(r *request, group string, topics []string) *kafkaerr.Error {
	if !s.enforce(r, toRead, aGroup(group)) {
		return forbid(r, toRead, aGroup(group))
	}
	for _, name := range topics {
		if !s.enforce(r, toDescribe, aTopic(name)) {
			return forbid(r, toDescribe, aTopic(name))
		}
	}
	return nil
}
