package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

var (
	scalingPartitions = flag.Int("scaling-partitions", 300, "partitions of scaling; each has segments of 3.4 MB")
	scalingSegments   = flag.Int("scaling-segments", 10, "segments of each partition in the bucket, in scaling")
)

const (
	scalingTopic   = "scaling"
	scalingBatches = 13 // of bigBatch records in a segment: 1 GB in 300 partitions
	scalingRecords = scalingBatches * bigBatch
	scalingTimeout = 5 * time.Minute

	untilBalanced = ": s until balanced"
	copiedMB      = ": MB copied"
	unuploadedMB  = ": MB of the moved replicas not yet uploaded"
	wholeLogsMB   = ": MB of their leaders' local logs"
)

func scalingOperation() operation {
	gb := float64(*scalingPartitions*scalingBatches*len(newBatch(bigBatch))) / 1e9
	op := operation{name: "scaling", run: scaling,
		about: fmt.Sprintf("a broker is added to three, and drained again; %d partitions with %.1f GB of history and "+
			"%.1f GB not yet uploaded", *scalingPartitions, gb*float64(*scalingSegments), gb),
		method: "The time runs from the start of the process, or of `varve cluster drain`, until no replica moves " +
			"and the brokers differ by at most one replica and one leadership. The throttle is the default, the " +
			"standby lag is 0, and nobody produces meanwhile. Each run adds a segment to the history. The disks keep " +
			"the newest uploaded segment, so moves that copied history would copy the leaders' whole local logs."}
	for _, step := range []string{"add", "drain"} {
		op.shown = append(op.shown, step+untilBalanced, step+copiedMB, step+unuploadedMB, step+wholeLogsMB)
	}
	return op
}

// A scaler is the cluster of the measure scaling.
type scaler struct {
	*cluster
	admin    *kadm.Client
	batch    []byte
	segments int64 // of each partition, with the active one, which is full
}

func scaling(o options, dir string, report func(figures)) (err error) {
	store, err := startFailingStore(dir, nil)
	if err != nil {
		return err
	}
	defer store.stop()
	// createReplicated places the replicas by hand.
	c, err := startVarveClusterOn(o.varve, dir, store.bucketURL(), quickTier+"varve.balance.manual.hold.ms: 0\n",
		store.env()...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.end()) }()
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[0].addr), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()

	s := &scaler{cluster: c, admin: kadm.NewClient(cl), batch: newBatch(bigBatch)}
	size := scalingBatches * len(s.batch)
	if err := c.createReplicated(scalingTopic, *scalingPartitions, map[string]*string{
		"segment.bytes": text(fmt.Sprint(size)), "local.retention.bytes": text(fmt.Sprint(2 * size))}); err != nil {
		return err
	}
	for run := range o.pairs {
		store.slow.Store(false)
		if err := s.fill(int64(*scalingSegments + 1 + run)); err != nil {
			return err
		}
		store.slow.Store(true)
		f, err := s.addAndDrain(o.varve, store.env(), clusterSize+1+run)
		if err != nil {
			return err
		}
		report(f)
	}
	return nil
}

// fill writes until each partition has n segments, of which the bucket has all but the last.
func (s *scaler) fill(n int64) error {
	// Tail objects of the history would double the bucket, and the producer follows no leader.
	if err := s.configure(kadm.SetConfig); err != nil {
		return err
	}
	targets, err := s.led(scalingTopic)
	for ; err == nil && s.segments < n; s.segments++ {
		var g errgroup.Group
		for _, t := range targets {
			g.Go(func() error { return s.addSegment(t) })
		}
		err = g.Wait()
		fmt.Printf("scaling: segment %d of %d\n", s.segments+1, n)
	}
	return errors.Join(err, s.configure(kadm.DeleteConfig))
}

// configure sets or deletes the settings of fill.
func (s *scaler) configure(op kadm.IncrementalOp) error {
	altered, err := s.admin.AlterBrokerConfigs(context.Background(), []kadm.AlterConfig{
		{Op: op, Name: "varve.tail.interval.ms", Value: text("0")},
		{Op: op, Name: "varve.balance", Value: text("off")}})
	if err != nil {
		return err
	}
	return altered[0].Err
}

// addSegment fills one more segment of t's partitions, and waits until the one before is uploaded.
func (s *scaler) addSegment(t target) error {
	c, err := dial(t.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	frames := t.frames(scalingTopic, s.batch)
	next := func(i int) []byte { return frames[i/scalingBatches] }
	if err := c.pipeline(32, scalingBatches*len(frames), next, nil); err != nil {
		return err
	}
	return testwait.Retry(scalingTimeout, 200*time.Millisecond, func() error {
		last, err := c.offsetsOf(scalingTopic, t.partitions, latestTiered)
		for p, offset := range last {
			if offset+1 != s.segments*scalingRecords {
				return fmt.Errorf("the bucket has partition %d up to offset %d", p, offset)
			}
		}
		return err
	})
}

// addAndDrain is one run, with a broker of that id.
func (s *scaler) addAndDrain(binary string, env []string, id int) (f figures, err error) {
	port, release, err := testcluster.ReservePorts(1)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, release()) }()
	n, err := s.newNode(id, port)
	if err != nil {
		return nil, err
	}
	s.nodes = append(s.nodes, n)

	f = figures{}
	if err := s.step(f, "add", clusterSize+1, n.run); err != nil {
		return nil, err
	}
	if err := s.step(f, "drain", clusterSize, func() error {
		_, err := runVarve(binary, env, "cluster", "drain", fmt.Sprint(id), "--config", n.config(),
			"--timeout", scalingTimeout.String())
		return err
	}); err != nil {
		return nil, err
	}
	s.nodes = s.nodes[:clusterSize]
	return f, errors.Join(n.down(n.stop), os.RemoveAll(n.dir))
}

// step calls change, waits until the topic is even on so many brokers, and adds its figures to f.
func (s *scaler) step(f figures, name string, brokers int, change func() error) error {
	ctx := context.Background()
	before, err := s.admin.ListTopics(ctx, scalingTopic)
	local, listErr := s.admin.ListLocalLogStartOffsets(ctx, scalingTopic)
	copiedBefore, metricsErr := s.copied()
	if err := errors.Join(err, listErr, local.Error(), metricsErr); err != nil {
		return err
	}

	began := time.Now()
	if err := change(); err != nil {
		return err
	}
	var after kadm.TopicDetails
	if err := testwait.Retry(scalingTimeout, 200*time.Millisecond, func() (err error) {
		if after, err = s.admin.ListTopics(ctx, scalingTopic); err != nil {
			return err
		}
		return checkEven(after[scalingTopic].Partitions, brokers)
	}); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	f[name+untilBalanced] = time.Since(began).Seconds()

	recordMB := float64(len(s.batch)) / bigBatch / 1e6
	for p, now := range after[scalingTopic].Partitions {
		for _, id := range now.Replicas {
			if !slices.Contains(before[scalingTopic].Partitions[p].Replicas, id) {
				f[name+unuploadedMB] += scalingRecords * recordMB
				f[name+wholeLogsMB] += float64(s.segments*scalingRecords-local[scalingTopic][p].Offset) * recordMB
			}
		}
	}
	copied, err := s.copied()
	f[name+copiedMB] = (copied - copiedBefore) / 1e6
	return err
}

// copied returns the bytes that the running brokers have fetched from leaders.
func (s *scaler) copied() (sum float64, err error) {
	for _, n := range s.nodes {
		if n.broker != nil {
			v, failed := testcluster.ReadMetric(n.http, "kafka_server_brokertopicmetrics_replicationbytesin_total")
			sum, err = sum+v, errors.Join(err, failed)
		}
	}
	return sum, err
}

// checkEven returns an error unless nothing moves, and so many brokers share replicas and leaders.
func checkEven(partitions kadm.PartitionDetails, brokers int) error {
	replicas, leaders := map[int32]int{}, map[int32]int{}
	for _, p := range partitions {
		if len(p.Replicas) != clusterSize || len(p.ISR) != clusterSize || p.Leader != p.Replicas[0] {
			return fmt.Errorf("partition %d: leader %d, in sync %v of %v", p.Partition, p.Leader, p.ISR, p.Replicas)
		}
		leaders[p.Leader]++
		for _, id := range p.Replicas {
			replicas[id]++
		}
	}
	for _, counts := range []map[int32]int{replicas, leaders} {
		if all := slices.Collect(maps.Values(counts)); len(all) != brokers || slices.Max(all)-slices.Min(all) > 1 {
			return fmt.Errorf("replicas %v, leaders %v", replicas, leaders)
		}
	}
	return nil
}
