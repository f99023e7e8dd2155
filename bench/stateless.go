package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/test/testwait"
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
	statelessBackoff     = 250 * time.Millisecond // of its clients' retries and Metadata requests

	// readBackPartitions are read at a time, so that what the brokers download ahead fits into their memory.
	readBackPartitions = 24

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
		acked  map[recordPosition]uint32 // the checksums of the values, also those of probes
		loaded int                       // acknowledged records of the load
		failed int                       // records

		lastAck []time.Time   // of the load, by partition
		pause   time.Duration // the longest between two of those, since resetPause
	}
}

func newStatelessRun(c *cluster, partitions int, interval, load time.Duration) *statelessRun {
	r := &statelessRun{cluster: c, partitions: partitions, interval: interval, load: load}
	r.mu.acked = map[recordPosition]uint32{}
	r.mu.lastAck = make([]time.Time, partitions)
	return r
}

// connect returns a client that retries soon.
func (r *statelessRun) connect(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(r.addrs()...), kgo.DefaultProduceTopic(statelessTopic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(statelessBackoff),
		kgo.RetryBackoffFn(func(int) time.Duration { return statelessBackoff }))...)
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
	return float64(r.mu.loaded) * statelessRecordBytes / 1e6 / r.load.Seconds(), r.mu.failed
}

func (r *statelessRun) stopUnderLoad() (mbPerSecond, seconds float64, err error) {
	end, err := r.startLoad()
	if err != nil {
		return 0, 0, err
	}
	defer end()
	time.Sleep(r.load)
	mbPerSecond, _ = r.outcome()

	seconds, err = r.stopAll()
	return mbPerSecond, seconds, err
}

// stopAll sends SIGTERM to the brokers that run, and returns how long they have taken to end.
func (r *statelessRun) stopAll() (seconds float64, err error) {
	began := time.Now()
	var g errgroup.Group
	for _, n := range r.nodesThatRun(true) {
		g.Go(func() error { return n.down(n.stop) })
	}
	err = g.Wait()
	return time.Since(began).Seconds(), err
}

// produce writes to the partitions in turn until ctx ends.
func (r *statelessRun) produce(ctx context.Context, cl *kgo.Client) {
	values := noise(make([]byte, 16<<20))
	for i, began := 0, time.Now(); ctx.Err() == nil; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i) * r.interval)))
		value := values[rand.N(len(values)-statelessRecordBytes):][:statelessRecordBytes]
		cl.Produce(ctx, &kgo.Record{Partition: int32(i % r.partitions), Value: value}, r.note)
	}
}

// note takes the outcome of a record of the load.
func (r *statelessRun) note(record *kgo.Record, err error) {
	sum, now := crc32.ChecksumIEEE(record.Value), time.Now()

	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.mu.failed++
		return
	}
	r.mu.loaded++
	r.remember(recordPosition{record.Partition, record.Offset}, sum)

	if last := r.mu.lastAck[record.Partition]; !last.IsZero() {
		r.mu.pause = max(r.mu.pause, now.Sub(last))
	}
	r.mu.lastAck[record.Partition] = now
}

// remember adds an acknowledged record to those that are read back. The caller holds r.mu.
func (r *statelessRun) remember(at recordPosition, sum uint32) {
	// An offset that is given twice stands for a lost record, which the second one must not hide.
	if _, taken := r.mu.acked[at]; !taken {
		r.mu.acked[at] = sum
	}
}

func (r *statelessRun) resetPause() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.pause = 0
}

// awaitLoad waits until each partition has acknowledged another record of the load, and returns the longest pause
// since resetPause.
func (r *statelessRun) awaitLoad() (pause time.Duration, err error) {
	began := time.Now()
	err = testwait.Retry(statelessTimeout, 100*time.Millisecond, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		pause = r.mu.pause
		if silent := slices.IndexFunc(r.mu.lastAck, began.After); silent >= 0 {
			return fmt.Errorf("partition %d acknowledges nothing of the load", silent)
		}
		return nil
	})
	return pause, err
}

func (r *statelessRun) allPartitions() []int32 { return alone("", r.partitions)[0].partitions }

// writeToAll returns when each partition has acknowledged a record.
func (r *statelessRun) writeToAll() error {
	_, err := r.writeTo(context.Background(), r.addrs(), r.allPartitions(), time.Now())
	return err
}

// writeTo returns how long after began each of some partitions has acknowledged a record, at the brokers at addrs.
func (r *statelessRun) writeTo(ctx context.Context, addrs []string, partitions []int32, began time.Time) (
	took latencies, err error) {
	ctx, cancel := context.WithTimeout(ctx, statelessTimeout)
	defer cancel()
	written, err := awaitWritable(ctx, addrs, statelessTopic, partitions)
	if err != nil {
		return nil, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range written {
		r.remember(w.recordPosition, crc32.ChecksumIEEE(writableValue))
		took = append(took, w.at.Sub(began))
	}
	return took, nil
}

// readBack returns an error unless each acknowledged record is at its offset. The load must have ended.
func (r *statelessRun) readBack() error {
	r.mu.Lock()
	acked := maps.Clone(r.mu.acked)
	r.mu.Unlock()

	counts := make([]int, r.partitions)
	for at := range acked {
		counts[at.partition]++
	}
	for partitions := range slices.Chunk(r.allPartitions(), readBackPartitions) {
		if err := r.readPartitions(partitions, counts, acked); err != nil {
			return err
		}
	}
	return nil
}

// readPartitions is readBack for some partitions. counts has the number of acked's records by partition. It deletes
// from acked what it has read.
func (r *statelessRun) readPartitions(partitions []int32, counts []int, acked map[recordPosition]uint32) error {
	unread, starts := 0, map[int32]kgo.Offset{}
	for _, partition := range partitions {
		unread += counts[partition]
		starts[partition] = kgo.NewOffset().AtStart()
	}
	cl, err := r.connect(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{statelessTopic: starts}),
		kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), statelessTimeout)
	defer cancel()

	for unread > 0 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("%d acknowledged records of the partitions %v were not read: %w", unread, partitions,
				ctx.Err())
		}
		for record := range fetches.RecordsAll() {
			at := recordPosition{record.Partition, record.Offset}
			sum, isAcked := acked[at]
			if !isAcked {
				continue
			}
			if sum != crc32.ChecksumIEEE(record.Value) {
				return fmt.Errorf("partition %d has lost the acknowledged record %d", at.partition, at.offset)
			}
			delete(acked, at)
			unread--
		}
	}
	return nil
}
