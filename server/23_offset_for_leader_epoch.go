package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/cluster/mirrorstate"
	"varve/metadata"
)

var _ = register(api{key: kmsg.OffsetForLeaderEpoch, asks: true, min: 2, max: 4,
	needs: rights{{toActAsBroker, onCluster}, {toDescribe, onTopic}}, handle: handleOffsetForLeaderEpoch})

func handleOffsetForLeaderEpoch(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.OffsetForLeaderEpochRequest)
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	im := s.cfg.Image()

	// Another broker needs no right to the single topics.
	isBroker := s.allows(r, toActAsBroker, theCluster)
	for _, t := range req.Topics {
		allowed := isBroker || s.enforce(r, toDescribe, aTopic(t.Topic))
		rt := kmsg.NewOffsetForLeaderEpochResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			rp.Partition = p.Partition

			var err error = kerr.TopicAuthorizationFailed
			rp.LeaderEpoch = -1
			rp.EndOffset = -1
			if allowed {
				rp.LeaderEpoch, rp.EndOffset, err = s.epochEnd(im.ByName[t.Topic], p, req.ReplicaID < 0)
			}

			rp.ErrorCode = s.code(err)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return answer(resp)
}

// epochEnd returns the greatest leader epoch of a partition at or below the one that is asked for,
// and where it ended. Both are -1 if there is none.
func (s *Server) epochEnd(t *metadata.Topic, p kmsg.OffsetForLeaderEpochRequestTopicPartition,
	consumer bool) (epoch int32, end int64, err error) {
	if t == nil {
		return -1, -1, kerr.UnknownTopicOrPartition
	}
	tp := metadata.TopicPartition{TopicID: t.ID, Partition: p.Partition}
	if last := mirrorstate.LastEpoch(t, p.Partition); consumer && p.LeaderEpoch >= 0 && p.LeaderEpoch < last {
		// The epoch may be one of the source's.
		if epoch, end, err = s.cfg.Fetcher.EpochEnd(tp, p.CurrentLeaderEpoch, last); end >= 0 {
			epoch = p.LeaderEpoch
		}
		return epoch, end, err
	}
	return s.cfg.Fetcher.EpochEnd(tp, p.CurrentLeaderEpoch, p.LeaderEpoch)
}
