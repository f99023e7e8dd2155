package scenario

import (
	"bytes"
	"errors"
	"hash/crc32"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/jobs"
	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/internal/cli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testcluster/secure"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/tiering"
	"varve/tiering/buckettest"
)

// A stateCluster is a secure broker with manual jobs, and a bucket with versioning. It notes what they store.
type stateCluster struct {
	*testcluster.Cluster
	t      *testing.T
	users  secure.Users
	bucket *bucket.Handle
	sql    *testpg.Session

	keys  sync.Map        // every key that was ever put
	files map[string]bool // every path that was seen in the log directory
}

func startStateCluster(t *testing.T) *stateCluster {
	c := &stateCluster{t: t, users: secure.NewUsers(t), files: map[string]bool{}}
	mock := buckettest.Kind{Versioning: "Enabled", Refuse: func(r *http.Request) *buckettest.Answer {
		if r.Method == http.MethodPut {
			c.keys.Store(strings.SplitN(r.URL.Path, "/", 4)[3], true) // after bucket and prefix
		}
		return nil
	}}.NewStore()
	c.Cluster = testcluster.New(t, inprocess.Run(inprocess.NoDeleteGrace), testcluster.ManualJobs(),
		testcluster.MockBucket(mock), testcluster.Registry(), c.users.Option(), testcluster.Stopped(),
		testcluster.Settings("varve.audit.topic=audit", "log.segment.delete.delay.ms=0",
			"varve.backup.drill.interval.ms=3600000", "varve.tier.cache.memory.bytes=16777216"))
	c.Reconfigure(t, testcluster.Set("varve.audit.log", filepath.Join(c.Broker(1).Dir, "audit.log")))
	c.StartAll(t)

	var err error
	c.bucket, err = buckets.Open(t.Context(), c.BucketURL())
	c.check(err)
	c.sql = testpg.Connect(t, c.DatabaseURL())
	return c
}

func (c *stateCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// until runs the broker's jobs until done returns true. Backups and drills happen only on request, and the scrubber,
// which paces itself, never.
func (c *stateCluster) until(what string, done func() bool) {
	c.t.Helper()
	err := testwait.Retry(time.Minute, 5*time.Millisecond, func() error {
		if done() {
			return nil
		}
		failed := errors.New("timed out waiting for " + what)
		for _, name := range c.Broker(1).Jobs.Names() {
			if c.Broker(1).Up() && !slices.Contains([]string{"backup", "drill", "scrub"}, name) {
				if err := c.Broker(1).Jobs.RunOnce(name); !errors.Is(err, jobs.ErrSkipped) {
					failed = errors.Join(failed, err)
				}
			}
		}
		c.noteFiles()
		return failed
	})
	c.check(err)
}

func (c *stateCluster) untilSQL(condition string) {
	c.t.Helper()
	c.until(condition, func() bool { return testpg.Value[bool](c.t, c.sql, "SELECT "+condition) })
}

// try runs a command as admin. CONFIG stands for the flag with the broker's configuration.
func (c *stateCluster) try(command string) (out string, status int) {
	var stdout, stderr bytes.Buffer
	env := cli.Env{Stdin: strings.NewReader(""), Stdout: &stdout, Stderr: &stderr}
	if !strings.Contains(command, "CONFIG") {
		env.Vars = []string{"VARVE_BROKERS=" + c.Bootstrap(), "VARVE_USER=admin", "VARVE_SASL_MECHANISM=SCRAM-SHA-512",
			"VARVE_PASS=" + c.users.Passwords["admin"], "VARVE_TLS_CA=" + c.users.Authority()}
	}
	args := strings.Fields(strings.Replace(command, "CONFIG", "--config "+c.ConfigFile(1), 1))
	status = cli.Run(c.t.Context(), args, env)
	return stdout.String() + stderr.String(), status
}

// varve runs a command that must succeed.
func (c *stateCluster) varve(command string) string {
	c.t.Helper()
	out, status := c.try(command)
	if status != 0 {
		c.t.Fatalf("varve %s: %s", command, out)
	}
	return out
}

// withJobs runs a command that waits for the broker's jobs, and checks its exit status.
func (c *stateCluster) withJobs(command string, want int) (out string) {
	c.t.Helper()
	ended := make(chan int, 1)
	go func() {
		var status int
		out, status = c.try(command)
		ended <- status
	}()
	c.until(command, func() bool { return len(ended) > 0 })
	if status := <-ended; status != want {
		c.t.Fatalf("varve %s: status %d: %s", command, status, out)
	}
	return out
}

func (c *stateCluster) client(more ...kgo.Opt) *kgo.Client {
	options, err := c.users.Client()
	c.check(err)
	options = append(options, kgo.SeedBrokers(c.Bootstrap()), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	client, err := kgo.NewClient(append(options, more...)...)
	c.check(err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *stateCluster) put(key string, data []byte) {
	c.check(c.bucket.Put(c.t.Context(), key, bytes.NewReader(data), tiering.PutOptions{Size: int64(len(data)),
		CRC32C: crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))}))
}
