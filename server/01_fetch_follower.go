package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/fetch"
	"varve/internal/protocol"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// handleFollowerFetch answers another broker, which copies partitions that this one leads.
// Followers fetch with sessions, by topic id, and with the epoch that they are registered with:
// their fetches are acknowledgements.
func handleFollowerFetch(s *Server, r *request, im *metadata.Image) reply {
	req := r.Request.(*kmsg.FetchRequest)
	if req.Version < fetchTopicIDVersion || req.SessionEpoch == noSessionEpoch || req.ReplicaState.Epoch < 0 ||
		s.cfg.Followers == nil {
		return s.refuseFollower(r, im, kerr.NotLeaderForPartition)
	}

	// The fetch may raise high watermarks.
	var x *fetch.FollowerFetch
	var err error
	s.cfg.Producer.Acknowledge(func() { x, err = s.beginFollowerFetch(r, im) })
	if err != nil {
		resp := kmsg.NewPtrFetchResponse()
		resp.ErrorCode = s.code(err)
		return answer(resp)
	}

	results := x.Ready(s.now())
	if len(results) > 0 || req.MaxWaitMillis <= 0 {
		return s.answerFollower(req, x, results, im)
	}

	// Leaders may change while the fetch waits, so the answer is made from a new image.
	return later(func(ctx context.Context) reply { return s.answerFollower(req, x, x.Wait(ctx), s.cfg.Image()) })
}

// refuseFollower answers a fetch that claims to be a follower's, with an error for each partition.
// Either the client may not act as a broker, or it does not fetch as Varve's brokers do, and this
// leader has no such replica.
func (s *Server) refuseFollower(r *request, im *metadata.Image, why *kerr.Error) reply {
	req := r.Request.(*kmsg.FetchRequest)
	x := &pendingFetch{req: req, im: im, listener: r.listener, entries: entriesOf(im, req)}
	results := make([]fetch.PartitionResult, len(x.entries))
	for i := range results {
		results[i] = fetch.PartitionResult{Err: why, HighWatermark: -1, LastStable: -1,
			LogStart: -1}
	}
	return s.answerFetch(x, results)
}

// beginFollowerFetch hands a follower's request to its session. A broker that has registered again
// since is refused: what it acknowledged may have been on another disk.
func (s *Server) beginFollowerFetch(r *request, im *metadata.Image) (*fetch.FollowerFetch, error) {
	req := r.Request.(*kmsg.FetchRequest)

	// Newer versions have the broker's id beside the epoch of its registration (KIP-903). The
	// older field is -1 then.
	id := metadata.BrokerID(max(req.ReplicaID, req.ReplicaState.ID))
	epoch := metadata.BrokerEpoch(req.ReplicaState.Epoch)
	if b := im.Brokers[id]; b != nil && b.Epoch > epoch {
		return nil, kafkaerr.New(kerr.StaleBrokerEpoch, "broker %d has registered again since", id)
	}

	q := &fetch.FollowerRequest{
		Broker: id, Epoch: epoch, Client: r.clientID,
		SessionID: req.SessionID, SessionEpoch: req.SessionEpoch,
		MaxWait:  time.Duration(req.MaxWaitMillis) * time.Millisecond,
		MinBytes: int(req.MinBytes), MaxBytes: int(req.MaxBytes),
	}

	q.WantsBytes = protocol.WantsBytes.In(&req.UnknownTags)
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			q.Partitions = append(q.Partitions, askedOf(t.TopicID, &t.Partitions[j]))
		}
	}

	for _, t := range req.ForgottenTopics {
		for _, p := range t.Partitions {
			q.Forgotten = append(q.Forgotten, metadata.TopicPartition{TopicID: t.TopicID, Partition: p})
		}
	}
	return s.cfg.Followers.Begin(r.connection, q, s.now())
}

// answerFollower makes the answer, which owns the results from here on.
func (s *Server) answerFollower(req *kmsg.FetchRequest, x *fetch.FollowerFetch, results []fetch.FollowerResult,
	im *metadata.Image) reply {
	resp := kmsg.NewPtrFetchResponse()
	resp.SessionID = x.Session()

	var codec bucketpath.Codec
	owned := make([]fetch.PartitionResult, len(results))
	records := make([]*commitlog.Slice, len(results))
	for i := range results {
		key := results[i].TopicPartition
		owned[i] = results[i].PartitionResult
		records[i] = &owned[i].Records

		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition = key.Partition
		s.fillFetched(&p, &owned[i], req, im.Topics[key.TopicID] != nil)
		if owned[i].Err != nil {
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = currentLeader(im, key)
		} else if path := owned[i].BucketPath; path != nil {
			protocol.Pointers.Set(&p.UnknownTags, codec.Encode(path, p.HighWatermark))
		}

		topic := topicOfAnswer(resp, "", key.TopicID)
		topic.Partitions = append(topic.Partitions, p)
	}
	return reply{body: newFetchBody(resp, req.Version, records, owned)}
}
