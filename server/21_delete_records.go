package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/blame"
	"varve/metadata"
)

var _ = register(api{key: kmsg.DeleteRecords, min: 0, max: 2, slow: true, needs: rights{{toDelete, onTopic}},
	handle: handleDeleteRecords})

// LogStartStore raises log starts in the metadata.
type LogStartStore interface {
	// RaiseLogStart persists a higher log start offset, and returns the one in force, which never
	// falls.
	RaiseLogStart(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		offset int64) (int64, error)
}

// highWatermarkOffset stands for the high watermark in a DeleteRecords request.
const highWatermarkOffset = -1

func handleDeleteRecords(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DeleteRecordsRequest)
	return later(func(ctx context.Context) reply {
		ctx, cancel := adminContext(withCause(ctx, r), req.TimeoutMillis)
		defer cancel()
		resp := kmsg.NewPtrDeleteRecordsResponse()
		im := s.clientImage()
		for _, t := range req.Topics {
			rt := kmsg.NewDeleteRecordsResponseTopic()
			rt.Topic = t.Topic
			for _, p := range t.Partitions {
				rp := kmsg.NewDeleteRecordsResponseTopicPartition()
				rp.Partition = p.Partition
				low, err := s.deleteRecords(ctx, im.ByName[t.Topic], p.Partition, p.Offset)
				rp.LowWatermark = low
				rp.ErrorCode = s.code(err)
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return answer(resp)
	})
}

// withCause has the store write into its ledger which client removes something, and by which API.
func withCause(ctx context.Context, r *request) context.Context {
	who := string(r.caller.principal) + " from " + r.caller.clientHost
	return blame.WithCause(ctx, blame.Cause{Who: who, Why: kmsg.NameForKey(r.Key())})
}

// deleteRecords raises the log start of one partition, and returns the low watermark: where it
// starts then. It is -1 if nothing was changed.
func (s *Server) deleteRecords(ctx context.Context, t *metadata.Topic, partition int32, offset int64) (int64, error) {
	if t == nil {
		return -1, kerr.UnknownTopicOrPartition
	}
	if t.IsInternal() {
		return -1, kerr.InvalidTopicException
	}

	p, err := s.cfg.Partitions.Partition(metadata.TopicPartition{TopicID: t.ID, Partition: partition})
	if err != nil {
		return -1, err
	}
	if err := p.CheckLeader(-1); err != nil {
		return -1, err
	}

	// Kafka refuses to delete records of a topic that is only compacted.
	if c := p.Config(); c.CleanupCompact && !c.CleanupDelete {
		return -1, kerr.PolicyViolation
	}

	// Records from the high watermark on are not committed, so they cannot be deleted yet.
	readable := p.Offsets().HighWatermark
	if offset == highWatermarkOffset {
		offset = readable
	}
	if offset < 0 || offset > readable {
		return -1, kerr.OffsetOutOfRange
	}

	// Postgres first: the next leader must not show the records again.
	start, err := s.store.RaiseLogStart(ctx, p.Key(), s.cfg.Self, p.LeaderEpoch(), offset)
	if err != nil {
		return -1, err
	}
	return start, p.SetLogStart(start)
}
