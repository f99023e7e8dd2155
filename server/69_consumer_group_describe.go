package server

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
)

var _ = register(api{key: kmsg.ConsumerGroupDescribe, min: 0, max: 1,
	needs: rights{{toDescribe, onGroup}, {toDescribe, onTopic}}, handle: handleConsumerGroupDescribe})

func handleConsumerGroupDescribe(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ConsumerGroupDescribeRequest)
	return later(func(ctx context.Context) reply {
		resp := s.cfg.Groups.ConsumerGroupDescribe(ctx, req)
		for i := range resp.Groups {
			g := &resp.Groups[i]
			s.hideMembers(r, g)
			if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = s.authorizedOperations(r, aGroup(g.Group))
			}
		}
		return answer(resp)
	})
}

// errHiddenMembers is for groups with a topic that the client may not see.
var errHiddenMembers = kafkaerr.New(kerr.TopicAuthorizationFailed,
	"The group has described topic(s) that the client is not authorized to describe.")

// hideMembers takes the members out of an answer if one of them has a topic that the client may not
// see (KafkaApis.handleConsumerGroupDescribe).
func (s *Server) hideMembers(r *request, g *kmsg.ConsumerGroupDescribeResponseGroup) {
	hidden := func(t kmsg.AssignmentTopicPartition) bool { return !s.allows(r, toDescribe, aTopic(t.Topic)) }
	for _, m := range g.Members {
		if !slices.ContainsFunc(m.Assignment.TopicPartitions, hidden) &&
			!slices.ContainsFunc(m.TargetAssignment.TopicPartitions, hidden) {
			continue
		}

		refused := kmsg.NewConsumerGroupDescribeResponseGroup()
		refused.Group = g.Group
		refused.ErrorCode = errHiddenMembers.Code.Code
		refused.ErrorMessage = &errHiddenMembers.Sentence
		*g = refused
		return
	}
}
