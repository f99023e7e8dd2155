package server

import (
	"context"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var _ = register(api{key: kmsg.DeleteShareGroupOffsets, asks: true, min: 0, max: 0, slow: true,
	needs: rights{{toDelete, onGroup}, {toRead, onTopic}}, handle: handleDeleteShareGroupOffsets})

func handleDeleteShareGroupOffsets(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DeleteShareGroupOffsetsRequest)
	if err := s.authorizeShareGroup(r, toDelete, req.GroupID); err != nil {
		return answer(refuseWhole(req, err))
	}
	refused := kmsg.NewPtrDeleteShareGroupOffsetsResponse()
	addRefusals, _ := s.screenList(r, reflect.ValueOf(req).Elem(), "Topics", right{toRead, onTopic})
	addRefusals(refused)

	return later(func(ctx context.Context) reply {
		resp := s.cfg.Groups.DeleteShareGroupOffsets(ctx, req)
		if resp.ErrorCode == 0 {
			resp.Topics = append(refused.Topics, resp.Topics...)
		}
		return answer(resp)
	})
}
