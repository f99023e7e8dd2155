package offline_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testpg"
	"varve/internal/test/testtail"
)

func TestMain(m *testing.M) { testcli.Main(m) }

// A cluster has the topic orders, with two partitions. It uploads, ships and backs up only when asked to.
type cluster struct {
	*testcluster.Cluster
	t      *testing.T
	sql    *testpg.Session
	client *kgo.Client
	ends   [2]int64
}

func start(t *testing.T, options ...testcluster.ClusterOption) *cluster {
	t.Helper()
	c := &cluster{t: t, Cluster: testcluster.New(t, inprocess.Run(inprocess.NoDeleteGrace), testcluster.ManualJobs(),
		testcluster.Settings("log.retention.ms=-1", "varve.upload.max.age.ms=1", "default.replication.factor=1",
			"min.insync.replicas=1", "remote.log.manager.task.interval.ms=1", "log.retention.check.interval.ms=1"),
		testcluster.Options(options...))}
	c.sql = testpg.Connect(t, c.DatabaseURL())
	c.create()
	c.backUp()
	return c
}

func (c *cluster) create() {
	c.t.Helper()
	c.ask("topic create orders -p 2 -c varve.tier.key.filters=true")
	c.client = testcli.NewClient(c.t, c.Address(1), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	c.ends = [2]int64{}
}

// ask runs a command through the brokers.
func (c *cluster) ask(line string, more ...string) string {
	c.t.Helper()
	out, err := testcli.RunVarve(c.t, append(testcli.Words(line, more...), "--brokers", c.Bootstrap())...)
	testcli.Check(c.t, err)
	return out
}

// read runs a command with --bucket.
func (c *cluster) read(line string, more ...string) (stdout, stderr string, err error) {
	return testcli.RunWithStderr(c.t, append(testcli.Words(line, more...), "--bucket", c.BucketURL())...)
}

// expect wants the values that consume --bucket prints with some flags, in any order.
func (c *cluster) expect(flags, want string) (stderr string) {
	c.t.Helper()
	out, stderr, err := c.read("topic consume orders -f text " + flags)
	if got := strings.Join(slices.Sorted(slices.Values(strings.Fields(out))), " "); err != nil || got != want {
		c.t.Fatalf("consume %s: %q, %v; want %q\n%s", flags, got, err, want, stderr)
	}
	return stderr
}

// refuse wants a command with --bucket to fail, and returns what it has printed.
func (c *cluster) refuse(line, want string) string {
	c.t.Helper()
	out, _, err := c.read(line)
	if err == nil || !strings.Contains(err.Error(), want) {
		c.t.Fatalf("%s: error %v, want %q", line, err, want)
	}
	return out
}

// write sends a record for each value, which is also its key.
func (c *cluster) write(partition int32, values ...string) {
	c.t.Helper()
	c.writeBy(c.client, partition, values...)
}

func (c *cluster) writeBy(client *kgo.Client, partition int32, values ...string) {
	c.t.Helper()
	for _, value := range values {
		r := &kgo.Record{Topic: "orders", Partition: partition, Key: []byte(value), Value: []byte(value)}
		testcli.Check(c.t, client.ProduceSync(c.t.Context(), r).FirstErr())
		c.ends[partition] = r.Offset + 1
	}
}

// work runs jobs on all brokers. What counts is what they achieve.
func (c *cluster) work(jobs ...string) {
	for _, job := range jobs {
		for _, b := range c.Brokers() {
			_ = b.Jobs.RunOnce(job)
		}
	}
}

func (c *cluster) backUp() {
	c.t.Helper()
	testcli.Eventually(c.t, func() (err error) {
		for _, b := range c.Brokers() {
			if err = b.Jobs.RunOnce("backup"); err == nil {
				break
			}
		}
		return err
	})
}

func (c *cluster) topicID() uuid.UUID {
	return testpg.Value[uuid.UUID](c.t, c.sql, `SELECT topic_id FROM topic WHERE name = 'orders'`)
}

// upload makes a segment of what partition 0 has got.
func (c *cluster) upload() {
	c.t.Helper()
	testcli.Eventually(c.t, func() error {
		c.work("upload")
		if c.ends[0] > testpg.Value[int64](c.t, c.sql, `SELECT coalesce(max(end_offset), 0) FROM remote_segment
			WHERE state = 1 AND partition = 0 AND topic_id = $1`, c.topicID()) {
			return errors.New("the upload is missing")
		}
		return nil
	})
}

// ship has the leader of a partition ship its records from an offset on.
func (c *cluster) ship(partition int, from int64) {
	c.t.Helper()
	id := c.topicID()
	leader := testpg.Value[int](c.t, c.sql, `SELECT leader FROM partition WHERE topic_id = $1 AND partition = $2`, id,
		partition)
	testcli.Eventually(c.t, func() error {
		_ = c.Broker(leader).Jobs.RunOnce("tail")
		shipped, err := testtail.Read(c.BucketDir())
		if err == nil && shipped.End(id, partition, from) < c.ends[partition] {
			err = errors.New("the tail is missing")
		}
		return err
	})
}

// erase returns when the old objects are deleted.
func (c *cluster) erase(key string) {
	c.t.Helper()
	done := make(chan error, 1)
	go func() {
		_, err := testcli.RunVarve(c.t, "topic", "erase", "orders", "--key", key, "--config", c.ConfigFile(1))
		done <- err
	}()
	testcli.Eventually(c.t, func() error {
		c.work("erase-poll", "erase", "upload", "tail")
		c.sql.Exec(c.t, `UPDATE remote_segment SET changed_at = now() - interval '5 minutes' WHERE segment_id IN
			(SELECT segment_id FROM remote_segment WHERE state = 2 FOR UPDATE SKIP LOCKED)`)
		c.work("sweep")
		if len(done) == 0 {
			return errors.New("the erasure goes on")
		}
		return nil
	})
	testcli.Check(c.t, <-done)
}

// object returns the path of an object of the segment of partition 0 that begins at an offset.
func (c *cluster) object(base int, kind string) string {
	c.t.Helper()
	paths, err := filepath.Glob(fmt.Sprintf("%s/??/%s/0/%020d-*.%s", c.BucketDir(), c.topicID(), base, kind))
	if err != nil || len(paths) != 1 {
		c.t.Fatalf("objects at offset %d: %v, %v", base, paths, err)
	}
	return paths[0]
}
