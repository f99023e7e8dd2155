package server

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// hideOffsets takes out of an answer to OffsetFetch the topics that the client may not see, and
// that Server.screen does not find: those of a request that asks for all, and since version 8 those
// that stand below a group. What the request names is refused, and what it does not is left out.
func (s *Server) hideOffsets(r *request, req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
	resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseTopic) bool {
		return req.Topics == nil && !s.allows(r, toDescribe, aTopic(t.Topic))
	})

	for i := range resp.Groups { // in the order of the request, which may name a group twice
		g := &resp.Groups[i]
		all := req.Groups[i].Topics == nil
		g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool {
			name := t.Topic
			if topic := s.clientImage().Topics[t.TopicID]; topic != nil {
				name = topic.Name
			}

			if name == "" || s.allows(r, toDescribe, aTopic(name)) { // without a name: an id that nobody has
				return false
			}

			hideCommitted(t.Partitions)
			if !all {
				s.auditRefusal(r, toDescribe, aTopic(name))
			}
			return all
		})
	}
}

// hideCommitted replaces what is committed by a refusal.
func hideCommitted(partitions []kmsg.OffsetFetchResponseGroupTopicPartition) {
	for i := range partitions {
		p := &partitions[i]
		p.Offset = -1
		p.LeaderEpoch = -1
		p.Metadata = new("")
		p.ErrorCode = kerr.TopicAuthorizationFailed.Code
	}
}
