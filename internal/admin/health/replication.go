package health

import (
	"maps"
	"slices"

	"varve/internal/base/textfmt"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// ReplicationFacts is about the topics with varve.replication.path=bucket of which a broker leads partitions.
type ReplicationFacts struct {
	Fallback      []metadata.TopicID `json:"fallback,omitempty"`
	Refusing      []metadata.TopicID `json:"refusing,omitempty"`
	SlowProducers []string           `json:"slowProducers,omitempty"`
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

// checkReplication returns no check while all topics replicate directly.
func (r *Report) checkReplication(s State) []Check {
	n, c := CountViaBucket(s.Image), Check{Name: "replication"}
	if n == 0 {
		return nil
	}
	var all ReplicationFacts
	for _, b := range r.reporting(s, &c) {
		if f := b.Facts.Replication; f != nil {
			all.Fallback, all.Refusing = append(all.Fallback, f.Fallback...), append(all.Refusing, f.Refusing...)
		}
	}

	if len(all.Refusing) > 0 {
		c.add(Failing, "writes are refused until the bucket takes records: %s", s.nameTopics(all.Refusing))
	}
	if len(all.Fallback) > 0 {
		c.add(Warning, "fallen back to direct replication until the bucket has worked for 30 s: %s",
			s.nameTopics(all.Fallback))
	}
	return []Check{c.orElse(OK, "%s through the bucket", textfmt.Count(n, "topic"))}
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
