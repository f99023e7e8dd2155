package server

import (
	"context"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var _ = register(api{key: kmsg.AlterShareGroupOffsets, asks: true, min: 0, max: 0, slow: true,
	needs: rights{{toRead, onGroup}, {toRead, onTopic}}, handle: handleAlterShareGroupOffsets})

func handleAlterShareGroupOffsets(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.AlterShareGroupOffsetsRequest)
	if err := s.authorizeShareGroup(r, toRead, req.GroupID); err != nil {
		return answer(refuseWhole(req, err))
	}
	refused := kmsg.NewPtrAlterShareGroupOffsetsResponse()
	addRefusals, _ := s.screenList(r, reflect.ValueOf(req).Elem(), "Topics", right{toRead, onTopic})
	addRefusals(refused)

	return later(func(ctx context.Context) reply {
		resp := s.cfg.Groups.AlterShareGroupOffsets(ctx, req)
		if resp.ErrorCode == 0 {
			resp.Topics = append(refused.Topics, resp.Topics...)
		}
		return answer(resp)
	})
}
