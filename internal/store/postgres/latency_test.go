package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/membership"
	"varve/metadata"
)

// manyPartitions creates topics with 10,000 partitions in all, on three brokers, and returns the
// topics' ids.
func manyPartitions(t *testing.T, s *postgres.Store, topics int) []metadata.TopicID {
	t.Helper()
	for id := range 3 {
		newBroker(metadata.BrokerID(id)).join(t, s)
	}
	assignment := make([][]metadata.BrokerID, 10_000/topics)
	for i := range assignment {
		first := metadata.BrokerID(i % 3)
		assignment[i] = []metadata.BrokerID{first, (first + 1) % 3, (first + 2) % 3}
	}
	ids := make([]metadata.TopicID, topics)
	for i := range ids {
		ids[i] = topic(t, s, fmt.Sprintf("flights-%d", i), assignment...)
	}
	return ids
}

// unpolled is a store whose changes a publisher can only hear of.
type unpolled struct{ *postgres.Store }

func (unpolled) Version(context.Context) (int64, error) { return 0, errors.New("not in this test") }

// A change reaches the publisher without a poll.
func TestPublisherLoadsWhatIsAnnounced(t *testing.T) {
	s := open(t)
	newBroker(1).join(t, s)
	p := follow(t, membership.NewPublisher(unpolled{s}, nil, nil))
	for _, name := range []string{"flights", "trains", "ships"} {
		id := topic(t, s, name, ids{1})
		await(t, name, func() bool { return p.Image().Topics[id] != nil })
	}
}

// With 160 ms to Postgres and back, a broker joins, becomes the controller and stays a member.
func TestFarFromPostgres(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	url := testpg.URL(t)
	l := newLink(t, url, 80*time.Millisecond)
	m := startMember(t, l.url, newBroker(1).Registration)
	m.eventually(t, "the controller's work", func(im *metadata.Image) bool { return ownsShards(im, 1) })
	s := openURL(t, url)
	until := sessionEnd(t, s, 1)
	await(t, "two more heartbeats", func() bool { return sessionEnd(t, s, 1).Sub(until) > 3*time.Second })
}
