package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.DescribeQuorum, min: 0, max: 2, slow: true, needs: rights{{toDescribe, onCluster}},
	handle: handleDescribeQuorum})

// metadataTopic is the name of Kafka's metadata log, whose only partition is what clients ask for.
const metadataTopic = "__cluster_metadata"

// QuorumStore tells who may become the controller.
type QuorumStore interface {
	Quorum(ctx context.Context) (metadata.Quorum, error)
}

// handleDescribeQuorum shows the controller as the leader of Kafka's metadata log, and all brokers
// as its voters, since any of them may become the controller.
func handleDescribeQuorum(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DescribeQuorumRequest)
	if !asksForMetadataLog(req) {
		return answer(noSuchQuorum(req))
	}

	return later(func(ctx context.Context) reply {
		ctx, cancel := adminContext(ctx, 0)
		defer cancel()
		q, err := s.store.Quorum(ctx)
		if err == nil && q.Controller == metadata.NoBroker {
			// Clients ask again.
			err = kafkaerr.New(kerr.NotLeaderForPartition, "No broker is the controller at the moment.")
		}

		if err != nil {
			resp := kmsg.NewPtrDescribeQuorumResponse()
			resp.ErrorCode = s.code(err)
			resp.ErrorMessage = explain(err)
			return answer(resp)
		}
		return answer(s.describeQuorum(q, r.listener))
	})
}

// asksForMetadataLog returns true if a request is for the metadata log and for nothing else
// (DescribeQuorumRequest).
func asksForMetadataLog(req *kmsg.DescribeQuorumRequest) bool {
	return len(req.Topics) == 1 && req.Topics[0].Topic == metadataTopic && len(req.Topics[0].Partitions) == 1 &&
		req.Topics[0].Partitions[0].Partition == 0
}

func noSuchQuorum(req *kmsg.DescribeQuorumRequest) *kmsg.DescribeQuorumResponse {
	resp := kmsg.NewPtrDescribeQuorumResponse()
	resp.ErrorMessage = new(string) // as Kafka: not null
	for _, t := range req.Topics {
		rt := kmsg.NewDescribeQuorumResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewDescribeQuorumResponseTopicPartition()
			rp.Partition = p.Partition
			rp.ErrorCode = kerr.UnknownTopicOrPartition.Code
			rp.ErrorMessage = &kerr.UnknownTopicOrPartition.Description
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// describeQuorum shows versions of the metadata as offsets of a log.
func (s *Server) describeQuorum(q metadata.Quorum, listener string) *kmsg.DescribeQuorumResponse {
	p := kmsg.NewDescribeQuorumResponseTopicPartition()
	p.ErrorMessage = new(string)
	p.LeaderID = int32(q.Controller)
	p.LeaderEpoch = int32(q.Epoch)
	p.HighWatermark = q.Version
	for _, m := range q.Members {
		p.CurrentVoters = append(p.CurrentVoters, voter(q, m))
	}

	topic := kmsg.NewDescribeQuorumResponseTopic()
	topic.Topic = metadataTopic
	topic.Partitions = []kmsg.DescribeQuorumResponseTopicPartition{p}

	resp := kmsg.NewPtrDescribeQuorumResponse()
	resp.ErrorMessage = new(string)
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{topic}

	// The client may reach the brokers only by the listener by which it came in.
	brokers := s.cfg.Image().Brokers
	for _, m := range q.Members {
		b := brokers[m.ID]
		if b == nil {
			continue
		}

		node := kmsg.NewDescribeQuorumResponseNode()
		node.NodeID = int32(m.ID)
		if at, found := b.Endpoint(listener); found {
			node.Listeners = []kmsg.DescribeQuorumResponseNodeListener{{Name: listener, Host: at.Host,
				Port: uint16(at.Port)}}
		}
		resp.Nodes = append(resp.Nodes, node)
	}
	return resp
}

// voter describes one broker. What the controller has is by definition the end of the log. Others
// hear of a change within milliseconds, so they count as caught up when they were last heard of.
func voter(q metadata.Quorum, m metadata.QuorumMember) kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	state := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
	state.ReplicaID = int32(m.ID)
	at := m.HeardAt
	version := min(m.Version, q.Version)
	if m.ID == q.Controller {
		at = q.ReadAt
		version = q.Version
	}

	state.LogEndOffset = version
	state.LastFetchTimestamp = at.Truncate(time.Millisecond).UnixMilli()
	state.LastCaughtUpTimestamp = state.LastFetchTimestamp
	return state
}
