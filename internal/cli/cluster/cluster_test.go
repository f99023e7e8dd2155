package cluster

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/admin/health"
	"varve/metadata"
)

// state makes a cluster of brokers 1 to 3 with one topic of one partition; change spoils it.
func state(change func(s *health.State, p *metadata.Partition)) health.State {
	im := &metadata.Image{Version: 7, Controller: 1, Brokers: map[metadata.BrokerID]*metadata.Broker{},
		Topics: map[metadata.TopicID]*metadata.Topic{}}
	p := &metadata.Partition{Leader: 1, Replicas: []metadata.BrokerID{1, 2, 3}, ISR: []metadata.BrokerID{1, 2, 3}}
	for id := metadata.BrokerID(1); id <= 3; id++ {
		dir := uuid.UUID{byte(id)}
		im.Brokers[id] = &metadata.Broker{ID: id, Host: "host", Port: 9092, Dirs: []metadata.DirID{dir}}
		p.Dirs = append(p.Dirs, dir)
	}
	t := &metadata.Topic{ID: uuid.UUID{9}, Name: "orders", Partitions: []*metadata.Partition{p}}
	im.Topics[t.ID] = t
	ended := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := health.State{Image: im, ControllerLive: true, MinISR: func(map[string]string) int { return 2 },
		Sessions: map[metadata.BrokerID]time.Time{1: ended, 2: ended, 3: ended}}
	change(&s, p)
	return s
}

// TestPrintReport shows what people read, and that only the first partitions are explained unless
// all are asked for.
func TestPrintReport(t *testing.T) {
	t.Parallel()
	// One broker of three is fenced, and 30 partitions lack it.
	r := health.Evaluate(state(func(s *health.State, p *metadata.Partition) {
		s.Image.Brokers[2].Fenced = true
		p.ISR = []metadata.BrokerID{1, 3}
		t := s.Image.Topics[uuid.UUID{9}]
		for i := int32(1); i < 30; i++ {
			next := *p
			next.TopicPartition.Partition = i
			t.Partitions = append(t.Partitions, &next)
		}
	}))

	var some, all bytes.Buffer
	if err := PrintReport(&some, r, false); err != nil {
		t.Fatal(err)
	}
	if err := PrintReport(&all, r, true); err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{"controller: broker 1\n",
		"2       host:9092  -     0      30        fenced since 2026-01-02T03:04:05Z\n",
		"partitions: 30, leaderless 0, under min ISR 0, under-replicated 30, being reassigned 0\n",
		"orders-0 is under-replicated (leader 1, ISR [1 3] of [1 2 3]): broker 2 is fenced since " +
			"2026-01-02T03:04:05Z: start it\n",
		"and 10 more: --all explains them\nnot healthy\n"} {
		if !strings.Contains(some.String(), want) {
			t.Errorf("no %q in\n%s", want, some.String())
		}
	}
	if n := strings.Count(all.String(), "orders-"); n != 30 {
		t.Errorf("--all explains %d of 30", n)
	}
}
