package testcluster

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"varve/internal/base/jobs"
	"varve/internal/test/testpg"
)

// A Cluster is brokers with one database and one bucket. The broker with node.id i is Broker(i), i
// from 1.
type Cluster struct {
	Dir      string
	Postgres *testpg.Private // nil: the database is on the shared server

	brokers []*Broker
	listen  []*Proxy // in front of each broker's listener; nil without Proxies
	disks   []*Disk  // of each broker's logs; nil without Disks
	meta    []*Proxy // between each broker and Postgres; nil without Proxies
	cfg     clusterConfig
	added   int // brokers, removed ones included
}

// DatabaseURL is that of the metadata database, without any proxy.
func (c *Cluster) DatabaseURL() string {
	if url, set := c.cfg.all[databaseSetting]; set {
		return url
	}
	return c.Postgres.URL()
}

// ConfigFile is the path of the configuration of broker id. The broker reads it at each start.
func (c *Cluster) ConfigFile(id int) string { return configFile(c.Broker(id).Dir) }

// RunJobs runs each job once on all running brokers (option ManualJobs), and ends the test if one
// fails, or if all brokers skip it.
func (c *Cluster) RunJobs(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		ran := false
		for _, b := range c.brokers {
			if !b.Up() {
				continue
			}
			err := b.Jobs.RunOnce(name)
			if err != nil && !errors.Is(err, jobs.ErrSkipped) {
				t.Fatalf("job %s of the broker in %s: %v", name, b.Dir, err)
			}
			ran = ran || err == nil
		}
		if !ran {
			t.Fatalf("no broker has run job %s", name)
		}
	}
}

// Broker is the broker with that node.id.
func (c *Cluster) Broker(id int) *Broker { return c.brokers[id-1] }

// Brokers are all brokers, in the order of their ids.
func (c *Cluster) Brokers() []*Broker { return c.brokers }

// Listener is the proxy in front of broker id (option Proxies).
func (c *Cluster) Listener(id int) *Proxy { return c.listen[id-1] }

// Metadata is the proxy between broker id and Postgres (option Proxies).
func (c *Cluster) Metadata(id int) *Proxy { return c.meta[id-1] }

// Address is what clients are told to connect to for broker id.
func (c *Cluster) Address(id int) string {
	if c.listen != nil {
		return c.listen[id-1].Addr()
	}
	return c.brokers[id-1].Addr
}

// Bootstrap is the addresses of all brokers, comma-separated; see OneSeed.
func (c *Cluster) Bootstrap() string {
	if c.cfg.oneSeed {
		return c.Address(1)
	}
	addrs := make([]string, len(c.brokers))
	for i := range c.brokers {
		addrs[i] = c.Address(i + 1)
	}
	return strings.Join(addrs, ",")
}

// LogDir is the log directory of broker id.
func (c *Cluster) LogDir(id int) string { return c.Broker(id).member.logDir }

// Disk is the disk of that broker, with Disks.
func (c *Cluster) Disk(id int) *Disk { return c.disks[id-1] }

// KillAll ends all running brokers by SIGKILL at once.
func (c *Cluster) KillAll(t testing.TB) {
	t.Helper()

	// Every broker gets the signal before the test waits for the first to end. Kill alone
	// would end them one after the other, and the last ones would see the others go.
	for _, b := range c.brokers {
		if b.Up() {
			b.signal(t, syscall.SIGKILL)
		}
	}

	for _, b := range c.brokers {
		if b.Up() {
			b.Kill(t)
		}
	}
}

// StartAll starts the brokers that do not run, at the same time.
func (c *Cluster) StartAll(t testing.TB) {
	t.Helper()
	c.atOnce(t, "start", func(b *Broker) error {
		if b.Up() {
			return nil
		}
		return b.TryStart()
	})
}

// StopAll ends the brokers that run, cleanly and at the same time.
func (c *Cluster) StopAll(t testing.TB) {
	t.Helper()
	c.stopAll(t, (*Broker).TryStop)
}

func (c *Cluster) stopAll(t testing.TB, try func(*Broker) error) {
	t.Helper()
	c.atOnce(t, "stop", func(b *Broker) error {
		if !b.Up() {
			return nil
		}
		if b.paused {
			b.Resume(t)
		}
		return try(b)
	})
}

func (c *Cluster) atOnce(t testing.TB, what string, do func(*Broker) error) {
	t.Helper()

	// Only the test's own goroutine may end the test, and the others return errors.
	errs := make([]chan error, len(c.brokers))
	for i, b := range c.brokers {
		errs[i] = make(chan error, 1)
		go func() { errs[i] <- do(b) }()
	}

	for i, b := range c.brokers {
		if err := <-errs[i]; err != nil {
			t.Errorf("%s the broker in %s: %v\n%s", what, b.Dir, err, tail(b.Log, 30))
		}
	}

	if t.Failed() {
		t.FailNow()
	}
}
