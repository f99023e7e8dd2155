//go:build e2e

package orchestrator

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

// machines each have an address and a disk. Their numbers are the node ids, if those are set.
var machines = []int{1, 2, 3, 4, 5}

// A cluster is what the orchestrator controls and remembers.
type cluster struct {
	*testcluster.Cluster
	t          *testing.T
	plan       plan
	logs       string             // directory
	service    *testcluster.Proxy // the clients' bootstrap address
	postgres   *testcluster.Proxy
	links      [maxBrokers + 1]*testcluster.Proxy // by machine: its way to postgres
	bucket     stallingStore
	bucketLink *testcluster.Proxy // every broker's way to the bucket, which is cut by process
	fault      sync.WaitGroup     // done when the step's fault is over

	kept      [maxBrokers + 1]bool // by machine: its last exit status asked for its disk
	peak      int                  // max number of brokers between steps
	disturbed bool                 // by a fault or a kill, since the cluster was last healthy
}

func newCluster(t *testing.T, p plan) *cluster {
	c := &cluster{t: t, plan: p}
	c.logf("%v", p)
	database, err := url.Parse(testpg.Server(t).URL())
	c.must(err)
	c.postgres = testcluster.StartProxy(t, database.Host)
	database.Host = c.postgres.Addr()
	c.bucket.store = buckettest.Kind{Conditions: true}.NewStore()

	options := []testcluster.ClusterOption{testcluster.Brokers(0), testcluster.Stopped(),
		testcluster.Database(database.String()), testcluster.MockBucket(&c.bucket),
		testcluster.DefaultIntervals(), testcluster.Set("group.initial.rebalance.delay.ms", "3000")} // the default
	if p.autoIDs {
		options = append(options, testcluster.AutoIDs())
	}
	if p.ephemeral { // as by varve cluster init --stateless
		options = append(options,
			testcluster.Settings("varve.default.replication.path=bucket", "varve.default.replication.fallback=none"))
	}
	c.Cluster = testcluster.New(t, options...)
	bucket := c.startBucketLink()
	for _, m := range machines {
		c.must(os.Mkdir(c.disk(m), 0o755))
		if err := syscall.Mount("tmpfs", c.disk(m), "tmpfs", 0, "size=128m"); err != nil {
			t.Skipf("NOT TESTED: mounting a tmpfs needs root: %v", err)
		}
		t.Cleanup(func() { c.must(syscall.Unmount(c.disk(m), syscall.MNT_DETACH)) })

		c.links[m] = testcluster.StartProxy(t, c.postgres.Addr())
		database.Host = c.links[m].Addr()
		c.Add(t, testcluster.Set("log.dirs", filepath.Join(c.disk(m), "log")), testcluster.Database(database.String()),
			testcluster.Set("varve.bucket.url", bucket))
	}

	c.service = testcluster.StartProxy(t, c.Address(1))
	c.collectLogs(p)
	t.Cleanup(func() {
		c.fault.Wait()
		for _, m := range c.running(machines) {
			c.Broker(m).Kill(t)
		}
	})
	return c
}

// startBucketLink puts a proxy before the bucket, and returns the bucket's URL through it.
func (c *cluster) startBucketLink() string {
	_, endpoint, _ := strings.Cut(c.BucketURL(), "endpoint=http://")
	c.bucketLink = testcluster.StartProxy(c.t, endpoint)
	return strings.Replace(c.BucketURL(), endpoint, c.bucketLink.Addr(), 1)
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(now(), err)
	}
}

func (c *cluster) disk(m int) string { return filepath.Join(c.Dir, fmt.Sprintf("disk-%d", m)) }

func (c *cluster) running(among []int) []int {
	return slices.DeleteFunc(slices.Clone(among), func(m int) bool { return !c.Broker(m).Up() })
}

func (c *cluster) stopped(among []int) []int {
	return slices.DeleteFunc(slices.Clone(among), func(m int) bool { return c.Broker(m).Up() })
}

// start starts brokers at once, and returns when they are ready. One that exits during a fault is
// started again after it.
func (c *cluster) start(chosen []int) {
	c.must(atOnce(chosen, func(m int) error {
		err := c.Broker(m).TryStart()
		if err != nil && c.disturbed {
			c.logf("%d has not started: %v", m, err)
			c.fault.Wait()
			err = c.Broker(m).TryStart()
		}
		return err
	}))
	testcluster.Eventually(c.t, timeout, func() error { return c.probe("/readyz", chosen) })
	for _, m := range chosen {
		c.logf("%d is ready as node %d", m, c.NodeID(c.t, m))
	}
	c.updateService()
}

// updateService points the bootstrap address at a running broker.
func (c *cluster) updateService() {
	if running := c.running(machines); len(running) > 0 {
		c.service.Forward(c.Address(running[0]))
	}
}

// stop sends SIGTERM to brokers at once, and wipes the disks of those that exit with 0, or are ephemeral.
func (c *cluster) stop(chosen []int) {
	c.must(atOnce(chosen, func(m int) error {
		status, err := c.Broker(m).Terminate(gracePeriod)
		if err != nil {
			return err
		}
		c.logf("%d has exited with %d", m, status)
		c.kept[m] = status != 0 && !c.plan.ephemeral
		if status != 0 && !c.disturbed { // or else brokers could pass by always asking for their disks
			return errors.New("it asks for its disk, although nothing has failed")
		}
		return nil
	}))
	for _, m := range chosen {
		if !c.kept[m] {
			c.wipe(m)
		}
	}
	c.updateService()
}

func (c *cluster) wipe(m int) {
	c.must(errors.Join(os.RemoveAll(c.LogDir(m)), os.RemoveAll(c.filler(m))))
}

func atOnce(chosen []int, do func(m int) error) error {
	errs := make([]error, len(chosen))
	var all sync.WaitGroup
	for i, m := range chosen {
		all.Go(func() {
			if err := do(m); err != nil {
				errs[i] = fmt.Errorf("machine %d: %w", m, err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// client returns a client that is closed when the test ends.
func (c *cluster) client(options ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.service.Addr()),
		kgo.MetadataMinAge(250*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
	c.must(err)
	c.t.Cleanup(cl.Close)
	return cl
}
