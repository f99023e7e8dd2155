package testcluster

import (
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"varve/internal/config/feature"
	"varve/internal/test/testminio"
	"varve/internal/test/testpg"
)

// A ClusterOption changes how a Cluster runs its brokers. Later options win.
type ClusterOption func(*clusterConfig)

type clusterConfig struct {
	dir      string // empty: a temporary one
	brokers  int
	all      map[string]string
	own      map[int]map[string]string
	reasons  map[string]string // by the setting that is disabled
	protocol string            // of the listener
	proxies  bool
	disks    bool
	autoIDs  bool
	oneSeed  bool
	stopped  bool
	manual   bool
	level    feature.Level // 0: the newest

	launch   Launcher  // nil: the brokers are processes
	log      io.Writer // may be nil
	env      []string
	program  string // empty: this tree's
	released bool   // program makes its own schema

	postgres *testpg.Private // nil: the shared server
	enroll   func(databaseURL string) error
	mock     http.Handler // serves the bucket
}

// with returns a copy of c with the options applied.
func (c clusterConfig) with(options ...ClusterOption) clusterConfig {
	c.all, c.own, c.reasons, c.env = maps.Clone(c.all), maps.Clone(c.own), maps.Clone(c.reasons), slices.Clone(c.env)
	for id, set := range c.own {
		c.own[id] = maps.Clone(set)
	}
	Options(options...)(&c)
	return c
}

// Options combines several options into one.
func Options(options ...ClusterOption) ClusterOption {
	return func(c *clusterConfig) {
		for _, o := range options {
			o(c)
		}
	}
}

// Brokers sets the number of brokers. It may be 0: see Cluster.Add.
func Brokers(n int) ClusterOption { return func(c *clusterConfig) { c.brokers = n } }

// DefaultIntervals keeps the tier's task interval and the standby lag as in production. That saves CPU
// in tests that wait for neither.
func DefaultIntervals() ClusterOption {
	return func(c *clusterConfig) {
		delete(c.all, "remote.log.manager.task.interval.ms")
		delete(c.all, "varve.metadata.standby.lag.ms")
	}
}

// LogTo copies the logs of in-process brokers to w, which must be safe for concurrent use. Each line
// begins with the broker's name.
func LogTo(w io.Writer) ClusterOption { return func(c *clusterConfig) { c.log = w } }

// Stopped configures brokers without starting them.
func Stopped() ClusterOption { return func(c *clusterConfig) { c.stopped = true } }

// ManualJobs has periodic work run only on request: see Cluster.RunJobs. It needs in-process brokers.
func ManualJobs() ClusterOption { return func(c *clusterConfig) { c.manual = true } }

// Registry has each broker serve the schema registry, at Broker.Registry.
func Registry() ClusterOption { return Set("varve.registry.listen", loopback(0)) }

// Database keeps the metadata in an existing database.
func Database(url string) ClusterOption { return Set(databaseSetting, url) }

// Security sets the listener's security protocol. enroll creates the users before the first broker
// starts. Package secure supplies both.
func Security(protocol string, enroll func(databaseURL string) error) ClusterOption {
	return func(c *clusterConfig) { c.protocol, c.enroll = protocol, enroll }
}

// Processes runs the brokers from a test binary that acts as varve, with more environment
// variables as KEY=value.
func Processes(binary string, env ...string) ClusterOption {
	return func(c *clusterConfig) { c.launch, c.program, c.env = nil, binary, append(c.env, env...) }
}

// Settings is Set for several keys, each as name=value.
func Settings(settings ...string) ClusterOption {
	return func(c *clusterConfig) {
		for _, s := range settings {
			name, value, _ := strings.Cut(s, "=")
			c.all[name] = value
		}
	}
}

// SetAll is Set for several keys.
func SetAll(settings map[string]string) ClusterOption {
	return func(c *clusterConfig) { maps.Copy(c.all, settings) }
}

// Set sets a configuration key of every broker. To switch a default feature off, use Disable.
func Set(name, value string) ClusterOption {
	return func(c *clusterConfig) { c.all[name] = value }
}

// SetBroker sets a configuration key of one broker; it wins over Set.
func SetBroker(id int, name, value string) ClusterOption {
	return func(c *clusterConfig) {
		if c.own[id] == nil {
			c.own[id] = map[string]string{}
		}
		c.own[id][name] = value
	}
}

// Proxies puts a Proxy before each broker's listener, which clients and the other brokers then use,
// and one between each broker and Postgres: see Cluster.Listener and Cluster.Metadata.
func Proxies() ClusterOption {
	return func(c *clusterConfig) { c.proxies = true }
}

// Disks gives each broker's logs a file system of their own whose power can be cut: see
// Cluster.Disk. Where that is not possible the test is skipped.
func Disks() ClusterOption { return func(c *clusterConfig) { c.disks = true } }

// Program has the brokers run another varve than this tree's, a released one, on a database in
// which nobody made a schema yet. See Broker.SetProgram.
func Program(binary string) ClusterOption {
	return func(c *clusterConfig) { c.program, c.released = binary, true }
}

// Postgres keeps the metadata in a server that runs already: in its database, unless
// varve.metadata.url is set.
func Postgres(server *testpg.Private) ClusterOption {
	return func(c *clusterConfig) { c.postgres = server }
}

// MinIO keeps the bucket in a MinIO server instead of a directory. The bucket must exist.
func MinIO(s *testminio.Server, bucket string) ClusterOption {
	return func(c *clusterConfig) {
		c.all[bucketSetting] = "s3://" + bucket + "?path-style=true&region=us-east-1&endpoint=" +
			url.QueryEscape("http://"+s.Endpoint)
		c.env = append(c.env, "AWS_ACCESS_KEY_ID="+s.AccessKey, "AWS_SECRET_ACCESS_KEY="+s.SecretKey)
	}
}
