package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/share/sharestats"
	"varve/metadata"
)

// addShareStats adds a share group's figures to resp if r asks for them. Without the permission or
// without Postgres it adds none, which clients show as unknown.
func (s *Server) addShareStats(ctx context.Context, r *request, resp *kmsg.ListOffsetsResponse) {
	group := sharestats.RequestedGroup(&r.Request.(*kmsg.ListOffsetsRequest).UnknownTags)
	if group == "" || s.cfg.ShareStats == nil {
		return
	}
	if !s.allows(r, toDescribe, aGroup(group)) {
		s.auditRefusal(r, toDescribe, aGroup(group))
		return
	}
	led, err := s.cfg.ShareStats(ctx, group)
	if err != nil {
		return
	}
	stats := map[metadata.TopicPartition]sharestats.Stats{}
	for _, p := range led {
		stats[p.TopicPartition] = p.Stats
	}

	im := s.cfg.Image()
	for _, t := range resp.Topics {
		topic := im.ByName[t.Topic]
		if topic == nil {
			continue
		}
		for i, p := range t.Partitions {
			found, ok := stats[metadata.TopicPartition{TopicID: topic.ID, Partition: p.Partition}]
			if ok && p.ErrorCode == 0 {
				sharestats.Set(&t.Partitions[i].UnknownTags, found)
			}
		}
	}
}
