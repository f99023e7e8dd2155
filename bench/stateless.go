package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

var (
	statelessPartitions = flag.Int("stateless-partitions", 1000, "partitions of stateless")
	statelessLoad       = flag.Duration("stateless-load", time.Minute, "how long stateless produces before the stop")
)

const (
	statelessTopic       = "stateless"
	statelessRecordBytes = 10_000
	statelessInterval    = time.Millisecond // between two records: 10 MB/s
	statelessTimeout     = 5 * time.Minute

	sameIDs, newIDs = "same ids", "new ids"
	acknowledgedMB  = ": MB/s acknowledged before the stop"
	untilStopped    = ": s until all brokers have stopped"
	untilWritable   = ": s until every partition takes writes"
)

func statelessOperation() operation {
	op := operation{name: "stateless", run: stateless,
		about: fmt.Sprintf("three brokers with %d partitions stop under load, and three start on empty disks",
			*statelessPartitions),
		method: fmt.Sprintf("A new cluster with default settings gets records of 10 kB for %.0f s, ",
			statelessLoad.Seconds()) + "and then all brokers get SIGTERM. The second time runs from the start of the " +
			"new processes until each partition has acknowledged a record with `acks=all` and " +
			"`min.insync.replicas=2`. A run fails unless all brokers exit with 0, and every acknowledged record is " +
			"read back at its offset."}
	for _, ids := range []string{sameIDs, newIDs} {
		op.shown = append(op.shown, ids+acknowledgedMB, ids+untilStopped,
			ids+untilWritable)
	}
	return op
}

func stateless(o options, base string, report func(figures)) error {
	for range o.pairs {
		f := figures{}
		for _, ids := range []string{sameIDs, newIDs} {
			dir, err := tempDir(base, "run")
			if err != nil {
				return err
			}
			if err := errors.Join(replaceAllBrokers(o.varve, dir, ids, f), os.RemoveAll(dir)); err != nil {
				return fmt.Errorf("%s, after %v: %w", ids, f, err)
			}
		}
		report(f)
	}
	return nil
}

// replaceAllBrokers measures a new cluster in dir, and adds its figures to f.
func replaceAllBrokers(binary, dir, ids string, f figures) (err error) {
	store, err := startFailingStore(dir, nil)
	if err != nil {
		return err
	}
	defer store.stop()
	c, err := startVarveClusterOn(binary, dir, store.bucketURL(), "", store.env()...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.end()) }()
	if err := c.createReplicated(statelessTopic, *statelessPartitions, nil); err != nil {
		return err
	}

	r := newStatelessRun(c, *statelessPartitions, statelessInterval, *statelessLoad)
	if f[ids+acknowledgedMB], f[ids+untilStopped], err = r.stopUnderLoad(); err != nil {
		return err
	}
	for i, n := range c.nodes {
		if err := os.RemoveAll(n.logDir()); err != nil {
			return err
		}
		if ids == newIDs {
			if c.nodes[i], err = c.newNode(clusterSize+1+i, int(netip.MustParseAddrPort(n.addr).Port())); err != nil {
				return err
			}
		}
	}

	began := time.Now()
	if err := runAll(c.nodes); err != nil {
		return err
	}
	if err := r.writeToAll(); err != nil {
		return err
	}
	f[ids+untilWritable] = time.Since(began).Seconds()
	fmt.Printf("stateless: %v\n", f)
	return r.readBack()
}

type recordPosition struct {
	partition int32
	offset    int64
}

// A statelessRun is a cluster, and what it has acknowledged.
type statelessRun struct {
	*cluster
	partitions int
	interval   time.Duration // between two records
	load       time.Duration

	mu struct {
		sync.Mutex
		acked  map[recordPosition]uint32 // the checksums of the values
		failed int                       // records
	}
}

func newStatelessRun(c *cluster, partitions int, interval, load time.Duration) *statelessRun {
	r := &statelessRun{cluster: c, partitions: partitions, interval: interval, load: load}
	r.mu.acked = map[recordPosition]uint32{}
	return r
}

// connect returns a client that retries soon, so that its backoff is not measured.
func (r *statelessRun) connect(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(r.nodes[0].addr), kgo.DefaultProduceTopic(statelessTopic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(250*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 250 * time.Millisecond }))...)
}

// startLoad produces until end is called.
func (r *statelessRun) startLoad(options ...kgo.Opt) (end func(), err error) {
	cl, err := r.connect(options...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var producer sync.WaitGroup
	producer.Go(func() { r.produce(ctx, cl) })
	return sync.OnceFunc(func() {
		cancel()
		producer.Wait()
		cl.Close()
	}), nil
}

// outcome returns the rate of acknowledgements, if the load has run for its time, and how many records have failed.
func (r *statelessRun) outcome() (mbPerSecond float64, failed int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return float64(len(r.mu.acked)) * statelessRecordBytes / 1e6 / r.load.Seconds(), r.mu.failed
}

func (r *statelessRun) stopUnderLoad() (mbPerSecond, seconds float64, err error) {
	end, err := r.startLoad()
	if err != nil {
		return 0, 0, err
	}
	defer end()
	time.Sleep(r.load)
	mbPerSecond, _ = r.outcome()

	began := time.Now()
	var g errgroup.Group
	for _, n := range r.nodes {
		g.Go(func() error { return n.down(n.stop) })
	}
	err = g.Wait()
	return mbPerSecond, time.Since(began).Seconds(), err
}

// produce writes to the partitions in turn until ctx ends.
func (r *statelessRun) produce(ctx context.Context, cl *kgo.Client) {
	values := noise(make([]byte, 16<<20))
	for i, began := 0, time.Now(); ctx.Err() == nil; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i) * r.interval)))
		value := values[rand.N(len(values)-statelessRecordBytes):][:statelessRecordBytes]
		cl.Produce(ctx, &kgo.Record{Partition: int32(i % r.partitions), Value: value},
			func(record *kgo.Record, err error) {
				r.mu.Lock()
				defer r.mu.Unlock()
				if err != nil {
					r.mu.failed++
					return
				}
				r.mu.acked[recordPosition{record.Partition, record.Offset}] = crc32.ChecksumIEEE(value)
			})
	}
}

// writeToAll returns when each partition has acknowledged a record.
func (r *statelessRun) writeToAll() error {
	all := make([]int32, r.partitions)
	for i := range all {
		all[i] = int32(i)
	}
	_, err := r.writeTo(all, time.Now())
	return err
}

// writeTo returns how long after began each of some partitions has acknowledged a record.
func (r *statelessRun) writeTo(partitions []int32, began time.Time) (took latencies, err error) {
	cl, err := r.connect()
	if err != nil {
		return nil, err
	}
	closeClient := sync.OnceFunc(cl.Close)
	defer closeClient()
	// An idempotent producer outlasts its context, but not Close.
	timeout := time.AfterFunc(statelessTimeout, closeClient)
	defer timeout.Stop()

	took = make(latencies, len(partitions))
	var probes errgroup.Group
	for i, partition := range partitions {
		probes.Go(func() error {
			probe := &kgo.Record{Partition: partition, Value: []byte("probe")}
			err := cl.ProduceSync(context.Background(), probe).FirstErr()
			took[i] = time.Since(began)
			return err
		})
	}
	if err := probes.Wait(); err != nil {
		return nil, fmt.Errorf("not every partition takes writes within %v: %w", statelessTimeout, err)
	}
	return took, nil
}

// readBack returns an error unless each acknowledged record is at its offset.
func (r *statelessRun) readBack() error {
	cl, err := r.connect(kgo.ConsumeTopics(statelessTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), statelessTimeout+r.load)
	defer cancel()

	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.mu.acked) > 0 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("%d acknowledged records were not read: %w", len(r.mu.acked), ctx.Err())
		}
		for record := range fetches.RecordsAll() {
			at := recordPosition{record.Partition, record.Offset}
			if sum, acked := r.mu.acked[at]; acked && sum != crc32.ChecksumIEEE(record.Value) {
				return fmt.Errorf("partition %d has lost the acknowledged record %d", at.partition, at.offset)
			}
			delete(r.mu.acked, at)
		}
	}
	return nil
}
