package main

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/internal/test/testwait"
)

const (
	commitGroups     = 50
	commitPartitions = 10 // of each commit
	commitsInFlight  = 8  // of each group: consumers commit again before they are answered
	idleGroups       = 1000
	idleConnections  = 20
	idleBeat         = 3 * time.Second // heartbeat.interval.ms
)

// commits has 50 groups commit 10 partitions each, over and over: an offset counts when the broker
// says that it is kept.
func commits(r *run) (figures, error) {
	if err := createTopic(r.addr, "bench", commitPartitions, r.system.topic); err != nil {
		return nil, err
	}

	// The first commits find coordinators and warm the broker up, and do not count.
	if _, err := commitFor(r.addr, r.length/4); err != nil {
		return nil, err
	}

	// Varve keeps offsets in Postgres, which is a child of `varve dev`: its CPU counts, too.
	s := begin(family(r.pid)...)
	l, err := commitFor(r.addr, r.length)
	wall, cpu := s.end()
	n := float64(len(l) * commitPartitions)
	return figures{"offsets/s": n / wall, "offsets per CPU-s": n / cpu, "p50 ms": l.quantile(.5),
		"p99 ms": l.quantile(.99)}, err
}

func commitFor(addr string, length time.Duration) (latencies, error) {
	var mu sync.Mutex
	var all latencies
	var g errgroup.Group
	until := time.Now().Add(length)
	for i := range commitGroups {
		g.Go(func() error {
			l, err := commitLoop(addr, fmt.Sprint("commits-", i), until)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, l...)
			return err
		})
	}
	return all, g.Wait()
}

// commitFrame is an OffsetCommit v8 of a consumer that is in no group generation.
func commitFrame(group string, offset int64) []byte {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version = 8
	req.Group = group
	req.Generation = -1
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = "bench"
	for i := range commitPartitions {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition = int32(i)
		p.Offset = offset
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return frame(req)
}

// commitLoop commits for one group on one connection, and returns how long each request took.
func commitLoop(addr, group string, until time.Time) (latencies, error) {
	c, err := coordinatorOf(addr, group)
	if err != nil {
		return nil, err
	}
	defer c.Close()

	// Answers come in the order of the requests, so the oldest time in sent belongs to the next
	// answer.
	var l latencies
	var sent []time.Time
	for offset := int64(0); len(sent) > 0 || time.Now().Before(until); {
		if len(sent) < commitsInFlight && time.Now().Before(until) {
			if _, err := c.conn.Write(commitFrame(group, offset)); err != nil {
				return l, err
			}
			sent = append(sent, time.Now())
			offset++
			continue
		}

		// As many requests as may be are on their way: now an answer is due.
		_, body, err := c.receive()
		if err != nil {
			return l, err
		}
		resp := kmsg.NewPtrOffsetCommitResponse()
		resp.SetVersion(8)
		if err := resp.ReadFrom(body[1:]); err != nil {
			return l, err
		}
		if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
			return l, fmt.Errorf("OffsetCommit of %s: %w", group, err)
		}
		l = append(l, time.Since(sent[0]))
		sent = sent[1:]
	}
	return l, nil
}

// coordinatorOf connects to the coordinator of a group. Until there is one it asks again.
func coordinatorOf(addr, group string) (*client, error) {
	c, err := dial(addr)
	if err != nil {
		return nil, err
	}

	var at string
	err = testwait.Retry(30*time.Second, 100*time.Millisecond, func() error {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.Version = 3
		req.CoordinatorKey = group
		resp, err := c.call(req)
		if err != nil {
			return err
		}
		found := resp.(*kmsg.FindCoordinatorResponse)
		if err := kerr.ErrorForCode(found.ErrorCode); err != nil {
			return err
		}

		// A broker names itself as the coordinator before it has read the group's offsets.
		at = fmt.Sprintf("%s:%d", found.Host, found.Port)
		if at == addr && !loaded(c, group) {
			return kerr.CoordinatorLoadInProgress
		}
		return nil
	})
	if err == nil && at == addr {
		return c, nil
	}

	c.Close()
	if err != nil {
		return nil, fmt.Errorf("no coordinator for %s: %w", group, err)
	}
	return dial(at)
}

// pgCommits measures the transactions of Postgres while 100 commits a second come, of 50 groups in
// turn: of groups that one broker coordinates, and of all groups. What the brokers do when there is
// nothing to commit is counted, too.
func pgCommits(r *clusterRun) (figures, error) {
	targets, err := r.replicated()
	if err != nil {
		return nil, err
	}
	var all []*client
	var names []string
	for i := 0; len(all) < commitGroups; i++ {
		names = append(names, fmt.Sprint("steady-", i))
		c, err := coordinatorOf(targets[0].addr, names[i])
		if err != nil {
			return nil, err
		}
		defer c.Close()
		all = append(all, c)
	}

	// steady commits every 10 ms, for the groups of the broker at only, or for all if that is
	// empty. It does not read the answers.
	steady := func(only string, length time.Duration) error {
		start := time.Now()
		for n := 0; time.Since(start) < length; n++ {
			i := n % len(all)
			for only != "" && all[i].conn.RemoteAddr().String() != only {
				i = (i + 1) % len(all)
			}
			sleepUntil(start.Add(time.Duration(n) * 10 * time.Millisecond))
			if _, err := all[i].conn.Write(commitFrame(names[i], int64(n))); err != nil {
				return err
			}
		}
		return nil
	}

	out := figures{}
	for what, only := range map[string]string{"tx/s, one coordinator": targets[0].addr, "tx/s, three": ""} {
		if err := steady(only, statsDelay); err != nil { // what came before is counted then
			return nil, err
		}
		out[what], err = r.transactions(func() error { return steady(only, 2*r.length) })
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// loaded reports whether the coordinator knows what is committed.
func loaded(c *client, group string) bool {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = 8
	req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}}
	resp, err := c.call(req)
	return err == nil && resp.(*kmsg.OffsetFetchResponse).Groups[0].ErrorCode == 0
}

// idle1000 measures what groups cost whose only member sends nothing but heartbeats.
func idle1000(r *run) (figures, error) {
	if err := createTopic(r.addr, "bench", 1, r.system.topic); err != nil {
		return nil, err
	}

	var g errgroup.Group
	var ready sync.WaitGroup
	ready.Add(idleConnections)
	var beats atomic.Int64
	done := make(chan struct{})
	for i := range idleConnections {
		g.Go(func() error { return idleLoop(r.addr, i, ready.Done, &beats, done) })
	}

	// The joins are not measured: the clock starts a while after the last one.
	ready.Wait()
	time.Sleep(r.length / 2)
	before := beats.Load()
	s := begin(r.pid)
	time.Sleep(r.length)
	wall, cpu := s.end()
	rate := float64(beats.Load()-before) / wall
	close(done)
	return figures{"CPU %": 100 * cpu / wall, "heartbeats/s": rate, "RSS MB": rssMB(r.pid)}, g.Wait()
}

// idleLoop is the members of some of the groups, which share a connection.
func idleLoop(addr string, part int, ready func(), beats *atomic.Int64, done <-chan struct{}) error {
	var once sync.Once
	defer once.Do(ready)
	members := make([]*classicMember, idleGroups/idleConnections)
	c, err := coordinatorOf(addr, "idle")
	if err != nil {
		return err
	}
	defer c.Close()

	for i := range members {
		members[i] = &classicMember{c: c, group: fmt.Sprintf("idle-%d-%d", part, i), topic: "bench", partitions: 1}
		if err := members[i].join(); err != nil {
			return err
		}
	}
	once.Do(ready)

	// Their heartbeats are spread over the interval.
	for i := 0; ; i = (i + 1) % len(members) {
		select {
		case <-done:
			return nil
		case <-time.After(idleBeat / time.Duration(len(members))):
		}
		err := members[i].beat()
		if errors.Is(err, kerr.RebalanceInProgress) {
			err = members[i].join()
		}
		if err != nil {
			return err
		}
		beats.Add(1)
	}
}
