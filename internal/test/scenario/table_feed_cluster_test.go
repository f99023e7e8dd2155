package scenario

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/jobs"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/table"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testtable"
	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/tiering/file"
)

const feedTopic = "orders"

// A feedCluster is three brokers whose jobs run on request, and one topic with a table.
type feedCluster struct {
	testtable.Table
	*testcluster.Cluster
	t     *testing.T
	store *postgres.Store
}

func startFeedCluster(t *testing.T, database string, partitions int32, replicas int16,
	settings ...string) *feedCluster {
	c := &feedCluster{t: t, Cluster: testcluster.New(t, inprocess.Run(), testcluster.Brokers(3),
		testcluster.ManualJobs(),
		testcluster.Database(database), testcluster.Settings("min.insync.replicas=1",
			"varve.table.commit.interval.ms=100", "log.cleaner.backoff.ms=3600000"),
		testcluster.Disable("auto.leader.rebalance.enable", "the tests choose the leaders"))}
	t.Cleanup(func() { c.StopAll(t) })

	var err error
	c.store, err = postgres.Open(t.Context(), postgres.Config{URL: database})
	c.check(err)
	t.Cleanup(c.store.Close)
	c.Bucket, err = file.Open(t.Context(), &url.URL{Scheme: "file", Path: c.path("bucket")})
	c.check(err)

	configs := map[string]*string{config.TableEnable: new("true")}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		configs[name] = &value
	}
	admin := kadm.NewClient(c.client())
	c.check(testwait.Retry(time.Minute, 10*time.Millisecond, func() error {
		created, err := admin.CreateTopic(t.Context(), partitions, replicas, configs, feedTopic)
		c.Store, c.Topic = c.store.Tables(), metadata.TopicID(created.ID)
		return err
	}))
	return c
}

func (c *feedCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *feedCluster) path(name ...any) string { return filepath.Join(c.Dir, fmt.Sprint(name...)) }

func (c *feedCluster) running() (all []*jobs.Manual) {
	for _, b := range c.Brokers() {
		if b.Up() {
			all = append(all, b.Jobs)
		}
	}
	return all
}

// run runs jobs on all brokers, and returns how many runs have failed.
func (c *feedCluster) run(names ...string) (failed int) {
	for _, name := range names {
		for _, m := range c.running() {
			if err := m.RunOnce(name); err != nil {
				c.t.Log(name, err)
				failed++
			}
		}
	}
	return failed
}

// createTable leaves the table empty. A committer whose metadata is behind Postgres creates it only in a later run.
func (c *feedCluster) createTable() {
	testwait.Until(c.t, time.Minute, "the table", func() bool {
		c.run("table-commit")
		created, err := c.Store.Get(c.t.Context(), c.Ref())
		return err == nil && created.Readable()
	})
}

func (c *feedCluster) client(opts ...kgo.Opt) *kgo.Client {
	seeds := strings.Split(c.Bootstrap(), ",")
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(feedTopic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))...)
	c.check(err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *feedCluster) begin(id string) *kgo.Client {
	client := c.client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	c.check(client.BeginTransaction())
	return client
}

// produce writes a record of 600 bytes for each key.
func (c *feedCluster) produce(client *kgo.Client, partition int32, keys string) {
	var records []*kgo.Record
	for key := range strings.FieldsSeq(keys) {
		records = append(records,
			&kgo.Record{Partition: partition, Key: []byte(key), Value: []byte(strings.Repeat("v", 600))})
	}
	c.check(client.ProduceSync(c.t.Context(), records...).FirstErr())
}

// awaitStable waits until partition 0 has that last stable offset.
func (c *feedCluster) awaitStable(offset int64) {
	admin := kadm.NewClient(c.client())
	c.check(testwait.Retry(time.Minute, 10*time.Millisecond, func() error {
		if listed, err := admin.ListCommittedOffsets(c.t.Context(), feedTopic); listed[feedTopic][0].Offset != offset {
			return errors.Join(fmt.Errorf("last stable offset: %+v, want %d", listed[feedTopic][0], offset), err)
		}
		return nil
	}))
}

func (c *feedCluster) partition() *metadata.Partition {
	im, err := c.store.Load(c.t.Context(), nil)
	c.check(err)
	return im.Topics[c.Topic].Partitions[0]
}

func (c *feedCluster) status() table.Status {
	status, err := c.Store.Status(c.t.Context(), table.Table{Topic: c.Topic})
	c.check(err)
	return status
}

func (c *feedCluster) keys() (keys []string) {
	for _, row := range c.Rows(c.t) {
		keys = append(keys, fmt.Sprintf("%s", row["kafka_key"]))
	}
	slices.Sort(keys)
	return keys
}

// want updates the table, which must then have these keys, and lag for that cause.
func (c *feedCluster) want(keys string, cause table.Cause) table.Status {
	c.t.Helper()
	status := c.Update(c.t, c.running()...)
	if got := strings.Join(c.keys(), " "); got != keys || status.Cause != cause {
		c.t.Fatalf("the table has %q and lags for %q, want %q and %q", got, status.Cause, keys, cause)
	}
	return status
}

// trim moves the sealed segments to the bucket, until the leader of partition 0 has only one.
func (c *feedCluster) trim() {
	testwait.Until(c.t, time.Minute, "uploads", func() bool {
		c.run("upload", "damage-check", "trim")
		segments, _ := filepath.Glob(filepath.Join(c.LogDir(int(c.partition().Leader)), feedTopic+"-0/*.log"))
		return len(segments) == 1
	})
}
