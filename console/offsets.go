package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/kafkaerr"
	"varve/metadata"
)

// What ListOffsets takes in the place of a time.
const (
	latest        = -1
	earliest      = -2
	newestRecord  = -3
	earliestLocal = -4
)

// A place names a partition.
type place struct {
	Topic     string
	Partition int32
}

// A partition is what a broker tells clients of one.
type partition struct {
	place
	topicID       metadata.TopicID
	Leader        int32 // -1: none
	Replicas, ISR []int32
}

func (p partition) topicPartition() metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: p.topicID, Partition: p.Partition}
}

// partitionsOf returns the partitions of a topic in a broker's answer, by number.
func partitionsOf(t *kmsg.MetadataResponseTopic) []partition {
	var all []partition
	for _, p := range t.Partitions {
		all = append(all, partition{place: place{*t.Topic, p.Partition}, topicID: t.TopicID, Leader: p.Leader,
			Replicas: p.Replicas, ISR: p.ISR})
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

// A listedOffset is a leader's answer about one partition.
type listedOffset struct {
	offset    int64 // unknown: no record is that new
	timestamp int64
	err       error
}

// listed has an entry for each partition that was asked for.
type listed map[place]listedOffset

// at returns the offset in a partition, or unknown.
func (l listed) at(p place) int64 {
	if found, asked := l[p]; asked && found.err == nil {
		return found.offset
	}
	return unknown
}

// listOffsets asks the leaders of partitions for the offsets at a time in ms, or at one of the
// constants above. It asks each leader once, so that a partition in trouble does not hold up the
// page. With committed, a partition ends where its first open transaction begins.
func (v *visit) listOffsets(partitions []partition, timestamp int64, committed bool) listed {
	all := listed{}
	requests := map[int32]*kmsg.ListOffsetsRequest{}
	for _, p := range partitions {
		all[p.place] = listedOffset{err: kerr.LeaderNotAvailable}
		if p.Leader < 0 {
			continue
		}
		if requests[p.Leader] == nil {
			requests[p.Leader] = kmsg.NewPtrListOffsetsRequest()
			requests[p.Leader].IsolationLevel = isolationLevel(committed)
		}
		addLookUp(requests[p.Leader], p.place, timestamp)
	}

	// A look-up by time may have to wait for the bucket. The others are answered at once.
	patience := brokerTime
	if timestamp >= 0 {
		patience = pageTime
	}
	ctx, cancel := context.WithTimeout(v.ctx, patience)
	defer cancel()

	var noting sync.Mutex
	var asking sync.WaitGroup
	for leader, request := range requests {
		asking.Go(func() {
			answer, err := request.RequestWith(ctx, v.broker(leader))
			noting.Lock()
			defer noting.Unlock()
			all.note(request, answer, err)
		})
	}
	asking.Wait()
	return all
}

// broker returns the broker with an id. For this broker it uses the connection that is open.
func (v *visit) broker(id int32) kmsg.Requestor {
	if id == v.console.cfg.Broker {
		return v.here
	}
	return v.client.Broker(int(id))
}

func isolationLevel(committed bool) int8 {
	if committed {
		return 1
	}
	return 0
}

// addLookUp adds a partition to a request. The partitions of a topic have to come in a row.
func addLookUp(request *kmsg.ListOffsetsRequest, p place, timestamp int64) {
	if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != p.Topic {
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
	}

	lookUp := kmsg.NewListOffsetsRequestTopicPartition()
	lookUp.Partition = p.Partition
	lookUp.Timestamp = timestamp
	topic := &request.Topics[len(request.Topics)-1]
	topic.Partitions = append(topic.Partitions, lookUp)
}

// note enters the answer to a request, or err for all of its partitions.
func (l listed) note(request *kmsg.ListOffsetsRequest, answer *kmsg.ListOffsetsResponse, err error) {
	if err != nil {
		for _, t := range request.Topics {
			for _, p := range t.Partitions {
				l[place{t.Topic, p.Partition}] = listedOffset{err: err}
			}
		}
		return
	}

	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			l[place{t.Topic, p.Partition}] = listedOffset{p.Offset, p.Timestamp, kerr.ErrorForCode(p.ErrorCode)}
		}
	}
}

// An extent is where a partition begins and ends. Both are unknown if err is set.
type extent struct {
	Start, End int64
	err        error
}

// Records returns how many offsets the partition has, or unknown.
func (e extent) Records() int64 {
	if e.err != nil {
		return unknown
	}
	return max(e.End-e.Start, 0)
}

// extents asks where partitions begin and end.
func (v *visit) extents(partitions []partition, committed bool) map[place]extent {
	var starts listed
	var asking sync.WaitGroup
	asking.Go(func() { starts = v.listOffsets(partitions, earliest, committed) })
	ends := v.listOffsets(partitions, latest, committed)
	asking.Wait()

	all := map[place]extent{}
	for at, end := range ends {
		all[at] = extent{Start: starts[at].offset, End: end.offset}
		if err := cmp.Or(end.err, starts[at].err); err != nil {
			all[at] = extent{Start: unknown, End: unknown, err: err}
		}
	}
	return all
}
