// Package commitsearch asks the leaders of all partitions for the commit marker of a transaction whose
// decision a restore has lost. The backup need not know its participants either.
package commitsearch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
	"varve/metadata"
)

// A Query asks a broker whether one of Partitions has the commit of a producer's epoch.
type Query struct {
	Producer metadata.Producer
	// Age is about how long ago the producer was last active, at most.
	Age        time.Duration
	Partitions []metadata.TopicPartition
}

type result struct {
	Found bool
	Error string `json:",omitempty"`
}

// Ask sends a request to a broker, and returns its response.
type Ask func(context.Context, metadata.BrokerID, kmsg.Request) (kmsg.Response, error)

// Find reports whether any partition has the commit. It fails if none has it, and one could not be searched.
// Offline partitions of deleted topics do not count, so that deleting a topic ends the wait for it.
func Find(ctx context.Context, im *metadata.Image, ask Ask, p metadata.Producer, age time.Duration) (bool, error) {
	var failed error
	led := map[metadata.BrokerID][]metadata.TopicPartition{}
	for _, topic := range im.Topics {
		for _, partition := range topic.Partitions {
			if partition.Leader != metadata.NoBroker {
				led[partition.Leader] = append(led[partition.Leader], partition.TopicPartition)
			} else if topic.IsVisible() {
				failed = fmt.Errorf("%s-%d has no leader", topic.Name, partition.Partition)
			}
		}
	}

	for leader, partitions := range led {
		found, err := Query{p, age, partitions}.send(ctx, ask, leader)
		if found {
			return true, nil
		}
		if err != nil {
			failed = fmt.Errorf("broker %d: %w", leader, err)
		}
	}
	if failed != nil {
		return false, fmt.Errorf("another partition may have the commit of producer %d: %w", p.ID, failed)
	}
	return false, nil
}

// send returns false for a broker of an earlier release, which ignores the query.
func (q Query) send(ctx context.Context, ask Ask, to metadata.BrokerID) (found bool, err error) {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.SetVersion(1)
	encode(&req.UnknownTags, q)
	resp, err := ask(ctx, to, req)
	if err != nil {
		return false, err
	}

	var r result
	if _, err = decode(&resp.(*kmsg.WriteTxnMarkersResponse).UnknownTags, &r); r.Error != "" {
		err = errors.New(r.Error)
	}
	return r.Found, err
}

// Respond adds the result to resp if req has a Query. search reads the log of one partition.
func Respond(req *kmsg.WriteTxnMarkersRequest, resp *kmsg.WriteTxnMarkersResponse,
	search func(Query, metadata.TopicPartition) (bool, error)) {
	var q Query
	present, err := decode(&req.UnknownTags, &q)
	if !present {
		return
	}
	if err != nil {
		encode(&resp.UnknownTags, result{Error: err.Error()})
		return
	}

	var r result
	for _, tp := range q.Partitions {
		if r.Found, err = search(q, tp); r.Found {
			break
		}
		if err != nil {
			r.Error = fmt.Sprintf("%s: %v", tp, err)
		}
	}
	encode(&resp.UnknownTags, r)
}

func encode(tags *kmsg.Tags, v any) {
	_ = protocol.CommitSearch.SetJSON(tags, v) // both types can be encoded
}

func decode(tags *kmsg.Tags, v any) (present bool, err error) {
	if !protocol.CommitSearch.In(tags) {
		return false, nil
	}
	return true, protocol.CommitSearch.GetJSON(tags, v)
}
