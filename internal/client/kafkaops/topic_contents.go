package kafkaops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
)

// countTimeout is how long a plan counts records. A leader or a bucket that is down must not hold back a change.
const countTimeout = 10 * time.Second

// A recordCount is a number of offsets. Transaction markers and compaction make the number of records lower.
type recordCount struct {
	n   int64
	err error // why n is unknown
}

func (c *recordCount) add(n int64, err error) {
	c.n += n
	if c.err == nil {
		c.err = err
	}
}

func (c recordCount) isZero() bool { return c.n == 0 && c.err == nil }

// of returns the count as the records of something, such as "up to 40 records of topic orders".
func (c recordCount) of(what string) string {
	if c.err != nil {
		return fmt.Sprintf("an unknown number of records of %s (%s)", what, whyUnknown(c.err))
	}
	return fmt.Sprintf("up to %s of %s", textfmt.Count(int(c.n), "record"), what)
}

// whyUnknown is Reason for the middle of a sentence.
func whyUnknown(err error) string {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Message
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "no response in time"
	}
	return err.Error()
}

// isForbidden reports whether the user lacks a permission.
func isForbidden(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) ||
		errors.Is(err, kerr.ClusterAuthorizationFailed)
}

// topicContents has what the leaders say about the records of some topics. Its methods ask for all of them at once.
type topicContents struct {
	client     *kgo.Client
	topics     map[string]TopicInfo
	partitions []PartitionInfo
	logs       map[PartitionName]LogRange
	byTime     map[int64]ListedOffsets // by the argument of ListOffsets
	sizes      map[string]map[int32]PartitionSize
}

func readContents(ctx context.Context, client *kgo.Client, topics []TopicInfo) *topicContents {
	c := &topicContents{client: client, topics: map[string]TopicInfo{}, byTime: map[int64]ListedOffsets{}}
	for _, t := range topics {
		c.topics[t.Name] = t
		c.partitions = append(c.partitions, t.Partitions...)
	}
	c.logs = LogRanges(ctx, Retrying(client), c.partitions, false)
	return c
}

func (c *topicContents) offsetsAt(ctx context.Context, timestamp int64) ListedOffsets {
	if c.byTime[timestamp] == nil {
		c.byTime[timestamp] = ListOffsets(ctx, Retrying(c.client), c.partitions, timestamp, false)
	}
	return c.byTime[timestamp]
}

// all counts the records of a topic.
func (c *topicContents) all(topic string) recordCount {
	count := recordCount{err: c.topics[topic].Err}
	for _, p := range c.topics[topic].Partitions {
		log := c.logs[p.PartitionName]
		count.add(log.Records(), log.Err)
	}
	return count
}

// olderThan counts the records of a topic that precede the first one of a time, in ms. Retention removes no others.
func (c *topicContents) olderThan(ctx context.Context, topic string, timestamp int64) recordCount {
	count := recordCount{err: c.all(topic).err}
	if count.err != nil || timestamp <= 0 {
		return count
	}

	listed := c.offsetsAt(ctx, timestamp)
	for _, p := range c.topics[topic].Partitions {
		log := c.logs[p.PartitionName]
		kept := listed[p.PartitionName]
		if kept.Offset == Unknown {
			kept.Offset = log.End
		}
		count.add(max(kept.Offset-log.Start, 0), kept.Err)
	}
	return count
}

var (
	errNoSize       = errors.New("a leader does not report its size")
	errSizeInBucket = errors.New("their size before compression in the bucket is not known")
)

// beyondSize estimates how many records of a topic do not fit if each partition keeps limit bytes.
func (c *topicContents) beyondSize(ctx context.Context, topic string, limit int64) recordCount {
	count := recordCount{err: c.all(topic).err}
	if count.err != nil {
		return count
	}
	if c.sizes == nil {
		c.sizes = SizesOf(ctx, c.client, c.partitions)
	}

	localStarts := c.offsetsAt(ctx, EarliestLocal)
	for _, p := range c.topics[topic].Partitions {
		size := c.sizes[topic][p.Partition]
		if size.Disk == nil {
			count.add(0, errNoSize)
			continue
		}

		// A partition has at least the bytes of either tier.
		bytes := *size.Disk
		if size.Bucket != nil {
			bytes = max(bytes, *size.Bucket)
		}
		log := c.logs[p.PartitionName]
		localStart := localStarts[p.PartitionName]
		switch {
		case bytes > limit:
			kept := float64(log.Records()) * float64(limit) / float64(bytes)
			count.add(log.Records()-int64(kept), nil)
		case localStart.Err != nil:
			count.add(0, localStart.Err)
		case localStart.Offset > log.Start:
			count.add(0, errSizeInBucket)
		}
	}
	return count
}
