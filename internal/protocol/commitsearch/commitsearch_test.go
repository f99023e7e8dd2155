package commitsearch

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

func TestFind(t *testing.T) {
	t.Parallel()
	const has, lacks, away, unread, old, none = 1, 2, 3, 4, 5, metadata.NoBroker
	ask := func(_ context.Context, to metadata.BrokerID, req kmsg.Request) (kmsg.Response, error) {
		resp := kmsg.NewPtrWriteTxnMarkersResponse()
		if to == away {
			return nil, errors.New("refused")
		}
		if to != old {
			Respond(req.(*kmsg.WriteTxnMarkersRequest), resp, func(Query, metadata.TopicPartition) (bool, error) {
				if to == unread {
					return false, errors.New("not open yet")
				}
				return to == has, nil
			})
		}
		return resp, nil
	}

	for _, test := range []struct {
		topic        string
		leaders      []metadata.BrokerID
		found, fails bool
	}{
		{"t", []metadata.BrokerID{none, away, unread, lacks, has}, true, false},
		{"t", []metadata.BrokerID{lacks, old}, false, false},
		{"t", []metadata.BrokerID{lacks, none}, false, true},
		{"t", []metadata.BrokerID{lacks, away}, false, true},
		{"t", []metadata.BrokerID{lacks, unread}, false, true},
		{metadata.HiddenPrefix, []metadata.BrokerID{none}, false, false},
		{metadata.HiddenPrefix, []metadata.BrokerID{has}, true, false},
	} {
		topic := &metadata.Topic{Name: test.topic}
		for _, leader := range test.leaders {
			topic.Partitions = append(topic.Partitions, &metadata.Partition{Leader: leader})
		}
		im := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{topic.ID: topic}}
		found, err := Find(t.Context(), im, ask, metadata.Producer{ID: 7}, 0)
		if found != test.found || (err != nil) != test.fails {
			t.Errorf("%+v: %t, %v", test, found, err)
		}
	}
}
