package server

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config/feature"
	"varve/internal/protocol/kafkaerr"
)

var _ = register(api{key: kmsg.ShareGroupHeartbeat, asks: true, min: 1, max: 1,
	needs: rights{{toRead, onGroup}, {toDescribe, onTopic}}, handle: handleShareGroupHeartbeat})

// handleShareGroupHeartbeat hands heartbeats over in the order of the requests.
func handleShareGroupHeartbeat(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ShareGroupHeartbeatRequest)
	err := cmp.Or(s.authorizeMember(r, req.GroupID, req.SubscribedTopicNames), s.checkShareGroups())
	if err != nil {
		return answer(refuseWhole(req, err))
	}
	wait := s.cfg.Groups.ShareGroupHeartbeat(req, r.clientID, javaAddress(r.clientHost))
	return later(func(ctx context.Context) reply { return answer(wait(ctx)) })
}

// checkShareGroups refuses share groups below their feature level, as Kafka does at share.version 0.
// From that level on older brokers cannot register, so the brokers need no check.
func (s *Server) checkShareGroups() *kafkaerr.Error {
	if im := s.cfg.Image(); im.FeatureLevel() < feature.ShareGroups {
		return kafkaerr.New(kerr.UnsupportedVersion, "Share groups are not enabled: %w.",
			im.CheckLevel(feature.ShareGroups))
	}
	return nil
}

// authorizeShareGroup checks a permission on the group, and then the feature level.
func (s *Server) authorizeShareGroup(r *request, operation kmsg.ACLOperation, group string) *kafkaerr.Error {
	if !s.enforce(r, operation, aGroup(group)) {
		return forbid(r, operation, aGroup(group))
	}
	return s.checkShareGroups()
}
