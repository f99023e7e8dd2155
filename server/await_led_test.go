package server

import (
	"context"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/metadata"
)

// made has the metadata store of a miniature: topics are in the image when it answers, and the
// brokers that are blind hear of them later.
type made struct {
	completeStore
	m *miniature
}

func (a made) CreateTopics(_ context.Context, topics []metadata.NewTopic, _ bool) ([]metadata.CreatedTopic, error) {
	out := make([]metadata.CreatedTopic, len(topics))
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	a.m.nextLocked(func(all map[metadata.TopicID]*metadata.Topic) {
		for i, n := range topics {
			out[i].ID = uuid.New()
			t := &metadata.Topic{ID: out[i].ID, Name: n.Name, Configs: n.Configs}
			for p, replicas := range n.Assignment {
				t.Partitions = append(t.Partitions,
					&metadata.Partition{TopicPartition: metadata.TopicPartition{TopicID: t.ID, Partition: int32(p)},
						Leader: replicas[0], Replicas: replicas, ISR: slices.Clone(replicas),
						Dirs: make([]metadata.DirID, len(replicas))})
			}
			all[t.ID] = t
		}
	})
	return out, nil
}

// creator is a client of a broker that makes topics in m.
func creator(m *miniature) *peer {
	cfg := newBroker(m.t, nil)
	first := m.nodes[1]
	_, addr := startServer(m.t, Config{Self: 1, Image: m.image, Broker: func() *config.Broker { return cfg },
		Store: made{m: m}, Partitions: first.parts, Fetcher: first.server.cfg.Fetcher})
	return dial(m.t, addr)
}

// TestACreationIsAnsweredWhenItsLeadersLead: one partition on each of three brokers, whose disks
// are slow, and each takes a look-up at once.
func TestACreationIsAnsweredWhenItsLeadersLead(t *testing.T) {
	m := newMiniature(t, 3, nil)
	p := creator(m)
	for i := range 10 {
		topic := "new-" + strconv.Itoa(i)
		for _, r := range create(p, false, assigned(topic, []int32{1}, []int32{2}, []int32{3})) {
			checkCode(t, topic, r.ErrorCode, nil, r.ErrorMessage)
		}
		for id := metadata.BrokerID(1); id <= 3; id++ {
			req := endsLedBy(m.image(), id, []newPartitions{{topic: topic}})
			resp := ask[*kmsg.ListOffsetsResponse](dial(t, m.addr(id)), req, 7)
			checkCode(t, topic, resp.Topics[0].Partitions[0].ErrorCode, nil, nil)
		}
	}
}

// TestACreationWaitsForALeaderOnAnotherBroker that hears of the topic late, as over a slow
// connection to Postgres.
func TestACreationWaitsForALeaderOnAnotherBroker(t *testing.T) {
	m := newMiniature(t, 2, nil)
	p := creator(m)
	m.mu.Lock()
	m.mu.blind[2] = true
	m.mu.Unlock()

	answered := make(chan struct{})
	go func() {
		defer close(answered)
		create(p, false, assigned("late", []int32{2}))
	}()

	eventually(t, "the topic", func() bool { return m.image().ByName["late"] != nil })
	select {
	case <-answered:
		t.Error("the creation was answered before broker 2 led the partition")
	case <-time.After(20 * ledPoll):
	}

	m.mu.Lock()
	m.mu.blind[2] = false
	m.nextLocked(func(map[metadata.TopicID]*metadata.Topic) {})
	m.mu.Unlock()
	<-answered
}

// TestABrokerThatIsAwayHoldsNoCreationUp for long: one whose port is closed, and one that accepts
// and is silent.
func TestABrokerThatIsAwayHoldsNoCreationUp(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 1, nil)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { silent.Close() })

	// The port of a client refuses connections, and no other server can get it while that stays.
	closed := dial(t, m.addr(1)).conn.LocalAddr()
	for id, addr := range map[metadata.BrokerID]net.Addr{2: closed, 3: silent.Addr()} {
		m.mu.im.Brokers[id] = &metadata.Broker{ID: id, Epoch: 1, Host: "127.0.0.1",
			Port: int32(addr.(*net.TCPAddr).Port)}
	}

	p := creator(m)
	start := time.Now()
	create(p, false, assigned("new", []int32{1}, []int32{2}, []int32{3}))
	if took := time.Since(start); took >= ledWait {
		t.Errorf("the creation took %v", took)
	}
}

// TestWhatOtherBrokersKnow: a broker that still shows a deleted topic of the same name, or fewer
// partitions, has not heard of what was made.
func TestWhatOtherBrokersKnow(t *testing.T) {
	im := imageOf()
	addTopic(im, "a", 1, 1)
	addTopic(im, "a", 1, 1)
	all := []newPartitions{{topic: "a"}, {topic: "deleted meanwhile"}}
	shown := func(id uuid.UUID, partitions int) *kmsg.MetadataResponse {
		rt := kmsg.NewMetadataResponseTopic()
		rt.TopicID = id
		rt.Partitions = make([]kmsg.MetadataResponseTopicPartition, partitions)
		return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{rt}}
	}
	a := im.ByName["a"]
	if !knowsAll(shown(a.ID, len(a.Partitions)), im, all) || knowsAll(shown(a.ID, len(a.Partitions)-1), im, all) ||
		knowsAll(shown(uuid.New(), len(a.Partitions)), im, all) {
		t.Error("want a broker to know a topic by its id and all of its partitions")
	}
}
