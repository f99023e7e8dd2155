package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering"
)

// onDiskTag is the tagged field by which DescribeProducers asks a leader for its segments in place
// of its producers. Kafka has no request for them. This one needs the right to read the topic,
// which brokers have already, and a broker that does not know the field ignores it.
//
// In a topic of the request, the value is the topic's id. In a partition of the answer, it is a
// wireLog, and a wireSegment for each segment. The last one is the active one.
const onDiskTag = 0x76617280

type wireLog struct{ Start, Stable int64 }

type wireSegment struct {
	Base, End, Bytes       int64
	MaxTimestamp, Modified int64 // ms
}

// OnDiskRequest returns the request that asks the leader of some partitions of a topic what it has
// on its disk. OnDiskOf reads the answer.
func OnDiskRequest(topic *metadata.Topic, partitions []int32) *kmsg.DescribeProducersRequest {
	t := kmsg.NewDescribeProducersRequestTopic()
	t.Topic = topic.Name
	t.Partitions = partitions
	t.UnknownTags.Set(onDiskTag, topic.ID[:])

	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = append(req.Topics, t)
	return req
}

// OnDiskOf returns what the answer to an OnDiskRequest says of a partition.
func OnDiskOf(p *kmsg.DescribeProducersResponseTopicPartition) (*tiering.OnDisk, error) {
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return nil, err
	}
	value := onDiskValue(&p.UnknownTags)
	if value == nil {
		return nil, errors.New("its version of Varve does not tell that")
	}

	var log wireLog
	n, err := binary.Decode(value, binary.BigEndian, &log)
	if err != nil {
		return nil, err
	}
	segments := make([]wireSegment, len(value[n:])/binary.Size(wireSegment{}))
	if _, err := binary.Decode(value[n:], binary.BigEndian, segments); err != nil {
		return nil, err
	}

	disk := &tiering.OnDisk{LogStart: log.Start, Stable: log.Stable}
	for i, s := range segments {
		disk.Segments = append(disk.Segments, commitlog.SegmentInfo{BaseOffset: s.Base, EndOffset: s.End,
			Bytes: s.Bytes, MaxTimestamp: s.MaxTimestamp, Modified: time.UnixMilli(s.Modified),
			Sealed: i < len(segments)-1})
	}
	return disk, nil
}

// onDiskValue returns the value of onDiskTag, nil if there is none.
func onDiskValue(tags *kmsg.Tags) (value []byte) {
	tags.Each(func(tag uint32, v []byte) {
		if tag == onDiskTag {
			value = v
		}
	})
	return value
}

// tellOnDisk adds to an answer what this broker has of a partition that it leads. id is that of the
// topic which the request means: a topic of the same name may have taken its place.
func (s *Server) tellOnDisk(rp *kmsg.DescribeProducersResponseTopicPartition, t *metadata.Topic, id []byte,
	listed map[metadata.TopicPartition]bool) error {
	if t != nil && !bytes.Equal(id, t.ID[:]) {
		return kerr.UnknownTopicOrPartition
	}
	p, err := s.unlistedPartition(t, rp.Partition, listed)
	if err != nil {
		return err
	}
	if !p.Leading() {
		return kerr.NotLeaderForPartition
	}

	var segments []wireSegment
	for _, seg := range p.Log().Segments() {
		segments = append(segments, wireSegment{seg.BaseOffset, seg.EndOffset, seg.Bytes, seg.MaxTimestamp,
			seg.Modified.UnixMilli()})
	}
	offsets := p.Offsets()
	value, err := binary.Append(nil, binary.BigEndian, wireLog{offsets.LogStart, offsets.LastStable})
	if err == nil {
		value, err = binary.Append(value, binary.BigEndian, segments)
	}
	rp.UnknownTags.Set(onDiskTag, value)
	return err
}
