package group

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/wait"
	"varve/internal/test/testpg"
)

// BenchmarkRebalance has a member join a group of 500 members with 2,000 partitions, and leave it
// again, while the others send a heartbeat each second. An operation is one such change, until
// everybody has settled.
func BenchmarkRebalance(b *testing.B) {
	const members, interval = 500, time.Second
	h := newHouse(b, testpg.URL(b))
	h.createTopic(b, "many", 4*members)
	c := h.own(b, nil)
	group := make(benchGroup, members)
	for i := range group {
		group[i] = &benchConsumer{b: b, c: c, id: fmt.Sprintf("member-%03d-%036d", i, i)}
	}
	epoch := func() int32 { return describeConsumerGroup(b, c, "g").Epoch }
	group.beatUntil(members, time.Millisecond)
	group.beatUntil(epoch(), interval/10)

	var took []time.Duration
	for b.Loop() {
		more := &benchConsumer{b: b, c: c, id: "one-more"}
		more.beat()
		took = append(took, group.beatUntil(epoch(), interval)...)
		left := beat(b, c, "g", more.id, leaving)
		if left.ErrorCode != 0 {
			b.Fatal(kerr.ErrorForCode(left.ErrorCode))
		}
		took = append(took, group.beatUntil(epoch(), interval)...)
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Microseconds())/1000, "ms/heartbeat-p50")
	b.ReportMetric(float64(took[len(took)*99/100].Microseconds())/1000, "ms/heartbeat-p99")
}

type benchGroup []*benchConsumer

// beatUntil has all members send heartbeats until they are at an epoch and have what they were
// told. It returns how long each heartbeat took.
func (g benchGroup) beatUntil(epoch int32, pace time.Duration) (took []time.Duration) {
	var mu sync.Mutex
	var work sync.WaitGroup
	for i, m := range g {
		work.Go(func() {
			wait.Sleep(m.c.ctx, pace*time.Duration(i)/time.Duration(len(g)))
			for m.epoch < epoch || m.told != nil {
				d := m.beat()
				mu.Lock()
				took = append(took, d)
				mu.Unlock()
				wait.Sleep(m.c.ctx, pace)
			}
		})
	}
	work.Wait()
	return took
}

// benchConsumer is a member that takes over at once what it is told.
type benchConsumer struct {
	b     *testing.B
	c     *Coordinator
	id    string
	epoch int32
	told  []kmsg.ConsumerGroupHeartbeatRequestTopic // and not yet said; nil: nothing
}

func (m *benchConsumer) beat() time.Duration {
	r := beatRequest("g", m.id, m.epoch)
	if m.epoch == joining {
		r.SubscribedTopicNames = []string{"many"}
	} else {
		r.Topics = m.told
	}
	start := time.Now()
	a := m.c.ConsumerGroupHeartbeat(r, "client", "/1.2.3.4", nil)(m.b.Context())
	took := time.Since(start)
	if a.ErrorCode != 0 {
		m.b.Error(m.id, kerr.ErrorForCode(a.ErrorCode))
	}

	m.epoch = a.MemberEpoch
	m.told = nil
	if a.Assignment != nil {
		m.told = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range a.Assignment.Topics {
			m.told = append(m.told, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID,
				Partitions: t.Partitions})
		}
	}
	return took
}
