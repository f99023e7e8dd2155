package server

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var _ = register(api{key: kmsg.DescribeShareGroupOffsets, asks: true, min: 0, max: 1, slow: true,
	needs: rights{{toDescribe, onGroup}, {toDescribe, onTopic}}, handle: handleDescribeShareGroupOffsets})

// shareOffsetsTopic is one topic in a response.
type shareOffsetsTopic = kmsg.DescribeShareGroupOffsetsResponseGroupTopic

func handleDescribeShareGroupOffsets(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DescribeShareGroupOffsetsRequest)
	resp := kmsg.NewPtrDescribeShareGroupOffsetsResponse()
	allowed := &kmsg.DescribeShareGroupOffsetsRequest{Version: req.Version}
	var places []int // of the allowed groups in resp
	for i, g := range req.Groups {
		rg := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID}
		if err := s.authorizeShareGroup(r, toDescribe, g.GroupID); err != nil {
			rg.ErrorCode, rg.ErrorMessage = err.Code.Code, &err.Sentence
		} else {
			rg.Topics = s.takeForbiddenShareTopics(r, &g)
			allowed.Groups = append(allowed.Groups, g)
			places = append(places, i)
		}
		resp.Groups = append(resp.Groups, rg)
	}
	if len(places) == 0 {
		return answer(resp)
	}

	// A request for all topics does not learn of those that it may not describe.
	hidden := func(t shareOffsetsTopic) bool { return !s.allows(r, toDescribe, aTopic(t.Topic)) }
	return later(func(ctx context.Context) reply {
		for i, g := range s.cfg.Groups.DescribeShareGroupOffsets(ctx, allowed).Groups {
			if g.ErrorCode == 0 {
				g.Topics = append(slices.DeleteFunc(g.Topics, hidden), resp.Groups[places[i]].Topics...)
			}
			resp.Groups[places[i]] = g
		}
		return answer(resp)
	})
}

// takeForbiddenShareTopics removes the topics that the client may not describe, and refuses them.
func (s *Server) takeForbiddenShareTopics(r *request,
	g *kmsg.DescribeShareGroupOffsetsRequestGroup) (refused []shareOffsetsTopic) {
	topics := g.Topics
	g.Topics = topics[:0:0] // nil, which asks for all, only if it was
	for _, t := range topics {
		if s.enforce(r, toDescribe, aTopic(t.Topic)) {
			g.Topics = append(g.Topics, t)
			continue
		}
		err := r.repeatRefusal(forbid(r, toDescribe, aTopic(t.Topic)), len(t.Partitions))
		rt := shareOffsetsTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			rt.Partitions = append(rt.Partitions, kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
				Partition: p, StartOffset: -1, Lag: -1, ErrorCode: err.Code.Code, ErrorMessage: &err.Sentence})
		}
		refused = append(refused, rt)
	}
	return refused
}
