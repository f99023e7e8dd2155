package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
)

var _ = register(api{key: kmsg.ShareGroupDescribe, asks: true, min: 1, max: 1,
	needs: rights{{toDescribe, onGroup}, {toDescribe, onTopic}}, handle: handleShareGroupDescribe})

func handleShareGroupDescribe(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ShareGroupDescribeRequest)
	resp := kmsg.NewPtrShareGroupDescribeResponse()
	allowed := kmsg.NewPtrShareGroupDescribeRequest()
	for _, id := range req.GroupIDs {
		if err := s.authorizeShareGroup(r, toDescribe, id); err != nil {
			resp.Groups = append(resp.Groups, refusedShareGroup(id, err))
		} else {
			allowed.GroupIDs = append(allowed.GroupIDs, id)
		}
	}
	if len(allowed.GroupIDs) == 0 {
		return answer(resp)
	}

	return later(func(ctx context.Context) reply {
		for _, g := range s.cfg.Groups.ShareGroupDescribe(ctx, allowed).Groups {
			if s.hasHiddenTopic(r, g.Members) {
				g = refusedShareGroup(g.GroupID, errHiddenMembers)
			}
			if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = s.authorizedOperations(r, aGroup(g.GroupID))
			}
			resp.Groups = append(resp.Groups, g)
		}
		return answer(resp)
	})
}

// hasHiddenTopic returns true if a member is assigned a topic that the client may not describe.
func (s *Server) hasHiddenTopic(r *request, members []kmsg.ShareGroupDescribeResponseGroupMember) bool {
	for _, m := range members {
		for _, t := range m.Assignment.TopicPartitions {
			if !s.allows(r, toDescribe, aTopic(t.Topic)) {
				return true
			}
		}
	}
	return false
}

func refusedShareGroup(id string, err *kafkaerr.Error) kmsg.ShareGroupDescribeResponseGroup {
	g := kmsg.NewShareGroupDescribeResponseGroup()
	g.GroupID = id
	g.ErrorCode = err.Code.Code
	g.ErrorMessage = &err.Sentence
	return g
}
