package server

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/fetch"
	"varve/internal/cluster/offsetsfeed"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var errInternalAppend = kafkaerr.New(kerr.InvalidTopicException, "Cannot append to internal topic %s",
	metadata.OffsetsTopic)

// readsOffsetsTopic reports whether a request names the offsets topic, and its client may read that.
func (s *Server) readsOffsetsTopic(r *request, name string) bool {
	return name == metadata.OffsetsTopic && s.cfg.OffsetsFeed != nil && s.allows(r, toRead, aTopic(name))
}

// addOffsetsTopic plans the offsets topic.
func (p *topicPlan) addOffsetsTopic() {
	factor := offsetsfeed.ReplicationFactor(p.image, int(p.broker.DefaultReplicationFactor))
	assignment, err := p.place(kmsg.CreateTopicsRequestTopic{Topic: metadata.OffsetsTopic,
		NumPartitions: metadata.GroupShards, ReplicationFactor: int16(factor)}, nil)
	if err != nil {
		p.failed[metadata.OffsetsTopic] = err
		return
	}
	p.topics = append(p.topics,
		metadata.NewTopic{Name: metadata.OffsetsTopic, Assignment: assignment, Configs: offsetsfeed.Configs()})
}

// noteOffsetsFetch tells the feed what q reads of it, and returns the partitions that have to catch up.
func (s *Server) noteOffsetsFetch(x *pendingFetch, q *fetch.Request) (behind []int32) {
	topic := x.im.ByName[metadata.OffsetsTopic]
	if topic == nil || s.cfg.OffsetsFeed == nil {
		return nil
	}
	for i := range q.Partitions {
		tp := q.Partitions[i].TopicPartition
		if tp.TopicID != topic.ID || q.Partitions[i].Refused != nil || !topic.IsInternal() ||
			x.im.Partition(tp) == nil {
			continue
		}
		q.Rack = "" // the leader would not know of a consumer that reads from a follower
		if !s.cfg.OffsetsFeed.Fetched(x.im.Partition(tp), time.Duration(x.req.MaxWaitMillis)*time.Millisecond) {
			behind = append(behind, tp.Partition)
		}
	}
	return behind
}

// catchUpListed updates the partitions of the offsets topic in a ListOffsets request, whose client may
// read only up to the ends that it gets.
func (s *Server) catchUpListed(ctx context.Context, r *request, req *kmsg.ListOffsetsRequest) {
	// Brokers measure the lag of a group that has read the topic for days after it has stopped.
	if r.isBroker || req.ReplicaID >= 0 ||
		strings.HasPrefix(r.clientID, "varve-") && strings.HasSuffix(r.clientID, "-metrics") {
		return
	}
	var partitions []int32
	for _, t := range req.Topics {
		if !s.readsOffsetsTopic(r, t.Topic) {
			continue
		}
		for _, p := range t.Partitions {
			if p.Timestamp != fetch.Earliest {
				partitions = append(partitions, p.Partition)
			}
		}
	}
	if len(partitions) > 0 {
		s.cfg.OffsetsFeed.CatchUp(ctx, partitions)
	}
}

// checkInternalConfigs refuses to change the settings that make t internal.
func checkInternalConfigs(t *metadata.Topic, next map[string]string) error {
	if !t.IsInternal() {
		return nil
	}
	fixed := metadata.OffsetsTopicConfigs()
	for _, name := range slices.Sorted(maps.Keys(fixed)) {
		if next[name] != fixed[name] {
			return kafkaerr.New(kerr.InvalidConfig, "Internal topic %s must keep %s=%s.", t.Name, name, fixed[name])
		}
	}
	return nil
}
