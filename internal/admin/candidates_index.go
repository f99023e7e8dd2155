package admin

import (
	"context"
	"errors"
	"fmt"

	"varve/internal/client/kafkaops"
)

// NewIndex returns the index that asks Service.Candidates through call. Each look-up is one call, about the topic of
// the first span.
func NewIndex(call func(context.Context, CandidatesRequest) (*CandidatesPage, error)) kafkaops.Index {
	return func(ctx context.Context, search kafkaops.Search, spans []kafkaops.Span) ([]kafkaops.Candidates, error) {
		req := CandidatesRequest{Topic: spans[0].Topic, Keys: search.Keys, SchemaKeys: search.SchemaKeys}
		if since := search.Times.Since; !since.IsZero() {
			req.Since = new(since.UnixMilli())
		}
		if until := search.Times.Until; !until.IsZero() {
			req.Until = new(until.UnixMilli())
		}
		found := make([]kafkaops.Candidates, len(spans))
		asked := map[int32]*kafkaops.Candidates{}
		for i, span := range spans {
			found[i].Next = span.First
			if span.Topic == req.Topic && len(asked) < maxIndexPartitions {
				req.Partitions = append(req.Partitions, PartitionRange{span.Partition, span.First, span.End})
				found[i].Next, asked[span.Partition] = span.End, &found[i]
			}
		}

		page, err := call(ctx, req)
		if err != nil {
			return nil, err
		}
		if page == nil || page.TopicID != spans[0].TopicID {
			return nil, fmt.Errorf("the admin API has another topic of the name %s", req.Topic)
		}
		for _, r := range page.Ranges {
			if c := asked[r.Partition]; c != nil {
				c.Ranges = append(c.Ranges, kafkaops.Candidate{First: r.First, End: r.End, Indexed: !r.Unknown})
			}
		}
		for _, r := range page.Remaining {
			if c := asked[r.Partition]; c != nil {
				c.Next = min(c.Next, r.First)
			}
		}
		for i, span := range spans {
			if found[i].Next > span.First {
				return found, nil
			}
		}
		return nil, errors.New("the admin API has looked up no offsets")
	}
}

// maxIndexPartitions keeps a request below the API's limit on bodies.
const maxIndexPartitions = 500
