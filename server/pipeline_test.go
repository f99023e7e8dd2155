package server

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/test/testwait"
	"varve/metadata"
)

// pad makes a message larger by a tagged field, since strings are limited.
func pad(tags *kmsg.Tags, size int) { tags.Set(99, make([]byte, size)) }

// TestAnswersNotTakenAreBounded: the answers behind one that is waited for, or that the peer does
// not take, cannot pile up: neither many nor large ones.
func TestAnswersNotTakenAreBounded(t *testing.T) {
	for name, c := range map[string]struct{ size, most int }{
		"many":  {10, maxInFlight},
		"large": {1 << 20, 1 + maxHeld>>20},
	} {
		t.Run(name, func(t *testing.T) {
			var started atomic.Int64
			release := make(chan struct{})
			unblock := sync.OnceFunc(func() { close(release) })
			t.Cleanup(unblock)
			swapHandler(t, kmsg.DescribeCluster, func(context.Context, *Server, *request) reply {
				resp := kmsg.NewPtrDescribeClusterResponse()
				pad(&resp.UnknownTags, c.size)
				if started.Add(1) == 1 {
					return later(func(context.Context) reply {
						<-release
						return answer(resp)
					})
				}
				return answer(resp)
			})

			_, addr := startServer(t, Config{})
			p := dial(t, addr)
			var corrs []int32
			for range 3 * c.most {
				corrs = append(corrs, p.send(kmsg.NewPtrDescribeClusterRequest()))
			}

			eventually(t, "requests", func() bool { return started.Load() >= int64(c.most) })
			testwait.Throughout(t, 50*time.Millisecond, fmt.Sprintf("%d requests at most are started", c.most),
				func() bool { return started.Load() <= int64(c.most) })

			unblock()
			for _, corr := range corrs {
				p.receive(kmsg.NewPtrDescribeClusterRequest(), corr)
			}
		})
	}
}

// TestSlowClientsGetLargeAnswers: a client with a slow line may take longer for an answer than
// connections may be idle, as long as it takes something.
func TestSlowClientsGetLargeAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, part = 16 << 20, 1 << 20
		release := make(chan struct{})
		asked := 0
		swapHandler(t, kmsg.DescribeCluster, func(context.Context, *Server, *request) reply {
			asked++
			resp := kmsg.NewPtrDescribeClusterResponse()
			if asked == 1 {
				return later(func(context.Context) reply {
					<-release
					return answer(resp)
				})
			}
			pad(&resp.UnknownTags, size)
			return answer(resp)
		})

		// The large answer waits for its turn, and nothing more is read then.
		p := connect(t)
		req := kmsg.NewPtrDescribeClusterRequest()
		small := p.send(req)
		p.send(req)
		synctest.Wait()
		close(release)
		p.receive(req, small)
		for got := 0; got < size; got += part {
			if _, err := io.CopyN(io.Discard, p.conn, part); err != nil {
				t.Fatalf("after %d bytes: %v", got, err)
			}
			pass(defaultIdle / 3)
		}
	})
}

// TestProducesGiveTheirMemoryBack: what is appended and waits for its acknowledgement holds no
// memory, so it does not keep the next from being appended.
func TestProducesGiveTheirMemoryBack(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, map[string]string{"replica.lag.time.max.ms": "600000"})
	id := m.create("t", 1, nil, 1, 2)
	leader := m.leader(id, 0)
	m.nodes[2].disk.Lock() // the follower's, so nothing is acknowledged
	unlock := sync.OnceFunc(m.nodes[2].disk.Unlock)
	t.Cleanup(unlock)

	p := dial(t, m.addr(1))
	const produces, size = 20, 900 << 10
	req := produceOf("t", 0)
	req.TimeoutMillis = int32(testTimeout.Milliseconds())
	var corrs []int32
	for range produces {
		req.Topics[0].Partitions[0].Records = record.NewBuilder().Add(time.Now().UnixMilli(), nil,
			make([]byte, size)).Build()
		corrs = append(corrs, p.send(req))
	}

	eventually(t, "all records in the leader's log", func() bool { return leader.Log().End() == produces })

	unlock()
	for i, corr := range corrs {
		resp := p.receive(req, corr).(*kmsg.ProduceResponse).Topics[0]
		if got := resp.Partitions[0]; resp.Topic != "t" || got.ErrorCode != 0 || got.BaseOffset != int64(i) {
			t.Fatalf("produce %d: %+v", i, resp)
		}
	}
}

// TestUnansweredRequestsKeepNoMemory: a produce with acks=0 that comes behind one that waits does
// not keep its records until its turn.
func TestUnansweredRequestsKeepNoMemory(t *testing.T) {
	var started atomic.Int64
	release := make(chan struct{})
	unblock := sync.OnceFunc(func() { close(release) })
	t.Cleanup(unblock)

	swapHandler(t, kmsg.Produce, func(context.Context, *Server, *request) reply {
		if started.Add(1) == 1 {
			return later(func(context.Context) reply {
				<-release
				return reply{noAnswer: true}
			})
		}
		return reply{noAnswer: true}
	})

	s, addr := startServer(t, Config{})
	p := dial(t, addr)
	for range 2 {
		p.send(produceOf("t", 1000))
	}

	eventually(t, "the second produce to give its memory back", func() bool {
		s.connections.mu.Lock()
		defer s.connections.mu.Unlock()
		for c := range s.connections.all {
			c.answers.mu.Lock()
			defer c.answers.mu.Unlock()
			if last := c.answers.mu.tail; last != nil && last.ready {
				return last.frame == nil
			}
		}
		return false
	})
	unblock()
}

// TestLargeRequestsTakeTurns: what decoding makes of a request without records is much larger than
// itself, so large ones are not decoded side by side.
func TestLargeRequestsTakeTurns(t *testing.T) {
	const peers = 4
	var inside atomic.Int64

	swapHandler(t, kmsg.DescribeConfigs, func(context.Context, *Server, *request) reply {
		inside.Add(1)
		defer inside.Add(-1)
		testwait.Throughout(t, 20*time.Millisecond, "one large request at a time",
			func() bool { return inside.Load() == 1 })
		return answer(kmsg.NewPtrDescribeConfigsResponse())
	})

	_, addr := startServer(t, Config{})
	req := largeDescribe()
	var all sync.WaitGroup
	for range peers {
		p := dial(t, addr)
		all.Go(func() {
			if _, err := p.conn.Write(encode(req, 1)); err != nil {
				t.Error(err)
			}
		})
		t.Cleanup(func() { p.conn.Close() })
		all.Go(func() {
			if _, err := p.conn.Read(make([]byte, 1)); err != nil {
				t.Error(err)
			}
		})
	}

	all.Wait()
}

func largeDescribe() *kmsg.DescribeConfigsRequest {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version = 4
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: topicResource,
		ConfigNames: make([]string, largeControlBytes+1)}}
	return req
}

// TestLargeRequestsOfSlowAPIs: they take turns until they are answered, also where the answer is
// waited for, and hold up no large request of another API: a follower that cannot fetch leaves the
// ISR.
func TestLargeRequestsOfSlowAPIs(t *testing.T) {
	var inside atomic.Int64
	release := make(chan struct{})
	unblock := sync.OnceFunc(func() { close(release) })
	t.Cleanup(unblock)

	// Deletions are answered by their handler, and offsets by a wait: both keep their turn.
	swapHandler(t, kmsg.DeleteTopics, func(context.Context, *Server, *request) reply {
		inside.Add(1)
		<-release
		return answer(kmsg.NewPtrDeleteTopicsResponse())
	})
	swapHandler(t, kmsg.OffsetFetch, func(context.Context, *Server, *request) reply {
		inside.Add(1)
		return later(func(context.Context) reply {
			<-release
			return answer(kmsg.NewPtrOffsetFetchResponse())
		})
	})
	swapHandler(t, kmsg.DescribeConfigs, func(context.Context, *Server, *request) reply {
		return answer(kmsg.NewPtrDescribeConfigsResponse())
	})

	s, addr := startServer(t, Config{})
	offsets := kmsg.NewPtrOffsetFetchRequest()
	offsets.Version = 5
	offsets.Topics = []kmsg.OffsetFetchRequestTopic{{Partitions: make([]int32, largeControlBytes)}}
	deletion := kmsg.NewPtrDeleteTopicsRequest()
	deletion.Version = 4
	deletion.TopicNames = make([]string, largeControlBytes)

	slow := []kmsg.Request{offsets, deletion, offsets}
	peers := make([]*peer, len(slow))
	corrs := make([]int32, len(slow))
	for i, req := range slow {
		peers[i] = dial(t, addr)
		corrs[i] = peers[i].send(req)
		eventually(t, "the first to be handled", func() bool { return inside.Load() >= 1 })
	}

	p := dial(t, addr)
	p.receive(largeDescribe(), p.send(largeDescribe()))
	if n := inside.Load(); n != 1 || len(s.slowSlot) != 1 {
		t.Errorf("%d large requests of slow APIs at a time", n)
	}

	unblock()
	for i, req := range slow {
		peers[i].receive(req, corrs[i])
	}
}

// TestLargeRequestsAreForgottenWhenAnswered: a peer that does not take the answer keeps neither the
// request nor the message in memory.
func TestLargeRequestsAreForgottenWhenAnswered(t *testing.T) {
	var asked weak.Pointer[request]
	var told weak.Pointer[kmsg.DescribeConfigsResponse]
	answered := make(chan struct{})
	swapHandler(t, kmsg.DescribeConfigs, func(_ context.Context, _ *Server, r *request) reply {
		resp := kmsg.NewPtrDescribeConfigsResponse()
		pad(&resp.UnknownTags, 32<<20) // more than the buffers of a connection take
		asked = weak.Make(r)
		told = weak.Make(resp)
		close(answered)
		return answer(resp)
	})

	_, addr := startServer(t, Config{})
	p := dial(t, addr)
	corr := p.send(largeDescribe())

	<-answered
	eventually(t, "request and message to be forgotten", func() bool {
		runtime.GC()
		return asked.Value() == nil && told.Value() == nil
	})
	p.receive(largeDescribe(), corr)
}

// TestLongPollsEndWithTheServer: a consumer that waits for news gets its answer when the broker
// stops, and does not hold it up.
func TestLongPollsEndWithTheServer(t *testing.T) {
	m := newMiniature(t, 1, nil)
	id := m.create("t", 1, nil, 1)
	p := dial(t, m.addr(1))
	s := m.nodes[1].server

	req := kmsg.NewPtrFetchRequest()
	req.Version = 13
	req.ReplicaID = -1
	req.MinBytes = 1
	req.MaxBytes = 1 << 20
	req.MaxWaitMillis = int32(time.Hour.Milliseconds())
	rp := kmsg.NewFetchRequestTopicPartition()
	rp.PartitionMaxBytes = 1 << 20
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{rp}}}

	corr := p.send(req)
	eventually(t, "the long poll", func() bool { return m.nodes[1].parts.Waiters().Len() == 1 })

	s.connections.mu.Lock()
	for c := range s.connections.all {
		c.stop()
	}
	s.connections.mu.Unlock()

	if got := p.receive(req, corr).(*kmsg.FetchResponse); got.ErrorCode != 0 ||
		got.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Errorf("%+v", got)
	}
	p.closed()
}

// TestWhoLeadsAndWhere: who asks a broker that does not lead is told who does, and where that is
// (KIP-951).
func TestWhoLeadsAndWhere(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	id := m.create("t", 1, nil, 1, 2)
	m.partition(2, id, 0)
	p := dial(t, m.addr(2))
	leader := m.image().Brokers[1]

	produce := produceOf("t", 0)
	produce.Topics[0].Partitions[0].Records = record.NewBuilder().Add(1, nil, []byte("v")).Build()
	produced := ask[*kmsg.ProduceResponse](p, produce, 10)
	if hint := produced.Topics[0].Partitions[0].CurrentLeader; hint.LeaderID != 1 || len(produced.Brokers) != 1 ||
		produced.Brokers[0].Port != leader.Port {
		t.Errorf("Produce: leader %+v at %+v", hint, produced.Brokers)
	}

	fetch := kmsg.NewPtrFetchRequest()
	fetch.ReplicaID = -1
	fetch.MaxBytes = 1 << 20
	rt := kmsg.NewFetchRequestTopic()
	rp := kmsg.NewFetchRequestTopicPartition()
	rp.CurrentLeaderEpoch = 0
	rp.PartitionMaxBytes = 1 << 20
	rt.TopicID = id
	rt.Partitions = append(rt.Partitions, rp)
	fetch.Topics = append(fetch.Topics, rt)

	m.change("t", func(p *metadata.Partition) { p.LeaderEpoch++ })
	eventually(t, "the new epoch", func() bool { return m.partition(2, id, 0).LeaderEpoch() == 1 })
	fetched := ask[*kmsg.FetchResponse](p, fetch, 16)
	if hint := fetched.Topics[0].Partitions[0].CurrentLeader; hint.LeaderID != 1 || hint.LeaderEpoch != 1 ||
		len(fetched.Brokers) != 1 || fetched.Brokers[0].Host != leader.Host {
		t.Errorf("Fetch: leader %+v at %+v", hint, fetched.Brokers)
	}
}

// TestAnIdleConnectionKeepsLittleMemory: not the buffer of a large answer that has left.
func TestAnIdleConnectionKeepsLittleMemory(t *testing.T) {
	swapHandler(t, kmsg.DescribeCluster, func(context.Context, *Server, *request) reply {
		resp := kmsg.NewPtrDescribeClusterResponse()
		pad(&resp.UnknownTags, 900<<10)
		return answer(resp)
	})

	s, addr := startServer(t, Config{})
	ask[*kmsg.DescribeClusterResponse](dial(t, addr), kmsg.NewPtrDescribeClusterRequest(), 0)
	eventually(t, "the buffer to be given back", func() bool {
		s.connections.mu.Lock()
		defer s.connections.mu.Unlock()
		for c := range s.connections.all {
			c.answers.mu.Lock()
			defer c.answers.mu.Unlock()
			return !c.answers.mu.writing && cap(c.answers.out.buf) <= 2*flushAbove
		}
		return false
	})
}
