package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/protocol"
	"varve/metadata"
	"varve/tiering"
)

// wireLog begins the value of protocol.OnDisk in a partition of a response. A wireSegment follows for each
// segment, the active one last.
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
	protocol.OnDisk.Set(&t.UnknownTags, topic.ID[:])

	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = append(req.Topics, t)
	return req
}

// OnDiskOf returns what the answer to an OnDiskRequest says of a partition.
func OnDiskOf(p *kmsg.DescribeProducersResponseTopicPartition) (*tiering.OnDisk, error) {
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return nil, err
	}
	value := protocol.OnDisk.Get(&p.UnknownTags)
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
	protocol.OnDisk.Set(&rp.UnknownTags, value)
	return err
}
