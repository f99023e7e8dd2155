package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/kafkaops"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// partition is short for what nearly every page is about.
type partition = kafkaops.PartitionInfo

func topicPartition(p partition) metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: p.TopicID, Partition: p.Partition}
}

// partitionsOf returns the partitions of a topic in a broker's answer, by number.
func partitionsOf(t *kmsg.MetadataResponseTopic) []partition {
	var all []partition
	for _, p := range t.Partitions {
		name := kafkaops.PartitionName{Topic: *t.Topic, Partition: p.Partition}
		all = append(all, partition{PartitionName: name, TopicID: t.TopicID, Leader: p.Leader, Replicas: p.Replicas,
			ISR: p.ISR})
	}
	slices.SortFunc(all, func(a, b partition) int { return cmp.Compare(a.Partition, b.Partition) })
	return all
}

// askForTopics returns what this broker tells the person of some topics, or of all if names is nil.
func (v *visit) askForTopics(names []string) ([]kmsg.MetadataResponseTopic, error) {
	request := kmsg.NewPtrMetadataRequest()
	if names != nil {
		request.Topics = []kmsg.MetadataRequestTopic{}
	}
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}

	answer, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(answer.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return t.Topic == nil || t.ErrorCode != 0 || !v.may(toDescribe, onTopic(*t.Topic))
	}), nil
}

// topic returns the partitions of the topic in the address, if the person has the right to describe
// it, and each further one of rights.
func (v *visit) topic(rights ...kmsg.ACLOperation) ([]partition, error) {
	return v.topicNamed(v.r.PathValue("topic"), rights...)
}

// topicNamed is topic for any name.
func (v *visit) topicNamed(name string, rights ...kmsg.ACLOperation) ([]partition, error) {
	for _, right := range append([]kmsg.ACLOperation{toDescribe}, rights...) {
		if err := v.require(right, onTopic(name)); err != nil {
			return nil, err
		}
	}

	found, err := v.askForTopics([]string{name})
	if err != nil {
		return nil, err
	}
	if len(found) == 0 || len(found[0].Partitions) == 0 {
		return nil, &problem{http.StatusNotFound, fmt.Sprintf("There is no topic %q. If it was deleted lately, the "+
			"page Deleted has it.", kafkaerr.Shorten(name))}
	}
	return partitionsOf(&found[0]), nil
}

// chosen returns the partition that the field partition names, or all if the field is empty.
func (v *visit) chosen(all []partition) ([]partition, error) {
	number, err := v.number("partition", unknown)
	switch {
	case err != nil || number == unknown:
		return all, err
	case number >= int64(len(all)):
		return nil, badInput("There is no partition %d. The topic has the partitions 0 to %d.", number, len(all)-1)
	}
	return all[number : number+1], nil
}

// broker returns the broker with an id. For this broker it uses the connection that is open.
func (v *visit) broker(id int32) kmsg.Requestor {
	if id == v.console.cfg.Broker {
		return v.here
	}
	return v.client.Broker(int(id))
}

// listOffsets asks each leader once, so that a partition in trouble does not hold up the page.
func (v *visit) listOffsets(partitions []partition, timestamp int64, committed bool) kafkaops.ListedOffsets {
	timeout := brokerTime
	if timestamp >= 0 { // a look-up by time may have to wait for the bucket
		timeout = pageTime
	}
	ctx, cancel := context.WithTimeout(v.ctx, timeout)
	defer cancel()
	return kafkaops.ListOffsets(ctx, v.broker, partitions, timestamp, committed)
}

// logRanges asks each leader once where its partitions begin and end.
func (v *visit) logRanges(partitions []partition, committed bool) map[kafkaops.PartitionName]kafkaops.LogRange {
	ctx, cancel := context.WithTimeout(v.ctx, brokerTime)
	defer cancel()
	return kafkaops.LogRanges(ctx, v.broker, partitions, committed)
}

func (v *visit) logRange(p partition, committed bool) kafkaops.LogRange {
	return v.logRanges([]partition{p}, committed)[p.PartitionName]
}

// compaction returns that of a topic, as far as the person may know it.
func (v *visit) compaction(ctx context.Context, topic string) kafkaops.Compaction {
	if !v.may(toDescribeConfigs, onTopic(topic)) { // asking would put a denial into the audit log
		return kafkaops.AssumedCompaction()
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTime)
	defer cancel()
	return kafkaops.DescribeCompaction(ctx, v.client, topic)[topic]
}

// maxEmptyResponses is after how many responses without records the console gives up.
const maxEmptyResponses = 8

// fetch reads about maxBytes of a partition, and waits some seconds for the bucket.
func (v *visit) fetch(p partition, offset int64, maxBytes int32, committed bool) (got kafkaops.Fetched, err error) {
	options := kafkaops.FetchOptions{Offset: offset, MaxBytes: maxBytes, Committed: committed, Limits: v.limits()}
	for range maxEmptyResponses {
		if got, err = kafkaops.Fetch(v.ctx, v.broker(p.Leader), p, options); !errors.Is(err, kafkaops.ErrNoRecords) {
			break
		}
	}
	return got, err
}

func (v *visit) limits() *kafkaops.Limits {
	return &kafkaops.Limits{Decompressor: v.client.OptValue(kgo.WithDecompressor).(kgo.Decompressor),
		Memory: v.console.cfg.Memory}
}
