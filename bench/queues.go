package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/internal/test/testshare"
	"varve/internal/test/testwait"
)

const (
	queueRecordSize = 100
	queuePartitions = 4
	resumeTime      = "ms until delivery resumes"
)

// queues are the measures of share groups. The first has the most requests, which warm a JVM up.
func queues() []measure {
	of := func(name, about string, l load, shown ...string) measure {
		l.queue = true
		return l.measure(name, about, shown...)
	}
	return []measure{
		of("queue-single", "single acknowledgements, 64 members",
			load{turn: queueLoad{topic: "single", members: 64, take: 1, batch: 10}.turn}, perSecond, p99),
		of("queue-batches", "records, 500 at a time, 8 members",
			load{turn: queueLoad{topic: "batches", members: 8, take: 500, batch: 500}.turn}, perSecond),
		of("queue-failover", "`kill -9` of the leader, three replicas",
			load{on: threeBrokers, turn: queueFailover, restarts: true}, resumeTime),
	}
}

// A queueLoad has members work off a backlog.
type queueLoad struct {
	topic   string
	members int
	take    int // records in a fetch
	batch   int // records in a stored batch
}

// Request makes a client a kmsg.Requestor. The caller chooses the version.
func (c *client) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.call(req)
}

// join writes a backlog of so many batches on first use, and returns the sessions of a new group at
// its start. They lack their Leader, and their members live until ctx ends.
func (l queueLoad) join(ctx context.Context, d *deployment, partitions, batches int) ([]testshare.Session, error) {
	batch := newBatchOf(l.batch, queueRecordSize)
	if d.topics[l.topic] == nil {
		targets, err := d.topic(l.topic, partitions, nil)
		if err == nil { // the first broker leads all partitions
			err = saturate(targets[:1], l.topic, 1, 64, batch, int64(batches*len(batch)))
		}
		if err != nil {
			return nil, err
		}
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(d.addr))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, cl.Close)
	group := fmt.Sprint("queue-", d.turns)
	if err := testshare.Configure(ctx, cl, group, testshare.Earliest, "share.assignment.interval.ms=0"); err != nil {
		return nil, err
	}
	sessions := make([]testshare.Session, l.members)
	var g errgroup.Group
	for i := range sessions {
		g.Go(func() error {
			member, err := testshare.Join(ctx, cl, group, l.topic)
			// Kafka walks over all batches within MaxBytes, so a larger limit would slow it down.
			sessions[i] = testshare.Session{Member: member, Partition: int32(i % partitions), MaxRecords: int32(l.take),
				MaxBytes: int32(2 * len(batch)), RecordLimit: l.take < l.batch}
			return err
		})
	}
	return sessions, g.Wait()
}

// turn counts confirmed acknowledgements, until the time is up or a partition's backlog ends.
func (l queueLoad) turn(d *deployment) (figures, error) {
	ctx, cancel := context.WithTimeout(context.Background(), turnTimeout)
	defer cancel()
	perPartition := max(100, int(d.size/1e6)) // batches
	sessions, err := l.join(ctx, d, queuePartitions, queuePartitions*perPartition)
	if err != nil {
		return nil, err
	}
	held := make([]kmsg.ShareFetchResponseTopicPartition, len(sessions))
	for i := range sessions {
		conn, err := dial(d.addr)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		sessions[i].Leader = conn
		if held[i], err = acquire(ctx, &sessions[i]); err != nil {
			return nil, err
		}
	}

	var g errgroup.Group
	var confirmed atomic.Int64
	var drained atomic.Bool
	times := make([]latencies, len(sessions))
	s := begin(family(d.pid)...)
	for i, fetched := range held {
		g.Go(func() (err error) {
			for !drained.Load() && time.Since(s.start) < d.length {
				acks, n := testshare.Accept(fetched)
				// Early enough that no fetch waits at the end of the log.
				if n > 0 && acks[0].LastOffset >= int64((perPartition-l.members)*l.batch) {
					drained.Store(true)
				}
				sent := time.Now()
				if fetched, err = sessions[i].Fetch(ctx, acks); err != nil {
					return err
				}
				times[i] = append(times[i], time.Since(sent))
				confirmed.Add(int64(n))
			}
			return nil
		})
	}
	err = g.Wait()
	return s.rates(int(confirmed.Load())).with(slices.Concat(times...)), err
}

// acquire fetches until it gets records.
func acquire(ctx context.Context, s *testshare.Session) (fetched kmsg.ShareFetchResponseTopicPartition, err error) {
	for err == nil && len(fetched.AcquiredRecords) == 0 {
		fetched, err = s.Fetch(ctx, nil)
		err = errors.Join(err, ctx.Err())
	}
	return fetched, err
}

// queueFailover times from the leader's death until another broker has delivered a record and
// confirmed its acknowledgement. The next turn restarts the dead broker.
func queueFailover(d *deployment) (figures, error) {
	ctx, cancel := context.WithTimeout(context.Background(), turnTimeout)
	defer cancel()
	l := queueLoad{topic: "failover", members: 1, take: 1, batch: 1}
	if err := d.cluster.restartDead(); err != nil {
		return nil, err
	}
	sessions, err := l.join(ctx, d, 1, 100)
	if err != nil {
		return nil, err
	}
	var leader *node
	deliver := func() (err error) {
		leader, err = d.cluster.deliverOne(ctx, l.topic, sessions[0])
		return err
	}
	if err := testwait.Retry(faultWait, retryPause, deliver); err != nil {
		return nil, err
	}

	// The time that Kafka's script takes to send a signal must not count.
	killed := time.Now()
	if err := errors.Join(syscall.Kill(leader.pid, syscall.SIGKILL), leader.down(leader.kill)); err != nil {
		return nil, err
	}
	err = testwait.Retry(faultWait, retryPause, deliver)
	return figures{resumeTime: 1000 * time.Since(killed).Seconds()}, err
}

// restartDead starts the brokers that do not run, and waits until all topics are in sync.
func (c *cluster) restartDead() error {
	dead := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.broker != nil })
	if err := runAll(dead); err != nil {
		return err
	}
	return c.await(time.Minute, func(_ *node, cl *client) error {
		md, err := cl.metadata()
		if err != nil {
			return err
		}
		for _, t := range md.Topics {
			for _, p := range t.Partitions {
				if len(p.ISR) < len(p.Replicas) {
					return fmt.Errorf("%s-%d: in sync %v", *t.Topic, p.Partition, p.ISR)
				}
			}
		}
		return nil
	})
}

// deliverOne acquires and accepts a record of a topic with one partition, and returns its leader.
func (c *cluster) deliverOne(ctx context.Context, topic string, s testshare.Session) (*node, error) {
	targets, err := c.led(topic)
	if err != nil {
		return nil, err
	}
	leader := c.nodes[slices.IndexFunc(targets, func(t target) bool { return len(t.partitions) > 0 })]
	conn, err := dial(leader.addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	s.Leader = conn
	fetched, err := acquire(ctx, &s)
	if err == nil {
		acks, _ := testshare.Accept(fetched)
		_, err = s.Fetch(ctx, acks)
	}
	return leader, err
}
