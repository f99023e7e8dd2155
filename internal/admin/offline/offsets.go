package offline

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/commitlog"
	"varve/internal/client/kafkaops"
	"varve/internal/protocol"
	"varve/metadata"
)

// readCommitted is the isolation level of requests.
const readCommitted = 1

func (s *Source) listOffsets(req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	resp := kmsg.NewPtrListOffsetsResponse()
	var searches errgroup.Group
	searches.SetLimit(indexesAtOnce)
	for _, t := range req.Topics {
		listed := make([]kmsg.ListOffsetsResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			searches.Go(func() error {
				listed[i] = s.listOffset(t.Topic, p, req.IsolationLevel == readCommitted)
				return nil
			})
		}
		resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{Topic: t.Topic, Partitions: listed})
	}
	_ = searches.Wait() // none fails
	return resp
}

func (s *Source) listOffset(topic string, p kmsg.ListOffsetsRequestTopicPartition,
	committed bool) kmsg.ListOffsetsResponseTopicPartition {
	out := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Timestamp: -1, Offset: kafkaops.Unknown,
		LeaderEpoch: -1}
	tp, l := s.partition(topic, p.Partition)
	if l == nil {
		out.ErrorCode = kerr.InvalidRequest.Code
		return out
	}
	protocol.SetSizes(&out.UnknownTags, kafkaops.Unknown, l.bytes)

	switch {
	case !l.hasSegments && !s.settings.isTiered(s.image.Topics[tp.TopicID]): // only brokers know
	case p.Timestamp == kafkaops.Earliest:
		out.Offset = l.start
	case p.Timestamp == kafkaops.Latest:
		out.Offset = l.limit(committed)
	case p.Timestamp >= 0 || p.Timestamp == kafkaops.MaxTimestamp:
		var found commitlog.TimestampOffset
		err := s.read(tp, kafkaops.Unknown, func(current *state) (err error) {
			found, err = s.search(current, tp, p.Timestamp)
			return err
		})
		if err != nil {
			out.ErrorCode = codeOfFailure
		} else if found.Offset < l.limit(committed) {
			out.Offset, out.Timestamp = found.Offset, found.Timestamp
		}
	}
	return out
}

// limit returns where a reader of the log ends.
func (l *log) limit(committed bool) int64 {
	if committed {
		return l.stable
	}
	return l.end
}

// search returns the first record from a time on, or the end of the log.
func (s *Source) search(current *state, tp metadata.TopicPartition, ts int64) (commitlog.TimestampOffset, error) {
	none := commitlog.TimestampOffset{Offset: s.logs[tp].end, Timestamp: -1}
	l := current.logs[tp]
	if l == nil {
		return none, errRemoved
	}

	var found commitlog.TimestampOffset
	var ok bool
	var err error
	if ts == kafkaops.MaxTimestamp {
		found, ok, err = current.reader.MaxTimestamp(s.ctx, tp, l.start)
	} else {
		found, ok, err = current.reader.OffsetForTimestamp(s.ctx, tp, ts, l.start)
	}
	if !ok {
		found = none
	}

	// A hole right before that record may have had earlier ones of the time. The reader has to meet it.
	for _, hole := range l.holes {
		if ts >= 0 && hole.to == found.Offset {
			found = commitlog.TimestampOffset{Offset: hole.from, Timestamp: -1}
		}
	}
	return found, err
}
