package historymodel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/cli"
	"varve/internal/store/postgres"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testpg"
)

// A cluster is two brokers, each with a replica of all partitions.
type cluster struct {
	t      *testing.T
	built  *testcluster.Cluster
	sql    *testpg.Session
	opened *postgres.Store // see store
	nodes  [2]*node
	log    *transcript // of brokers, commands and steps
}

type node struct {
	*testcluster.Broker
	id     int32
	logDir string
	conn   *connection
}

// A transcript is safe for concurrent use.
type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *transcript) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *transcript) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// newCluster returns a cluster whose brokers have yet to be started.
func newCluster(t *testing.T, database string, log *transcript, options ...testcluster.ClusterOption) *cluster {
	c := &cluster{t: t, log: log, sql: testpg.Connect(t, database)}
	c.built = testcluster.New(t, inprocess.Run(inprocess.NoDeleteGrace), testcluster.Brokers(len(c.nodes)),
		testcluster.Stopped(), testcluster.Database(database), testcluster.LogTo(log), testcluster.Options(options...),
		testcluster.Settings("default.replication.factor=2", "min.insync.replicas=1"),

		// Nothing happens by itself, and what a step asks for is due at once.
		testcluster.ManualJobs(), testcluster.Disable("auto.leader.rebalance.enable", "steps choose the leaders"),
		testcluster.Disable("varve.log.dir.free.min.bytes", "a replay must not depend on the machine's free space"),
		testcluster.Settings("log.retention.ms=-1", "log.cleaner.backoff.ms=3600000", "varve.upload.max.age.ms=1",
			"log.segment.delete.delay.ms=0", "remote.log.manager.task.interval.ms=1",
			"log.retention.check.interval.ms=1", "varve.table.commit.interval.ms=100"))
	for i, b := range c.built.Brokers() {
		c.nodes[i] = &node{Broker: b, id: int32(i + 1), logDir: c.built.LogDir(i + 1)}
	}
	return c
}

func (c *cluster) bucket() string { return c.built.BucketDir() }

// useDatabase is for brokers that are started and commands that are given from now on.
func (c *cluster) useDatabase(url string) {
	c.closeStore()
	c.sql = testpg.Connect(c.t, url)
	c.built.Reconfigure(c.t, testcluster.Database(url))
}

func (c *cluster) running() []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes[:]), func(n *node) bool { return !n.Up() })
}

func (c *cluster) whole() bool { return len(c.running()) == len(c.nodes) }

// together calls f for all nodes at the same time.
func together(nodes []*node, f func(*node) error) error {
	errs := make([]error, len(nodes))
	var calls sync.WaitGroup
	for i, n := range nodes {
		calls.Go(func() { errs[i] = f(n) })
	}
	calls.Wait()
	return errors.Join(errs...)
}

// start starts the brokers that are away.
func (c *cluster) start() {
	err := together(c.nodes[:], func(n *node) error {
		if n.Up() {
			return nil
		}
		return n.TryStart()
	})
	if err != nil {
		failf("a broker does not start: %v", err)
	}
}

func (c *cluster) stop(nodes ...*node) error {
	return together(nodes, func(n *node) error {
		n.hangUp()
		return n.TryStop()
	})
}

// stepJobs run only in steps that name them. The others run whenever the test waits.
var stepJobs = []string{"upload", "trim", "retention", "merge", "sweep", "backup", "drill", "compaction",
	"compact-small", "compact-large", "scrub", "repair-local", "repair-remote", "tail", "tail-sweep", "takeover",
	"table-fresh", "table-history", "table-commit", "table-merge", "table-rebuild",
	"table-retention", "table-sweep", "table-orphans"}

// work runs jobs on all brokers, one after the other.
func (c *cluster) work(names ...string) {
	for _, name := range names {
		for _, n := range c.running() {
			_ = c.workOn(n, name) // what counts is what clients see
		}
	}
}

func (c *cluster) workOn(n *node, job string) error {
	err := n.Jobs.RunOnce(job)
	if err != nil && !errors.Is(err, jobs.ErrSkipped) {
		fmt.Fprintf(c.log, "job %s of broker %d: %v\n", job, n.id, err)
	}
	return err
}

// background runs the jobs that belong to no step.
func (c *cluster) background() {
	for _, n := range c.running() {
		for _, name := range n.Jobs.Names() {
			if !slices.Contains(stepJobs, name) {
				_ = c.workOn(n, name)
			}
		}
	}
}

// await waits until done returns nil. Most waits are for a request between brokers, so the pauses
// begin short.
func (c *cluster) await(what string, done func() error) {
	began := time.Now()
	for pause := time.Millisecond; ; pause = min(pause*3/2, 50*time.Millisecond) {
		err := done()
		if err == nil {
			return
		}
		if time.Since(began) > *patience {
			panic(failure{what, fmt.Sprintf("waited in vain for %s: %v", what, err)})
		}
		<-time.After(pause)
		if time.Since(began) > 20*time.Millisecond {
			c.background()
		}
	}
}

// A result is what a command has left.
type result struct {
	status         int
	stdout, stderr string
}

func (r result) String() string {
	return fmt.Sprintf("exit status %d\n%s%s", r.status, r.stdout, r.stderr)
}

// varve runs a command. While that lasts it calls meanwhile again and again, unless it is nil.
func (c *cluster) varve(meanwhile func(), args ...string) (r result) {
	fmt.Fprintln(c.log, "$ varve", strings.Join(args, " "))
	ctx, cancel := context.WithTimeout(context.Background(), *patience)
	var stdout, stderr transcript
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.status = cli.Run(ctx, args, cli.Env{Stdin: strings.NewReader(""), Stdout: &stdout, Stderr: &stderr})
	}()
	defer func() { cancel(); <-done }()

	for pause := 10 * time.Millisecond; ; pause = min(pause*5/4, 100*time.Millisecond) {
		select {
		case <-done:
			r.stdout, r.stderr = stdout.String(), stderr.String()
			fmt.Fprintln(c.log, r)
			if ctx.Err() != nil {
				failf("a command does not end: varve %s: %v", strings.Join(args, " "), r)
			}
			return r
		case <-time.After(pause):
			if meanwhile != nil {
				meanwhile()
			}
		}
	}
}

// admin runs a command that asks Postgres, and client one that asks the brokers.
func (c *cluster) admin(meanwhile func(), args ...string) result {
	return c.varve(meanwhile, append(args, "--config", c.built.ConfigFile(1))...)
}

func (c *cluster) client(args ...string) result {
	return c.varve(nil, append(args, "--brokers", c.running()[0].Addr)...)
}

// expect fails unless the command has succeeded, or has not, as it should.
func (r result) expect(success bool, what string) {
	if success != (r.status == 0) {
		panic(failure{what, fmt.Sprintf("%s: %v", what, r)})
	}
}

// age makes segments in the bucket older, in place of a wait. Brokers go by Postgres's clock.
func (c *cluster) age(by, condition string) {
	c.sql.Exec(c.t, `UPDATE remote_segment SET changed_at = changed_at - $1::interval WHERE segment_id IN
		(SELECT segment_id FROM remote_segment WHERE changed_at > now() - $1::interval AND `+condition+`
		FOR UPDATE SKIP LOCKED)`, by)
}

// sweep deletes the objects that only wait for their last readers.
func (c *cluster) sweep() {
	c.age("5 minutes", "state = 2")
	c.work("sweep")
}
