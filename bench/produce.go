package main

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// A target is a broker and the partitions that it leads.
type target struct {
	addr       string
	partitions []int32
}

// alone is the target of a broker that leads all partitions.
func alone(addr string, partitions int) []target {
	t := target{addr: addr}
	for p := range partitions {
		t.partitions = append(t.partitions, int32(p))
	}
	return []target{t}
}

// share is the part of all partitions that targets[i] leads.
func share(targets []target, i int) float64 {
	all := 0
	for _, t := range targets {
		all += len(t.partitions)
	}
	return float64(len(targets[i].partitions)) / float64(all)
}

// frames are produce requests of one batch each, one for each partition of t.
func (t target) frames(topic string, batch []byte) [][]byte {
	frames := make([][]byte, len(t.partitions))
	for i, p := range t.partitions {
		frames[i] = produceFrame(topic, p, batch)
	}
	return frames
}

// saturate produces total bytes of batches with acks=all over conns connections to each target,
// each with up to inflight requests on their way, round robin over the target's partitions.
func saturate(targets []target, topic string, conns, inflight int, batch []byte, total int64) error {
	var left atomic.Int64
	left.Store(total / int64(len(batch)))
	_, err := saturateWhile(targets, topic, conns, inflight, batch, func() bool { return left.Add(-1) >= 0 })
	return err
}

// saturateWhile is saturate for as long as more returns true. It returns the number of batches.
func saturateWhile(targets []target, topic string, conns, inflight int, batch []byte, more func() bool) (int, error) {
	var g errgroup.Group
	var acknowledged atomic.Int64
	for _, t := range targets {
		for n := range conns {
			g.Go(func() error {
				frames := t.frames(topic, batch)
				return pipeline(t.addr, inflight, math.MaxInt32, func(i int) []byte {
					if !more() {
						return nil
					}
					return staggered(frames, i, n, conns)
				}, func(int) { acknowledged.Add(1) })
			})
		}
	}
	err := g.Wait()
	return int(acknowledged.Load()), err
}

// staggered returns frame i of connection n. Connections begin far apart: otherwise they would
// queue at one partition, and share its syncs.
func staggered(frames [][]byte, i, n, conns int) []byte {
	return frames[(i+n*len(frames)/conns)%len(frames)]
}

// pipeline is client.pipeline on a connection of its own.
func pipeline(addr string, inflight, count int, next func(i int) []byte, answered func(i int)) error {
	c, err := dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.pipeline(inflight, count, next, answered)
}

// pipeline sends count frames, at most inflight unanswered, and checks every answer. answered, when
// set, is called with the index of each answer as it arrives. next may end it early with nil.
func (c *client) pipeline(inflight, count int, next func(i int) []byte, answered func(i int)) error {
	// The sender puts a token into the window for each request, and the receiver takes it out.
	window := make(chan struct{}, inflight)
	sent := make(chan int, inflight)
	var g errgroup.Group

	g.Go(func() error {
		defer close(sent)
		for i := range count {
			window <- struct{}{}
			f := next(i)
			if f == nil {
				break
			}
			setCorrelation(f, int32(i))
			if _, err := c.conn.Write(f); err != nil {
				return err
			}
			sent <- i
		}
		return nil
	})
	g.Go(func() error {
		for i := range sent {
			id, body, err := c.receive()
			if err == nil && id != int32(i) {
				err = fmt.Errorf("answer %d arrived as number %d", id, i)
			}
			if err == nil {
				err = produceError(body)
			}
			if err != nil {
				c.Close()
				<-window
				for range sent { // let the sender see the closed connection
					<-window
				}
				return err
			}
			<-window
			if answered != nil {
				answered(i)
			}
		}
		return nil
	})
	return g.Wait()
}

// produceUntil sends a frame again and again, each time when the one before is acknowledged.
func (c *client) produceUntil(frame []byte, end time.Time) (latencies, error) {
	var all latencies
	for sent := time.Now(); sent.Before(end); sent = time.Now() {
		if _, err := c.conn.Write(frame); err != nil {
			return nil, err
		}
		_, body, err := c.receive()
		if err != nil {
			return nil, err
		}
		if err := produceError(body); err != nil {
			return nil, err
		}
		all = append(all, time.Since(sent))
	}
	return all, nil
}

// connectTime is how long paced producers have to connect before their first request is due.
const connectTime = 50 * time.Millisecond

// paced produces at a fixed rate, open loop: a request is due when its time has come, whether the
// ones before were answered or not, and its latency counts from then on (no coordinated omission).
// Each target has four connections and its partitions' share of the rate.
func paced(targets []target, topic string, bytesPerSecond float64, batch []byte, length time.Duration) (latencies,
	error) {
	requests, err := pacedFrom(time.Now().Add(connectTime), targets, topic, bytesPerSecond, batch, length)
	all := make(latencies, len(requests))
	for i, r := range requests {
		all[i] = r.took
	}
	return all, err
}

// replicatedConns is the number of connections to each broker of a cluster. Kafka handles one request of a
// connection at a time, so with few it would mostly wait for followers.
const replicatedConns = 80

// A pacedRequest was due so long after the start, and its answer came so much later.
type pacedRequest struct{ due, took time.Duration }

// pacedFrom is paced for a caller that has to know when each request was due.
func pacedFrom(start time.Time, targets []target, topic string, bytesPerSecond float64, batch []byte,
	length time.Duration) ([]pacedRequest, error) {
	return pacedWith(start, targets, bytesPerSecond/float64(len(batch)), length,
		func(t target, n, conns int) func(int) []byte {
			frames := t.frames(topic, batch)
			return func(i int) []byte { return staggered(frames, i, n, conns) }
		})
}

// pacedWith is pacedFrom for any requests. source returns what makes those of a target's connection n.
func pacedWith(start time.Time, targets []target, requestsPerSecond float64, length time.Duration,
	source func(t target, n, conns int) func(i int) []byte) ([]pacedRequest, error) {
	conns := 4
	if len(targets) > 1 {
		conns = replicatedConns
	}
	var mu sync.Mutex
	var all []pacedRequest
	var g errgroup.Group

	for k, t := range targets {
		perSecond := requestsPerSecond * share(targets, k) / float64(conns) // requests of a connection
		interval := time.Duration(float64(time.Second) / perSecond)
		count := int(length / interval)

		// A longer backlog waits in the client, where it need not be drained after the turn.
		inflight := max(128/conns, 5, int(perSecond/10))
		for n := range conns {
			// The connections of all targets take turns, evenly over an interval.
			offset := time.Duration(n*len(targets)+k) * interval / time.Duration(conns*len(targets))
			due := func(i int) time.Duration { return time.Duration(i)*interval + offset }

			g.Go(func() error {
				next := source(t, n, conns)
				own := make([]pacedRequest, 0, count)
				err := pipeline(t.addr, inflight, count, func(i int) []byte {
					sleepUntil(start.Add(due(i)))
					if time.Since(start) > length+time.Second { // the broker does not sustain the rate
						return nil
					}
					return next(i)
				}, func(i int) { own = append(own, pacedRequest{due(i), time.Since(start) - due(i)}) })

				mu.Lock()
				all = append(all, own...)
				mu.Unlock()
				return err
			})
		}
	}
	err := g.Wait()
	return all, err
}

// latencies are the measured times of single requests.
type latencies []time.Duration

// quantile returns the q quantile in milliseconds.
func (l latencies) quantile(q float64) float64 {
	if len(l) == 0 {
		return 0
	}
	slices.Sort(l)
	return float64(l[min(len(l)-1, int(q*float64(len(l))))]) / 1e6
}
