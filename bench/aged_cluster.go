package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/test/aged"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

const (
	agedBrokers = 3
	agedTimeout = 20 * time.Minute
	mibPerMB    = 1e6 / (1 << 20)
)

var agedEnv = append(slices.Clone(storeEnv), "GOMEMLIMIT=512MiB")

// An agedCluster has its own brokers on the Postgres and the store of a history.
type agedCluster struct {
	history
	topic       *aged.Topic
	brokers     []*testcluster.Broker // by node.id - 1
	run         int
	note        func(figure string, value float64)
	failedViews map[string]error
}

// build generates the history, backs it up, and leaves the restored cluster running.
func (c *agedCluster) build(dir string) error {
	c.failedViews = map[string]error{}
	for id := 1; id <= agedBrokers; id++ {
		own := filepath.Join(dir, "brokers", fmt.Sprint(id))
		c.brokers = append(c.brokers, testcluster.NewBroker(c.binary, own, filepath.Join(own, "varve.properties"),
			agedEnv...))
	}
	if err := c.open(dir); err != nil {
		return err
	}
	return inOrder(c.createTopic, c.fill, c.measureBackup, c.measureRestore, c.startRestored, c.measureSize)
}

func (c *agedCluster) createTopic() error {
	if err := c.startWith(noCheckpoints); err != nil {
		return err
	}
	err := c.client("topic", "create", c.topic.Name, "-p", fmt.Sprint(*agedPartitions), "-r", fmt.Sprint(agedBrokers),
		"-c", "retention.ms=-1", "-c", "varve.table.enable=true")
	if err != nil {
		return err
	}
	return inOrder(c.awaitTable, c.stopAll)
}

func (c *agedCluster) fill() error {
	return c.timed("generating the history, s",
		func() error { return c.generate(c.topic) },
		func() error { return c.startWith(noCheckpoints) },
		c.awaitLeaders, c.awaitTable, c.balance, c.stopAll)
}

func (c *agedCluster) measureBackup() error {
	c.store.latency.Store(int64(c.opt.latency))
	if err := c.startAndBackUp(); err != nil {
		return err
	}
	var peak float64
	for _, b := range c.brokers {
		peak = max(peak, peakMB(b.Pid()))
	}
	c.note(agedBackupPeak, peak*mibPerMB)
	return c.stopAll()
}

func (c *agedCluster) startAndBackUp() error {
	before := c.store.checkpoints.Load()
	if err := c.startWith(fastCheckpoints); err != nil {
		return err
	}
	if !testwait.Poll(agedTimeout, 100*time.Millisecond, func() bool { return c.store.checkpoints.Load() > before }) {
		return errors.New("the brokers have written no backup")
	}
	return c.awaitLeaders()
}

func (c *agedCluster) measureRestore() error {
	if err := errors.Join(c.emptyAll(), os.RemoveAll(filepath.Join(c.dir, "brokers"))); err != nil {
		return err
	}
	var out bytes.Buffer
	cmd := exec.Command(c.binary, "restore", "--disks-lost", "--config", c.config())
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), agedEnv...), &out, &out
	return c.timed(agedRestore, cmd.Start, func() error {
		// The rusage of a child includes the peak of this process. An ended one has no peak.
		var peak float64
		for pid := cmd.Process.Pid; peakMB(pid) > 0; time.Sleep(20 * time.Millisecond) {
			peak = max(peak, peakMB(pid))
		}
		if err := cmd.Wait(); err != nil {
			return fmt.Errorf("%w: %s", err, &out)
		}
		c.note(agedRestorePeak, peak*mibPerMB)
		return nil
	})
}

// startRestored waits for the work that a restore leaves to Postgres and the brokers.
func (c *agedCluster) startRestored() error {
	return c.timed("settling after the restore, s", c.startAndBackUp, c.awaitTable, c.balance,
		func() error { return c.sql(`VACUUM ANALYZE`, `CHECKPOINT`) })
}

func (c *agedCluster) measureSize() error {
	const perRow = `SELECT pg_total_relation_size('%[1]s')::float8 / count(*) FROM %[1]s`
	for figure, query := range map[string]string{
		agedDatabase:     `SELECT pg_database_size(current_database()) / 1e6::float8`,
		agedSegmentBytes: fmt.Sprintf(perRow, "remote_segment"),
		agedFileBytes:    fmt.Sprintf(perRow, "iceberg_object") + ` WHERE partitions IS NOT NULL`,
	} {
		var value float64
		if err := testpg.TryScan(context.Background(), c.database(), query, &value); err != nil {
			return err
		}
		c.note(figure, value)
	}
	return nil
}

// startWith starts the brokers that do not run.
func (c *agedCluster) startWith(settings ...string) error {
	return c.atOnce(false, func(b *testcluster.Broker) error {
		err := errors.Join(os.MkdirAll(b.Dir, 0o755),
			c.configureBroker(slices.Index(c.brokers, b)+1, filepath.Join(b.Dir, "varve.properties"), settings...))
		if err != nil {
			return err
		}
		return b.TryStart()
	})
}

func (c *agedCluster) startAll() error { return c.startWith() }
func (c *agedCluster) stopAll() error  { return c.atOnce(true, (*testcluster.Broker).TryStop) }
func (c *agedCluster) killAll() error  { return c.atOnce(true, (*testcluster.Broker).TryKill) }

func (c *agedCluster) atOnce(up bool, do func(*testcluster.Broker) error) error {
	var all errgroup.Group
	for _, b := range c.brokers {
		if b.Up() == up {
			all.Go(func() error { return do(b) })
		}
	}
	return all.Wait()
}

func (c *agedCluster) client(args ...string) error {
	_, err := runVarve(c.binary, storeEnv, append(args, "--brokers", c.brokers[0].Addr)...)
	return err
}

// holds returns an error unless a query selects true.
func (c *agedCluster) holds(query string) error {
	var ok bool
	if err := testpg.TryScan(context.Background(), c.database(), query, &ok); err != nil || ok {
		return err
	}
	return errors.New("still false: " + query)
}

func (c *agedCluster) await(query string) error {
	return testwait.Retry(agedTimeout, 500*time.Millisecond, func() error { return c.holds(query) })
}

func (c *agedCluster) awaitTable() error {
	return c.await(`SELECT count(*) = 1 FROM iceberg_table JOIN history USING (history_id)
		WHERE metadata_key <> '' AND NOT stale`)
}

// balance waits until all replicas are in sync, and the preferred ones lead.
func (c *agedCluster) balance() error {
	if err := c.await(`SELECT bool_and(isr @> replicas) FROM partition`); err != nil {
		return err
	}
	err := testwait.Retry(historyPatience, time.Second, func() error {
		return errors.Join(c.client("cluster", "partitions", "elect", c.topic.Name),
			c.holds(`SELECT bool_and(leader = replicas[1]) FROM partition`))
	})
	if err != nil {
		return err
	}
	return c.awaitLeaders()
}

// leaders returns the address of each partition's leader.
func (c *agedCluster) leaders() ([]string, error) {
	conn, err := dial(c.brokers[0].Addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	described, err := conn.metadata(c.topic.Name)
	if err != nil {
		return nil, err
	}
	addrs := make([]string, c.topic.Partitions)
	for _, p := range described.Topics[0].Partitions {
		if p.Leader > 0 && c.brokers[p.Leader-1].Up() {
			addrs[p.Partition] = c.brokers[p.Leader-1].Addr
		}
	}
	if p := slices.Index(addrs, ""); p >= 0 {
		return nil, fmt.Errorf("partition %d has no leader", p)
	}
	return addrs, nil
}

// awaitLeaders waits until each partition's leader says that it ends where its segments do.
func (c *agedCluster) awaitLeaders() error {
	return testwait.Retry(agedTimeout, 20*time.Millisecond, func() error {
		leaders, err := c.leaders()
		led := map[string][]int32{}
		for p, addr := range leaders {
			led[addr] = append(led[addr], int32(p))
		}
		for addr, partitions := range led {
			err = errors.Join(err, c.expectOffset(addr, partitions, -1, c.topic.Offset(c.topic.Segments)))
		}
		return err
	})
}

// expectOffset returns an error unless ListOffsets gives want for all partitions.
func (c *agedCluster) expectOffset(addr string, partitions []int32, timestamp, want int64) error {
	conn, err := dial(addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	found, err := conn.offsetsOf(c.topic.Name, partitions, timestamp)
	for p, offset := range found {
		if offset != want {
			return fmt.Errorf("partition %d has offset %d at timestamp %d, not %d", p, offset, timestamp, want)
		}
	}
	return err
}
