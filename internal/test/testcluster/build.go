package testcluster

import (
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"varve/internal/test/testpg"
)

const (
	databaseSetting = "varve.metadata.url"
	bucketSetting   = "varve.bucket.url"
)

// shortIntervals are the only defaults that New changes.
var shortIntervals = map[string]string{
	"remote.log.manager.task.interval.ms": "50",
	"group.initial.rebalance.delay.ms":    "0",
	"varve.metadata.standby.lag.ms":       "0",
}

// A member is what a Cluster needs to write a broker's configuration.
type member struct {
	id      int
	logDir  string            // the first of log.dirs
	base    map[string]string // addresses and directories, unless options set them
	options []ClusterOption   // of Cluster.Add
}

// New starts a cluster that runs until the test ends, and returns when all brokers serve. Without
// options it is one broker process, a new database on the shared Postgres, and a bucket in a directory.
func New(t testing.TB, options ...ClusterOption) *Cluster {
	t.Helper()
	cfg := clusterConfig{brokers: 1, protocol: "PLAINTEXT", all: shortIntervals,
		own: map[int]map[string]string{}, reasons: map[string]string{}}.with(options...)
	if cfg.dir == "" {
		cfg.dir = t.TempDir()
	}
	given := cfg.all[databaseSetting] != ""
	if cfg.postgres == nil && !given {
		cfg.all[databaseSetting] = testpg.URL(t)
	}

	c := &Cluster{Dir: cfg.dir, Postgres: cfg.postgres, cfg: cfg}
	c.setUpBucket(t)
	if cfg.released && !given { // testpg has made the schema of this tree's version
		testpg.Exec(t, c.DatabaseURL(), "DROP SCHEMA public CASCADE; CREATE SCHEMA public")
	}
	if cfg.level > 0 {
		c.StoreLevel(t, cfg.level)
	}
	if cfg.enroll != nil {
		check(t, cfg.enroll(c.DatabaseURL()))
	}
	for range cfg.brokers {
		c.Add(t)
	}
	return c
}

// StartCluster is New for end-to-end tests: n processes in dir with a Postgres server of their own,
// default.replication.factor min(n, 3), min.insync.replicas 2 (1 with fewer than three), and a tier
// that works every half second.
func StartCluster(t testing.TB, dir string, n int, options ...ClusterOption) *Cluster {
	t.Helper()
	return New(t, Brokers(n), Set("default.replication.factor", strconv.Itoa(min(n, 3))),
		Set("min.insync.replicas", strconv.Itoa(max(1, min(n, 3)-1))),
		Settings("remote.log.manager.task.interval.ms=500", "log.retention.check.interval.ms=500"),
		Options(options...),
		func(c *clusterConfig) {
			if c.dir = dir; c.postgres == nil {
				c.postgres = testpg.Server(t)
			}
		})
}

// Add starts one more broker on an empty disk, with the cluster's options and then its own. Its
// address stays reserved while it is down.
func (c *Cluster) Add(t testing.TB, options ...ClusterOption) *Broker {
	t.Helper()
	c.added++
	cfg := c.cfg.with(options...)
	dir := filepath.Join(c.Dir, fmt.Sprintf("broker-%d", c.added))
	check(t, os.MkdirAll(dir, 0o755))

	logDir := filepath.Join(dir, "log")
	if cfg.disks {
		d := NewDisk(t, filepath.Join(dir, "disk"))
		c.disks = append(c.disks, d)
		logDir = filepath.Join(d.Path, "log")
	}

	b := cfg.newBroker(t, dir)
	b.Addr = FreeAddress(t)
	base := map[string]string{"listeners": cfg.protocol + "://" + b.Addr, "varve.http.listen": loopback(0),
		"log.dirs": logDir, databaseSetting: c.DatabaseURL()}
	if !cfg.autoIDs {
		base["node.id"] = strconv.Itoa(c.added)
	}

	// Clients and other brokers connect to the advertised address. With the proxy's
	// there, all of them can be cut off.
	if cfg.proxies {
		postgres, err := url.Parse(c.DatabaseURL())
		check(t, err)
		front, back := StartProxy(t, b.Addr), StartProxy(t, postgres.Host)
		postgres.Host = back.Addr()
		base["advertised.listeners"] = cfg.protocol + "://" + front.Addr()
		options = append([]ClusterOption{Database(postgres.String())}, options...)
		c.listen, c.meta = append(c.listen, front), append(c.meta, back)
	}

	b.member = member{id: c.added, base: base, options: options}
	c.writeConfig(t, b)
	c.brokers = append(c.brokers, b)
	b.stopWith(t)
	if !cfg.stopped {
		b.Start(t)
	}
	return b
}

func (c clusterConfig) newBroker(t testing.TB, dir string) *Broker {
	t.Helper()
	switch {
	case c.launch != nil:
		return &Broker{Dir: dir, Log: filepath.Join(dir, "varve.log"),
			system: &embedded{launch: c.launch, manual: c.manual, log: c.log}}
	case c.manual:
		t.Fatal("testcluster: ManualJobs needs inprocess.Run")
	case c.program == "":
		c.program = Binary(t)
	}
	return NewBroker(c.program, dir, configFile(dir), c.env...)
}

// Reconfigure applies options that change settings, and rewrites the configuration files. Running
// brokers get them at their next start.
func (c *Cluster) Reconfigure(t testing.TB, options ...ClusterOption) {
	t.Helper()
	c.cfg = c.cfg.with(options...)
	for _, b := range c.brokers {
		c.writeConfig(t, b)
	}
}

func (c *Cluster) writeConfig(t testing.TB, b *Broker) {
	t.Helper()
	cfg := c.cfg.with(b.member.options...)
	set := maps.Clone(b.member.base)
	maps.Copy(set, cfg.all)
	maps.Copy(set, cfg.own[b.member.id])
	if set[bucketSetting] == "" {
		delete(set, bucketSetting)
	}
	check(t, checkDisabled(set, cfg.reasons))
	b.member.logDir, _, _ = strings.Cut(set["log.dirs"], ",")

	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(set)) {
		fmt.Fprintf(&text, "%s=%s\n", name, set[name])
	}
	check(t, os.WriteFile(configFile(b.Dir), []byte(text.String()), 0o600))
}

func configFile(dir string) string { return filepath.Join(dir, "varve.properties") }

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
