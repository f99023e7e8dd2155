package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"varve/internal/base/textfmt"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// ReplicationFacts is about the topics with varve.replication.path=bucket of which a broker leads partitions.
type ReplicationFacts struct {
	Fallback      []metadata.TopicID `json:"fallback,omitempty"`
	Refusing      []metadata.TopicID `json:"refusing,omitempty"`
	SlowProducers []string           `json:"slowProducers,omitempty"`
	// OnePartitionProducers are those of SlowProducers that larger batches would not help: see bucketpath.OnePartition.
	OnePartitionProducers []string `json:"onePartitionProducers,omitempty"`
	// ByDefault says that the broker gives new topics that path.
	ByDefault bool `json:"byDefault,omitempty"`
	// NoFallback says that it also gives them varve.replication.fallback=none.
	NoFallback bool `json:"noFallback,omitempty"`
	// CanFence says whether the store can fence a broker. Only the controller tells it, if NeedsFences.
	CanFence *bool `json:"canFence,omitempty"`
}

// CountViaBucket returns how many topics have varve.replication.path=bucket.
func CountViaBucket(im *metadata.Image) (n int) {
	for id, t := range im.Topics {
		if t.IsVisible() && bucketpath.Uses(im, metadata.TopicPartition{TopicID: id}) {
			n++
		}
	}
	return n
}

// NeedsFences reports whether a topic relies on a takeover from the bucket to outlast the crash of one broker.
func NeedsFences(im *metadata.Image) bool {
	viaBucket, _ := withOneReplica(im)
	return len(viaBucket) > 0
}

// withOneReplica returns the topics of users that have a partition with one replica, by their path.
func withOneReplica(im *metadata.Image) (viaBucket, direct []metadata.TopicID) {
	isSingle := func(p *metadata.Partition) bool { return len(p.Replicas) == 1 }
	for id, t := range im.Topics {
		switch {
		case !t.IsVisible() || t.IsInternal() || !slices.ContainsFunc(t.Partitions, isSingle):
		case bucketpath.Uses(im, metadata.TopicPartition{TopicID: id}):
			viaBucket = append(viaBucket, id)
		default:
			direct = append(direct, id)
		}
	}
	return viaBucket, direct
}

// countInSync returns of how many partitions that replicate through the bucket it is in sync, and how many there are.
func countInSync(im *metadata.Image) (inSync, all int) {
	for id, t := range im.Topics {
		if !t.IsVisible() || !bucketpath.Uses(im, metadata.TopicPartition{TopicID: id}) {
			continue
		}
		all += len(t.Partitions)
		for _, p := range t.Partitions {
			if p.BucketInSync {
				inSync++
			}
		}
	}
	return inSync, all
}

// checkReplication returns no check while all topics replicate directly, and new ones will.
func (r *Report) checkReplication(s State) []Check {
	n, c := CountViaBucket(s.Image), Check{Name: "replication"}
	var all ReplicationFacts
	for _, b := range r.reporting(s, &c) {
		if f := b.Facts.Replication; f != nil {
			all.Fallback, all.Refusing = append(all.Fallback, f.Fallback...), append(all.Refusing, f.Refusing...)
			all.ByDefault, all.CanFence = all.ByDefault || f.ByDefault, cmp.Or(all.CanFence, f.CanFence)
			all.NoFallback = all.NoFallback || f.NoFallback
		}
	}
	if n == 0 && !all.ByDefault {
		return nil
	}

	if len(all.Refusing) > 0 {
		c.add(Failing, "writes are refused until the bucket takes records: %s", s.nameTopics(all.Refusing))
	}
	if len(all.Fallback) > 0 {
		c.add(Warning, "fallen back to direct replication until the bucket has worked for 30 s: %s",
			s.nameTopics(all.Fallback))
	}
	s.checkBucketAccess(&c)
	s.checkTakeovers(&c, all)

	detail := textfmt.Count(n, "topic") + " through the bucket"
	if inSync, of := countInSync(s.Image); of > 0 && s.Image.CheckLevel(feature.BucketInSync) == nil {
		detail += fmt.Sprintf(", which is in sync for %d of %s", inSync, textfmt.Count(of, "partition"))
	}
	return []Check{c.orElse(OK, "%s", detail)}
}

// checkTakeovers notes in c the topics with one replica that a crash would leave offline against expectation.
func (s State) checkTakeovers(c *Check, facts ReplicationFacts) {
	const waits = "after a crash, topics with one replica wait for their disk, because "
	viaBucket, direct := withOneReplica(s.Image)
	switch {
	case len(viaBucket) == 0:
	case s.Image.CheckLevel(feature.BucketInSync) != nil:
		c.add(Warning, waits+"the feature level is below %d: %s", feature.BucketInSync, s.nameTopics(viaBucket))
	case facts.CanFence == nil:
		c.add(Unknown, "the controller does not report whether the store can fence a broker")
	case !*facts.CanFence:
		c.add(Warning, waits+"the store ignores if-none-match: %s", s.nameTopics(viaBucket))
	}

	if facts.ByDefault && len(direct) > 0 {
		c.add(Warning, waits+"they lack %s=bucket and %s=none, which new topics get: %s", config.ReplicationPath,
			config.ReplicationFallback, s.nameTopics(direct))
	}

	mayFallBack := slices.DeleteFunc(viaBucket, func(id metadata.TopicID) bool {
		return s.Image.Topics[id].Configs[config.ReplicationFallback] == "none"
	})
	if facts.NoFallback && len(mayFallBack) > 0 {
		c.add(Warning, "while the bucket fails, topics with one replica keep records on one disk, because they lack "+
			"%s=none, which new topics get: %s", config.ReplicationFallback, s.nameTopics(mayFallBack))
	}
}

func (s State) nameTopics(ids []metadata.TopicID) string {
	names := map[string]bool{}
	for _, id := range ids {
		if t := s.Image.Topics[id]; t.IsVisible() && (s.MayDescribe == nil || s.MayDescribe(t.Name)) {
			names[t.Name] = true
		} else {
			names["(hidden or deleted)"] = true
		}
	}
	return textfmt.SomeNames(slices.Sorted(maps.Keys(names)))
}
