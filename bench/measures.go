package main

import (
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// A measure is one table of the results. One of its functions is set, and returns the figures of
// one run.
type measure struct {
	name    string
	systems []string // the first is the one under test
	about   string

	run   func(r *run) (figures, error)        // measures a fresh broker
	three func(r *clusterRun) (figures, error) // measures a fresh cluster of three
	load  *load                                // runs on brokers that serve many measures
	// together measures a fresh broker of each system, which run side by side. It returns their
	// figures in the same order.
	together func(all []*run) ([]figures, error)
	// inProcess measures code of this tree, and needs no broker.
	inProcess func() (figures, error)
	// history measures a cluster with very many segments, which serves all runs.
	history func(h *history) (figures, error)
	// operation makes all runs at once.
	operation *operation
	// sustained runs for minutes, on brokers of its own.
	sustained *sustainedLoad
}

// allMeasures lists the measures in the order in which they run.
func allMeasures() []measure {
	return slices.Concat(pageMeasures(), furtherSustained(), single(), clustered(), historical())
}

// pageMeasures are those of docs/benchmarks.md.
func pageMeasures() []measure {
	return slices.Concat(sustained(), slowStoreLoads(),
		[]measure{slowGroupMeasure(), bucketReplayMeasure(), searchMeasure()},
		codecLoads(), transactionLoads(), slowDiskLoads(), queues(), registryMeasures(), tablesMeasures(),
		agedMeasures(), operations(), []measure{mirrorMeasure(), pathsMeasure(), producersMeasure()})
}

// figures are the results of one run: unit in the name.
type figures map[string]float64

// A run is one measured life of one broker.
type run struct {
	*broker
	dir    string
	system system
	size   int64 // bytes that a saturating run moves
	length time.Duration
}

const (
	bigBatch   = 255 // records of 1 KiB: a batch of about 256 KiB
	smallBatch = 16
)

// single are the measures of one broker.
func single() []measure {
	local := []string{"varve", "kafka", "kafka-syncing"}
	return []measure{
		{name: "produce-1", systems: local, about: "256 KiB batches to 1 partition", run: produceOver(1)},
		{name: "tail", systems: []string{"varve", "kafka"},
			about: "one producer (acks=all, 1 partition), four consumers at the tail: bytes out", run: tailFanOut},
		{name: "catch-up", systems: []string{"varve", "kafka"},
			about: "reading 8 partitions from the page cache, one consumer", run: catchUp},
		{name: "tls-produce-8", systems: []string{"varve-tls", "kafka-tls"},
			about: "256 KiB batches to 8 partitions over TLS 1.3", run: produceOver(8)},
		{name: "tls-catch-up", systems: []string{"varve-tls", "kafka-tls"}, about: "catch-up over TLS 1.3",
			run: catchUp},
		{name: "guarded", systems: []string{"varve-guarded", "varve-open"}, about: aboutGuarded, together: guarded},
		{name: "renewals", systems: []string{"varve-guarded"}, about: aboutRenewals, run: renewals},
		{name: "acl-check", systems: []string{"varve"}, about: aboutACLCheck, inProcess: aclCheck},
		{name: "copy", systems: local, about: "4 copiers of one group, franz-go: each reads up to 100 records of 1 " +
			"KiB, writes them to another topic, and commits their offsets in the same transaction",
			run: copyExactlyOnce},
		{name: "streams", systems: []string{"varve"}, about: "256 KiB batches from 4 idempotent producers, and " +
			"from transactional ones that commit every 100 ms. They take turns of 800 ms", run: committedStreams},
		{name: "idle-transactional", systems: local,
			about: "1,000 producers that have committed a transaction each, and send nothing any more",
			run:   idleTransactional},
		{name: "idle", systems: []string{"varve", "kafka"}, about: "no topics; RSS 10 s after the start; exec to ready",
			run: idle},
		{name: "start", systems: []string{"varve", "kafka"},
			about: "from exec to the first record acknowledged with acks=all: in an empty directory (Varve: with " +
				"initdb), and again in the same one", run: start},
		{name: "many-idle", systems: []string{"varve"},
			about: "20,000 partitions that nobody uses, in 20 topics; RSS, CPU and open descriptors", run: manyIdle},
		{name: "restart", systems: []string{"varve", "kafka"},
			about: "kill -9 with a record in each partition, then from exec (Varve: of Postgres, too) to the first " +
				"record acknowledged", run: restart},
		{name: "commits", systems: local, about: "50 groups, one connection each, 8 commits of 10 partitions in " +
			"flight on each; CPU of the broker and of its Postgres", run: commits},
		{name: "rebalance-classic", systems: []string{"varve", "kafka"},
			about: "a group of 500 members and 2,000 partitions, heartbeats every 500 ms: from one more member's " +
				"join until all have their partitions", run: rebalance(newClassicMember)},
		{name: "rebalance-consumer", systems: []string{"varve", "kafka"},
			about: "the same with the consumer protocol (KIP-848)", run: rebalance(newConsumerMember)},
		{name: "idle-groups", systems: []string{"varve", "kafka"},
			about: "1,000 groups of one member that sends nothing but a heartbeat every 3 s", run: idle1000},
	}
}

func produceOver(partitions int) func(r *run) (figures, error) {
	return func(r *run) (figures, error) {
		topic := "bench"
		if err := createTopic(r.addr, topic, partitions, r.system.topic); err != nil {
			return nil, err
		}
		batch := newBatch(bigBatch)
		// a JVM needs about 2 GB to warm up
		if err := saturate(alone(r.data(), partitions), topic, 4, 5, batch, r.size); err != nil {
			return nil, err
		}
		s := begin(r.pid)
		if err := saturate(alone(r.data(), partitions), topic, 4, 5, batch, r.size); err != nil {
			return nil, err
		}
		wall, cpu := s.end()
		mb := float64(r.size) / 1e6
		return figures{"MB/s": mb / wall, "MB per broker CPU-s": mb / cpu}, nil
	}
}

func tailFanOut(r *run) (figures, error) {
	if err := createTopic(r.addr, "bench", 1, r.system.topic); err != nil {
		return nil, err
	}
	batch := newBatch(bigBatch)
	if err := saturate(alone(r.addr, 1), "bench", 1, 5, batch, r.size/8); err != nil {
		return nil, err
	}

	c, err := dial(r.addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	start, err := c.offsets("bench", 1, -1)
	if err != nil {
		return nil, err
	}

	// Consumers begin at the present end, and know beforehand where the producer will stop.
	total := r.size / 2
	end := []int64{start[0] + total/int64(len(batch))*bigBatch}
	var g errgroup.Group
	s := begin(r.pid)
	for range 4 {
		f, err := newFetcher(r.addr, "bench", append([]int64(nil), start...))
		if err != nil {
			return nil, err
		}
		defer f.c.Close()
		g.Go(func() error { return f.readTo(end) })
	}
	g.Go(func() error { return saturate(alone(r.addr, 1), "bench", 1, 5, batch, total) })
	if err := g.Wait(); err != nil {
		return nil, err
	}

	wall, cpu := s.end()
	out := 4 * float64(total) / 1e6
	return figures{"MB/s out": out / wall, "MB out per broker CPU-s": out / cpu}, nil
}

func catchUp(r *run) (figures, error) {
	const partitions = 8
	if err := createTopic(r.addr, "bench", partitions, r.system.topic); err != nil {
		return nil, err
	}
	if err := saturate(alone(r.data(), partitions), "bench", 4, 5, newBatch(bigBatch), r.size); err != nil {
		return nil, err
	}
	return r.replay("bench", partitions)
}

// replay reads the topic once, from its first offset to its end.
func (r *run) replay(topic string, partitions int) (figures, error) {
	c, err := dial(r.data())
	if err != nil {
		return nil, err
	}
	defer c.Close()
	end, err := c.offsets(topic, partitions, -1)
	if err != nil {
		return nil, err
	}

	f, err := newFetcher(r.data(), topic, make([]int64, partitions))
	if err != nil {
		return nil, err
	}
	defer f.c.Close()

	s := begin(r.pid)
	if err := f.readTo(end); err != nil {
		return nil, err
	}
	wall, cpu := s.end()
	mb := float64(f.bytes) / 1e6
	return figures{"MB/s": mb / wall, "MB per broker CPU-s": mb / cpu}, nil
}

func idle(r *run) (figures, error) {
	time.Sleep(r.length)
	s := begin(r.pid)
	time.Sleep(r.length)
	wall, cpu := s.end()
	return figures{"RSS MB": rssMB(r.pid), "CPU %": 100 * cpu / wall, "ready s": r.ready.Seconds()}, nil
}

// tempDir makes a directory for one run beside the others.
func tempDir(base, name string) (string, error) { return os.MkdirTemp(base, name+"-") }
