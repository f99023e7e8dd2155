package server

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/commitlog"
	"varve/fetch"
	"varve/internal/protocol"
	"varve/metadata"
)

// Version 0, which Kafka 4 has dropped, is what consumers on librdkafka before 1.8 ask in (Debian
// 11, ClickHouse before 25.3).
var _ = register(api{key: kmsg.ListOffsets, min: 0, max: 11, slow: true, needs: rights{{toDescribe, onTopic}},
	handle: handleListOffsets})

const (
	// maxLookUps bounds the partitions of one request that are looked up at one time: one that is
	// slow must not use up the time of the others.
	maxLookUps = 16
	// lookUpTimeout bounds look-ups in the bucket when the request gives no time.
	lookUpTimeout = 30 * time.Second
)

// handleListOffsets may read from the bucket, so it never holds back the connection's next request.
func handleListOffsets(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ListOffsetsRequest)
	timeout := lookUpTimeout
	if req.Version >= 10 && req.TimeoutMillis > 0 {
		timeout = time.Duration(req.TimeoutMillis) * time.Millisecond
	}

	return later(func(ctx context.Context) reply {
		s.catchUpListed(ctx, r, req)
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		resp := s.listOffsets(ctx, req)
		s.addShareStats(ctx, r, resp)
		return answer(resp)
	})
}

// listOffsets looks up all partitions of a request, several at a time.
func (s *Server) listOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	resp := kmsg.NewPtrListOffsetsResponse()
	im := s.cfg.Image()
	var work errgroup.Group
	work.SetLimit(maxLookUps)

	for _, t := range req.Topics {
		// Look-ups write to the elements of Partitions, which must not move.
		rt := kmsg.NewListOffsetsResponseTopic()
		rt.Topic = t.Topic
		rt.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, 0, len(t.Partitions))

		number := func(p *kmsg.ListOffsetsRequestTopicPartition) int32 { return p.Partition }
		for p, n := range distinct(t.Partitions, number) {
			rp := kmsg.NewListOffsetsResponseTopicPartition()
			rp.Partition = p.Partition
			rt.Partitions = append(rt.Partitions, rp)
			place := &rt.Partitions[len(rt.Partitions)-1]

			// As by Kafka, a partition that is named again is refused.
			if n > 1 {
				place.ErrorCode = kerr.InvalidRequest.Code
				continue
			}
			work.Go(func() error {
				s.listOffset(ctx, im, place, p, t.Topic, req)
				return nil
			})
		}
		resp.Topics = append(resp.Topics, rt)
	}
	_ = work.Wait() // nothing fails but partitions, one by one
	return resp
}

// listOffset fills in the answer for one partition. It runs on a goroutine of its own.
func (s *Server) listOffset(ctx context.Context, im *metadata.Image, rp *kmsg.ListOffsetsResponseTopicPartition,
	p *kmsg.ListOffsetsRequestTopicPartition, topic string, req *kmsg.ListOffsetsRequest) {
	// A panic costs this partition its answer. The others are looked up all the same.
	defer func() {
		if p := recover(); p != nil {
			_ = s.panicked(p, kmsg.ListOffsets)
			rp.ErrorCode = kerr.UnknownServerError.Code
		}
	}()

	found, err := s.lookUpOffset(ctx, im, p, topic, req)
	if err != nil {
		rp.ErrorCode = s.code(err)
		return
	}
	rp.Timestamp = found.Timestamp
	rp.Offset = found.Offset
	rp.LeaderEpoch = found.LeaderEpoch
	if protocol.Sizes.In(&req.UnknownTags) {
		disk, bucket := s.sizeOf(ctx, metadata.TopicPartition{TopicID: im.ByName[topic].ID, Partition: p.Partition})
		protocol.SetSizes(&rp.UnknownTags, disk, bucket)
	}

	// Kafka went on with the beginnings of older segments, which nobody asked for.
	if req.Version == 0 && found.Offset >= 0 && p.MaxNumOffsets > 0 {
		rp.OldStyleOffsets = []int64{found.Offset}
	}
}

func (s *Server) lookUpOffset(ctx context.Context, im *metadata.Image, p *kmsg.ListOffsetsRequestTopicPartition,
	topic string, req *kmsg.ListOffsetsRequest) (found commitlog.TimestampOffset, err error) {
	// Negative timestamps are no times but names, such as the latest offset. Newer versions
	// know more of them.
	if p.Timestamp < 0 && req.Version < sinceVersion(p.Timestamp) {
		return found, kerr.UnsupportedVersion
	}

	t := im.ByName[topic]
	if t == nil {
		return found, kerr.UnknownTopicOrPartition
	}

	// A look-up may read much, and there may be many in a request whose time is over.
	if err := ctx.Err(); err != nil {
		return found, err
	}

	// Requests before version 4 have no leader epoch. -1 says that there is none to compare.
	epoch := p.CurrentLeaderEpoch
	if req.Version < 4 {
		epoch = -1
	}

	tp := metadata.TopicPartition{TopicID: t.ID, Partition: p.Partition}
	found, err = s.cfg.Fetcher.ListOffset(ctx, tp, epoch, p.Timestamp, isolationOf(req))
	if errors.Is(err, kerr.OffsetNotAvailable) && req.Version < 5 {
		err = kerr.LeaderNotAvailable // those clients do not know the other code
	}
	return found, err
}

// sizeOf returns the bytes of a partition that this broker leads. -1 is unknown.
func (s *Server) sizeOf(ctx context.Context, tp metadata.TopicPartition) (disk, bucket int64) {
	p, err := s.cfg.Partitions.Partition(tp)
	if err != nil {
		return -1, -1
	}
	disk = p.Log().Size()
	if s.cfg.Remote == nil {
		return disk, 0
	}
	// The look-up loads the manifest, without which RemoteBytes is 0.
	if _, err := s.cfg.Fetcher.ListOffset(ctx, tp, -1, fetch.LatestTiered, fetch.LogEnd); err != nil {
		return disk, -1
	}
	return disk, s.cfg.Remote.RemoteBytes(tp)
}

// isolationOf returns how far the sender of a request may see.
func isolationOf(req *kmsg.ListOffsetsRequest) fetch.Isolation {
	switch {
	case req.ReplicaID >= 0:
		return fetch.LogEnd
	case req.IsolationLevel == 1:
		return fetch.ReadCommitted
	}
	return fetch.ReadUncommitted
}

// sinceVersion returns the first version of ListOffsets that knows a special timestamp, and one
// beyond all for those that none knows.
func sinceVersion(timestamp int64) int16 {
	switch timestamp {
	case fetch.Latest, fetch.Earliest:
		return 0
	case fetch.MaxTimestamp:
		return 7
	case fetch.EarliestLocal:
		return 8
	case fetch.LatestTiered:
		return 9
	case fetch.EarliestPendingUpload:
		return 11
	}
	return math.MaxInt16
}
