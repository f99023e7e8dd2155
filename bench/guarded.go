package main

import (
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const aboutGuarded = "batches of 256 KiB (MB/s) and single records (acks/s) on two `varve broker`s that run side by " +
	"side. The guarded one has a login by SCRAM-SHA-512, an authorizer with 10,000 ACLs, quotas for the client and " +
	"an audit log; the open one has none of these. In each measure a connection writes to one topic, and remembers " +
	"that it may: acl-check has the cost of a decision. The brokers take turns of 16 MB or 25 ms: rates are those of " +
	"the median turn, and \"% of open\" is that of the median pair of turns. CPU is the broker's for a request, over " +
	"all turns"

const (
	produceTurn = 16 // requests of each connection: about 16 MB of all four
	acksTurn    = 25 * time.Millisecond
)

// A guardedLoad is work that brokers do in turns.
type guardedLoad struct {
	topic             string
	partitions, conns int
	// unit names the rate, and perRequest is how much of the unit one request is.
	unit       string
	perRequest float64
	// turn has connection number n do its part of a turn, and returns how many requests that was.
	turn func(c *client, n int) (requests int, err error)
}

// guarded measures two loads on two brokers, and compares the first with the second.
func guarded(both []*run) ([]figures, error) {
	f := []figures{{}, {}}
	for _, l := range []guardedLoad{produceLoad(), acksLoad()} {
		sides, err := l.compare(both)
		if err != nil {
			return nil, err
		}
		for i, s := range sides {
			f[i][l.unit] = median(s.rates) * l.perRequest
			f[i][l.unit+": CPU µs"] = s.cpu * 1e6 / float64(s.requests)
		}
		f[0][l.unit+": % of open"] = medianPercent(sides[0].rates, sides[1].rates)
	}
	return f, nil
}

// produceLoad saturates the broker with large batches.
func produceLoad() guardedLoad {
	batch := newBatch(bigBatch)
	l := guardedLoad{topic: "bench", partitions: 8, conns: 4, unit: "MB/s", perRequest: float64(len(batch)) / 1e6}

	// A connection writes correlation ids into its frames, so each has its own.
	frames := make([][][]byte, l.conns)
	for n := range frames {
		frames[n] = alone("", l.partitions)[0].frames(l.topic, batch)
	}
	l.turn = func(c *client, n int) (int, error) {
		return produceTurn, c.pipeline(5, produceTurn, func(i int) []byte { return frames[n][(i+n)%l.partitions] }, nil)
	}
	return l
}

// acksLoad has many producers with one record in flight each.
func acksLoad() guardedLoad {
	l := guardedLoad{topic: "bench-acks", partitions: 64, conns: 64, unit: "acks/s", perRequest: 1}
	frames := alone("", l.partitions)[0].frames(l.topic, newBatch(1))
	l.turn = func(c *client, n int) (int, error) {
		times, err := c.produceUntil(frames[n], time.Now().Add(acksTurn))
		return len(times), err
	}
	return l
}

// A side is what one of two brokers has done in its turns.
type side struct {
	rates    []float64 // requests per second, of each turn
	requests int64     // of all turns
	cpu      float64   // seconds of the broker
}

// compare gives both brokers the load in turns.
func (l guardedLoad) compare(both []*run) (sides [2]side, err error) {
	// Connections last for all turns: a login belongs to none of them.
	var conns [2][]*client
	for i, r := range both {
		if err := createTopic(r.addr, l.topic, l.partitions, r.system.topic); err != nil {
			return sides, err
		}
		for range l.conns {
			c, err := dial(r.data())
			if err != nil {
				return sides, err
			}
			defer c.Close()
			conns[i] = append(conns[i], c)
		}
	}

	// The first turns make files and fill buffers, and do not count.
	length := both[0].length
	if _, err := l.alternate(conns, length/10); err != nil {
		return sides, err
	}

	// The kernel tells CPU time in steps of 10 ms, which is too coarse for a single turn.
	samples := [2]sample{begin(both[0].pid), begin(both[1].pid)}
	sides, err = l.alternate(conns, length)
	for i, s := range samples {
		_, sides[i].cpu = s.end()
	}
	return sides, err
}

// alternate gives turns to the connections of two brokers, for length and then until the last pair
// is complete.
func (l guardedLoad) alternate(conns [2][]*client, length time.Duration) (sides [2]side, err error) {
	end := time.Now().Add(length)
	for turn := 0; turn%2 == 1 || time.Now().Before(end); turn++ {
		var requests atomic.Int64
		var g errgroup.Group
		began := time.Now()
		for n, c := range conns[sideOf(turn)] {
			g.Go(func() error {
				count, err := l.turn(c, n)
				requests.Add(int64(count))
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return sides, err
		}

		s := &sides[sideOf(turn)]
		s.rates = append(s.rates, float64(requests.Load())/time.Since(began).Seconds())
		s.requests += requests.Load()
	}
	return sides, nil
}
