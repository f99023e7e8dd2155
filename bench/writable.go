package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testwait"
)

// writableInterval is how often a writableProbe asks each broker, and so the most that its waiting adds to a time.
const writableInterval = 50 * time.Millisecond

var writableValue = []byte("probe")

// A writableProbe finds out when each of some partitions first acknowledges a write. It sends the brokers a batch with
// a wrong checksum, which only a leader looks at, and only then a sound one. Repeated writes would not do: a refusal
// waits for the acknowledgements in the same response, and writing again meanwhile would add to the load.
type writableProbe struct {
	topic  string
	batch  []byte
	finish context.CancelFunc // called when all partitions have acknowledged
	wanted int                // partitions
	tasks  sync.WaitGroup

	mu struct {
		sync.Mutex
		due     map[int32]bool // neither acknowledged nor in flight
		written []probeWrite
	}
}

// A probeWrite is an acknowledged record of a writableProbe. Its value is writableValue.
type probeWrite struct {
	recordPosition
	at time.Time
}

// awaitWritable returns when each partition has acknowledged a record at one of the brokers at addrs, which need not
// run yet. It fails when ctx ends.
func awaitWritable(ctx context.Context, addrs []string, topic string, partitions []int32) ([]probeWrite, error) {
	if len(partitions) == 0 {
		return nil, fmt.Errorf("no partition of %s is to be probed", topic)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	p := &writableProbe{topic: topic, finish: cancel, wanted: len(partitions),
		batch: buildBatch(1, nil, func() []byte { return writableValue })}
	p.mu.due = map[int32]bool{}
	for _, partition := range partitions {
		p.mu.due[partition] = true
	}
	for _, addr := range addrs {
		p.tasks.Go(func() { p.watch(ctx, addr) })
	}
	p.tasks.Wait()

	if missing := p.wanted - len(p.mu.written); missing > 0 {
		return nil, fmt.Errorf("%d of %d partitions take no writes: %w", missing, p.wanted, ctx.Err())
	}
	return p.mu.written, nil
}

// watch writes to the due partitions that a broker serves, until ctx ends.
func (p *writableProbe) watch(ctx context.Context, addr string) {
	tick := time.NewTicker(writableInterval)
	defer tick.Stop()
	for {
		if served := p.claim(p.servedBy(ctx, addr)); len(served) > 0 {
			p.tasks.Go(func() { p.write(ctx, addr, served) })
		}

		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// servedBy returns the due partitions for which a broker answers as the leader; none if it does not answer.
func (p *writableProbe) servedBy(ctx context.Context, addr string) (served []int32) {
	p.mu.Lock()
	due := slices.Collect(maps.Keys(p.mu.due))
	p.mu.Unlock()
	if len(due) == 0 {
		return nil
	}

	damaged := slices.Clone(p.batch)
	damaged[len(damaged)-1]++
	resp, err := callOnce(ctx, addr, probeRequest(p.topic, due, damaged))
	if err != nil {
		return nil
	}
	for _, t := range resp.(*kmsg.ProduceResponse).Topics {
		for _, answer := range t.Partitions {
			if answer.ErrorCode == kerr.CorruptMessage.Code {
				served = append(served, answer.Partition)
			}
		}
	}
	return served
}

// claim returns those of partitions that are due, and marks them as in flight.
func (p *writableProbe) claim(partitions []int32) (claimed []int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, partition := range partitions {
		if p.mu.due[partition] {
			delete(p.mu.due, partition)
			claimed = append(claimed, partition)
		}
	}
	return claimed
}

// write sends a record to each of the claimed partitions. Those that do not acknowledge it are due again.
func (p *writableProbe) write(ctx context.Context, addr string, claimed []int32) {
	resp, err := callOnce(ctx, addr, probeRequest(p.topic, claimed, p.batch))
	now := time.Now()

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, partition := range claimed {
		p.mu.due[partition] = true
	}
	if err != nil {
		return
	}

	for _, t := range resp.(*kmsg.ProduceResponse).Topics {
		for _, answer := range t.Partitions {
			if answer.ErrorCode == 0 {
				delete(p.mu.due, answer.Partition)
				position := recordPosition{answer.Partition, answer.BaseOffset}
				p.mu.written = append(p.mu.written, probeWrite{position, now})
			}
		}
	}
	if len(p.mu.written) == p.wanted {
		p.finish()
	}
}

// awaitReadable returns when one of the brokers at addrs has responded to ListOffsets for each partition.
func awaitReadable(ctx context.Context, addrs []string, topic string, partitions []int32) error {
	due := slices.Clone(partitions)
	return testwait.Retry(statelessTimeout, writableInterval, func() error {
		for _, addr := range addrs {
			resp, err := callOnce(ctx, addr, listOffsetsRequest(topic, due, earliestLocal))
			if err != nil {
				return err
			}
			for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
				for _, answer := range t.Partitions {
					if answer.ErrorCode == 0 {
						due = slices.DeleteFunc(due, func(p int32) bool { return p == answer.Partition })
					}
				}
			}
			if len(due) == 0 {
				return nil
			}
		}
		return fmt.Errorf("%d partitions serve no reads", len(due))
	})
}

// callOnce sends req on a connection of its own, so that it waits for no other request.
func callOnce(ctx context.Context, addr string, req kmsg.Request) (kmsg.Response, error) {
	c, err := dial(addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()

	stop := context.AfterFunc(ctx, c.Close)
	defer stop()
	return c.call(req)
}
