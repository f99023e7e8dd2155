package exporter

import (
	"strconv"
	"time"

	"varve/coordinator"
	"varve/internal/base/metriclabel"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

// addLag adds what the last survey has found. It leaves out the groups and partitions that have
// moved to another broker since, because that broker tells them now.
func (e *Exporter) addLag(s *scrape, im *metadata.Image) {
	found := e.latest.Load()
	if found == nil || e.now().After(found.goodUntil) {
		return
	}

	for group, members := range found.members {
		if e.coordinates(im, group) {
			s.add(groupMembers, s.labelsOf(groupMembers, metriclabel.Of(group)), float64(members))
		}
	}
	e.addOffsets(s, im, found)
	e.addAges(s, im, found)
	e.addQueues(s, im, found)

	// Each offset that was not read stands for one series of these families.
	s.unread[groupOffset] = found.unreadOffsets
	s.unread[groupLag] = found.unreadOffsets
	s.unread[groupLagSeconds] = found.unreadAges
}

// coordinates returns true if the image gives a group to this broker.
func (e *Exporter) coordinates(im *metadata.Image, group string) bool {
	shard := int(coordinator.ShardOf(group))
	return shard < len(im.GroupShards) && im.GroupShards[shard].Owner == e.cfg.Self
}

// sums are those of a group in a topic.
type sums struct {
	offset, lag float64
	hasLag      bool // the end of some partition is known
}

// addOffsets adds the committed offsets of the groups that this broker coordinates, and their lag.
func (e *Exporter) addOffsets(s *scrape, im *metadata.Image, found *survey) {
	type groupTopic struct{ group, topic string }
	all := map[groupTopic]sums{}

	for _, at := range found.offsets {
		t := im.Topics[at.TopicID]
		if t == nil || !e.coordinates(im, at.Group) {
			continue
		}
		key := groupTopic{metriclabel.Of(at.Group), t.Name}
		sum := all[key]
		l := s.labelsOf(groupLag, key.group, key.topic, strconv.Itoa(int(at.Partition)))
		s.add(groupOffset, l, float64(at.Offset))
		sum.offset += float64(at.Offset)

		if end, known := found.ends[at.TopicPartition]; known {
			lag := float64(kafkaops.Lag(at.Offset, end))
			s.add(groupLag, l, lag)
			sum.lag += lag
			sum.hasLag = true
		}
		all[key] = sum
	}

	for key, sum := range all {
		l := s.labelsOf(groupLagSum, key.group, key.topic)
		s.add(groupOffsetSum, l, sum.offset)
		if sum.hasLag {
			s.add(groupLagSum, l, sum.lag)
		}
	}
}

// An age is how old the first records were that a group had not committed in a partition.
type age struct {
	metadata.Position
	age time.Duration
}

// addAges adds the lag in seconds for the partitions that this broker leads.
func (e *Exporter) addAges(s *scrape, im *metadata.Image, found *survey) {
	for _, at := range found.ages {
		state := im.Partition(at.TopicPartition)
		if state == nil || state.Leader != e.cfg.Self {
			continue
		}
		topic := im.Topics[at.TopicID].Name
		l := s.labelsOf(groupLagSeconds, metriclabel.Of(at.Group), topic, strconv.Itoa(int(at.Partition)))
		s.add(groupLagSeconds, l, at.age.Seconds())
	}
}
