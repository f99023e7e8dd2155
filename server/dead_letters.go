package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
	"varve/internal/protocol/peerclient"
	"varve/metadata"
)

// writesDeadLetters returns true if the Produce request r comes from a broker, and the topic accepts dead letters.
// Then it needs no WRITE, so that it does not matter which broker leads the topic.
func (s *Server) writesDeadLetters(r *request, topic string) bool {
	if !peerclient.Marked(r.Request.(*kmsg.ProduceRequest)) || !s.allows(r, toActAsBroker, theCluster) {
		return false
	}
	t := s.clientImage().ByName[topic]
	return t != nil && s.cfg.Broker().Topic(t.Configs).DeadLetters
}

// withErasures replies with resp and the erasures of tp, which varve group redrive asks for.
func (s *Server) withErasures(r *request, resp *kmsg.DescribeClusterResponse, tp metadata.TopicPartition) reply {
	topic := s.clientImage().Topics[tp.TopicID]
	switch {
	case topic == nil:
		resp.ErrorCode = kerr.UnknownTopicID.Code
	case !s.enforce(r, toRead, aTopic(topic.Name)):
		resp.ErrorCode = kerr.TopicAuthorizationFailed.Code
	case s.cfg.Erasures != nil:
		return later(func(ctx context.Context) reply {
			summary, err := s.cfg.Erasures(ctx, tp)
			resp.ErrorCode = s.code(err)
			_ = protocol.Erasures.SetJSON(&resp.UnknownTags, summary) // always encodes
			return answer(resp)
		})
	}
	return answer(resp)
}
