package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"varve/internal/cluster/unwritable"
	"varve/metadata"
)

// adviseOnOffline says how p gets a leader if none of its in-sync replicas returns. It tries each election with the
// function that the store uses, and so names none that would fail.
func (s State) adviseOnOffline(topic string, p *metadata.Partition) string {
	if !p.BucketInSync {
		in := fmt.Sprintf("ISR %v", p.ISR)
		if len(p.ELR) > 0 {
			in += fmt.Sprintf(", eligible %v", p.ELR)
		}
		return "no in-sync replica is live: " + in + "; " +
			s.adviseUnclean(topic, p, "if none comes back, give up the records that the bucket lacks")
	}

	const whole = "the bucket has all its records"
	const byItself = whole + ": a live broker takes it over by itself"
	canFence := s.canFence()
	switch {
	case unwritable.In(s.Image).TakeOver(p, s.Image.Brokers, "", 0) == p:
		return whole + ", but " + s.whyNoSuccessor(p)
	case s.isBucketDown():
		return byItself + " once the bucket responds"
	case s.hasStopped(p):
		return byItself + " within varve.takeover.after.ms"
	case canFence == nil:
		return byItself + ", unless the store ignores if-none-match"
	case !*canFence:
		return whole + ", but the store ignores if-none-match; " +
			s.adviseUnclean(topic, p, "make sure that its brokers are dead, and go on from the bucket")
	}
	return byItself
}

// adviseUnclean returns purpose with the command of an unclean election, or else what keeps that from working.
func (s State) adviseUnclean(topic string, p *metadata.Partition, purpose string) string {
	if unwritable.In(s.Image).ElectUnclean(p, s.Image.Brokers, 1, 0).Leader == metadata.NoBroker {
		return "an unclean election would fail, because " + s.whyNoSuccessor(p)
	}
	return fmt.Sprintf("%s with `varve cluster partitions elect %s -p %d --unclean`", purpose, topic,
		p.TopicPartition.Partition)
}

// whyNoSuccessor says why an election for p has found no broker.
func (s State) whyNoSuccessor(p *metadata.Partition) string {
	set := unwritable.In(s.Image)
	var causes []string
	for _, id := range slices.Sorted(maps.Keys(s.Image.Brokers)) {
		switch b := s.Image.Brokers[id]; {
		case b.Fenced:
		case b.InShutdown:
			causes = append(causes, fmt.Sprintf("broker %d is still shutting down", id))
		case set.Bucket(b) == unwritable.NoBucket:
			causes = append(causes, explainNoBucket(id))
		case !set.CanWrite(p, b):
			causes = append(causes, fmt.Sprintf("broker %d cannot write to its disk", id))
		}
	}
	if len(causes) == 0 {
		return "no broker is live: start one"
	}
	return "no broker can lead it: " + strings.Join(causes, ", ")
}

func explainNoBucket(id metadata.BrokerID) string {
	return fmt.Sprintf("broker %d cannot write to the bucket", id)
}

// hasStopped reports whether the in-sync replicas of p were shut down. Then a takeover usually needs no fence.
func (s State) hasStopped(p *metadata.Partition) bool {
	return !slices.ContainsFunc(p.ISR, func(id metadata.BrokerID) bool {
		b := s.Image.Brokers[id]
		return b == nil || !b.InShutdown
	})
}

// isBucketDown reports whether brokers have probed the bucket for this report, and all have failed.
func (s State) isBucketDown() bool {
	failed := false
	for _, facts := range s.Facts {
		if facts == nil || facts.Bucket == nil {
			continue
		}
		if facts.Bucket.Error == "" {
			return false
		}
		failed = true
	}
	return failed
}

// canFence returns ReplicationFacts.CanFence, or nil if no broker has told it.
func (s State) canFence() *bool {
	for _, facts := range s.Facts {
		if facts != nil && facts.Replication != nil && facts.Replication.CanFence != nil {
			return facts.Replication.CanFence
		}
	}
	return nil
}

// explainYield says what becomes of partitions with the bucket in sync whose leader cannot write, while another
// broker can.
func (s State) explainYield() string {
	if canFence := s.canFence(); canFence != nil && !*canFence {
		return "there is no takeover, because the store ignores if-none-match"
	}
	return "brokers that can write take over its partitions that have the bucket in sync"
}

// checkBucketAccess notes in c the brokers that have reported that they cannot write to the bucket.
func (s State) checkBucketAccess(c *Check) {
	set := unwritable.In(s.Image)
	outcome := s.explainYield()
	if set.FirstReporting(unwritable.HasBucket, s.Image.Brokers) == metadata.NoBroker {
		outcome = "its partitions stay, because no other broker reports that it can"
	}

	for _, id := range slices.Sorted(maps.Keys(s.Image.Brokers)) {
		if set.Bucket(s.Image.Brokers[id]) == unwritable.NoBucket {
			c.add(Failing, "%s: %s", explainNoBucket(id), outcome)
		}
	}
}
