package kafkasource

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/base/wait"
)

const (
	magicAt   = 16 // the position of the format's version in a batch, and in the messages of before
	mostNamed = 20
)

// WholeBatches returns the batches of a fetch, without the last one if that is cut short. The error is for good.
func WholeBatches(fetched []byte) ([]byte, error) {
	rest := fetched
	for len(rest) > magicAt {
		if rest[magicAt] < record.Magic2 {
			return nil, fmt.Errorf("offset %d is in the format of Kafka 0.10, which Varve does not read: "+
				"copy this topic with MirrorMaker 2", record.Batch(rest).BaseOffset())
		}
		_, next, err := record.Split(rest)
		if err != nil {
			break
		}
		rest = next
	}
	return fetched[:len(fetched)-len(rest)], nil
}

// IsOverdue reports whether compaction may have removed tombstones or markers that a copy with this lag needs. Half of
// their time is the margin, because a round of Kafka's cleaner counts that time from its beginning.
func IsOverdue(lag, tombstonesKept time.Duration) bool { return lag > tombstonesKept/2 }

// CheckStill returns an error unless topics are still as they say, and have no open transaction. It updates their
// starts.
func (s Source) CheckStill(ctx context.Context, topics []*Topic) error {
	_, all, err := s.Topics(ctx, namesOf(topics))
	if err == nil {
		err = UpdateBounds(ctx, s, PartitionsOf(all))
	}
	if err != nil {
		return err
	}
	for _, t := range topics {
		now := Find(all, t.Name)
		if now.Err != nil {
			return now.Err
		} else if now.Cluster != t.Cluster || now.ID != t.ID || len(now.Partitions) != len(t.Partitions) {
			return fmt.Errorf("topic %s has got partitions in Kafka, or was made anew: repeat the command", t.Name)
		}
		for i, p := range t.Partitions {
			if err := p.checkSame(now.Partitions[i]); err != nil {
				return fmt.Errorf("topic %s, partition %d: %w", t.Name, i, err)
			}
			p.Start = now.Partitions[i].Start
		}
	}
	return nil
}

func (p *Partition) checkSame(now *Partition) error {
	switch {
	case now.End != p.End:
		return StillWritten(p.End, now.End)
	case now.Stable < now.End:
		return fmt.Errorf("a transaction is open in Kafka since offset %d: let its producer end it, or wait for its "+
			"timeout, and repeat the command", now.Stable)
	case now.Epoch != p.Epoch:
		return fmt.Errorf("it has another leader epoch in Kafka, %d, and its log may differ: repeat the command",
			now.Epoch)
	}
	return nil
}

// StillWritten is the error for a partition whose end has moved.
func StillWritten(from, to int64) error {
	return fmt.Errorf("records still come to Kafka, which has gone from offset %d to %d: stop the producers, and "+
		"repeat the command", from, to)
}

// StillSince returns the time from which no record is known to have come.
func StillSince(topics []*Topic) (since time.Time) {
	for _, p := range PartitionsOf(topics) {
		if p.EndSince.After(since) {
			since = p.EndSince
		}
	}
	return since
}

// AwaitQuiet returns the groups of topics once these have been still for a time. It fails as CheckStill does,
// and unless before is nil, if a group is in use.
func (s Source) AwaitQuiet(ctx context.Context, topics []*Topic, quiet time.Duration, before *Groups,
	say func(string)) (*Groups, error) {
	quietAt := StillSince(topics).Add(quiet)
	if left := time.Until(quietAt); left > 0 {
		say(fmt.Sprintf("watching for %s that no record comes to Kafka", left.Round(time.Second)))
	}
	for {
		if err := s.CheckStill(ctx, topics); err != nil {
			return nil, err
		} else if time.Until(quietAt) <= 0 {
			break
		} else if !wait.Sleep(ctx, min(time.Until(quietAt), time.Second)) {
			return nil, ctx.Err()
		}
	}

	groups, err := s.SettledGroups(ctx, topics)
	if err == nil && before != nil {
		err = groups.checkStopped(before)
	}
	if err != nil {
		return nil, err
	}
	return groups, s.CheckStill(ctx, topics) // reading the groups takes time
}

// SomeOf lists the first ones of names.
func SomeOf(names []string) string {
	if len(names) > mostNamed {
		return fmt.Sprintf("%q and %d more", names[:mostNamed], len(names)-mostNamed)
	}
	return fmt.Sprintf("%q", names)
}

// CheckReadable names the topics that the client may describe, but not read. Kafka tells from version 2.3 on.
func (s Source) CheckReadable(ctx context.Context, topics []*Topic) error {
	req := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true, Topics: []kmsg.MetadataRequestTopic{}}
	for _, t := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &t.Name})
	}
	resp, err := req.RequestWith(ctx, s)
	var denied []string
	for _, t := range cmp.Or(resp, &kmsg.MetadataResponse{}).Topics {
		if t.Topic != nil && t.AuthorizedOperations > 0 && t.AuthorizedOperations&(1<<kmsg.ACLOperationRead) == 0 {
			denied = append(denied, *t.Topic)
		}
	}
	if denied != nil {
		return fmt.Errorf("the source's user lacks the right Read on the topics %s", SomeOf(denied))
	}
	return err
}
