package feed_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/jobs"
	"varve/internal/broker"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/table"
	"varve/internal/table/feed"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/internal/test/testtable"
	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/tiering/file"
)

func TestMain(m *testing.M) { os.Exit(testpg.Main(m).Run()) }

const topic = "orders"

// A cluster is three brokers whose jobs run on request, and one topic with a table.
type cluster struct {
	testtable.Table
	t             *testing.T
	dir, database string
	store         *postgres.Store
	addrs         [3]string
	brokers       [3]*broker.Broker
	jobs          [3]*jobs.Manual
}

func startCluster(t *testing.T, database string, partitions int32, replicas int16, settings ...string) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), database: database}
	for i := range c.addrs {
		c.addrs[i] = testcluster.FreeAddress(t)
	}
	t.Cleanup(func() { c.stop(0, 1, 2) })
	c.start(0, 1, 2)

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
		created, err := admin.CreateTopic(t.Context(), partitions, replicas, configs, topic)
		c.Store, c.Topic = c.store.Tables(), metadata.TopicID(created.ID)
		return err
	}))
	return c
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) path(name ...any) string { return filepath.Join(c.dir, fmt.Sprint(name...)) }

func (c *cluster) start(ids ...int) {
	for _, id := range ids {
		settings, err := config.NewBroker(map[string]string{"node.id": fmt.Sprint(id), "log.dirs": c.path(id),
			"listeners": "PLAINTEXT://" + c.addrs[id], "varve.http.listen": "127.0.0.1:0",
			"varve.metadata.url": c.database, "varve.bucket.url": "file://" + c.path("bucket"),
			"min.insync.replicas": "1", "varve.console.enable": "false", "varve.log.dir.free.min.bytes": "0",
			"auto.leader.rebalance.enable": "false", "varve.metadata.standby.lag.ms": "0",
			"varve.table.commit.interval.ms": "100", "log.cleaner.backoff.ms": "3600000",
			"varve.tail.interval.ms": "0"}) // with tails, an unclean election would lose nothing
		c.check(err)
		c.jobs[id] = &jobs.Manual{}
		c.brokers[id], err = broker.Start(context.Background(), broker.Config{Settings: settings, Jobs: c.jobs[id]})
		c.check(err)
		testwait.Until(c.t, time.Minute, "the jobs", func() bool {
			return slices.Contains(c.jobs[id].Names(), feed.FreshJob) && slices.Contains(c.jobs[id].Names(), "upload")
		})
	}
}

func (c *cluster) stop(ids ...int) {
	var stops sync.WaitGroup
	for _, id := range ids {
		if b := c.brokers[id]; b != nil {
			stops.Go(func() { _ = b.Stop() })
		}
		c.brokers[id], c.jobs[id] = nil, nil
	}
	stops.Wait()
}

func (c *cluster) running() []*jobs.Manual {
	return slices.DeleteFunc(slices.Clone(c.jobs[:]), func(m *jobs.Manual) bool { return m == nil })
}

// run runs jobs on all brokers, and returns how many runs have failed.
func (c *cluster) run(names ...string) (failed int) {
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

func (c *cluster) client(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.addrs[:]...), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))...)
	c.check(err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *cluster) begin(id string) *kgo.Client {
	client := c.client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	c.check(client.BeginTransaction())
	return client
}

// produce writes a record of 600 bytes for each key.
func (c *cluster) produce(client *kgo.Client, partition int32, keys string) {
	var records []*kgo.Record
	for key := range strings.FieldsSeq(keys) {
		records = append(records,
			&kgo.Record{Partition: partition, Key: []byte(key), Value: []byte(strings.Repeat("v", 600))})
	}
	c.check(client.ProduceSync(c.t.Context(), records...).FirstErr())
}

// awaitStable waits until partition 0 has that last stable offset.
func (c *cluster) awaitStable(offset int64) {
	admin := kadm.NewClient(c.client())
	c.check(testwait.Retry(time.Minute, 10*time.Millisecond, func() error {
		if listed, err := admin.ListCommittedOffsets(c.t.Context(), topic); listed[topic][0].Offset != offset {
			return errors.Join(fmt.Errorf("last stable offset: %+v, want %d", listed[topic][0], offset), err)
		}
		return nil
	}))
}

func (c *cluster) partition() *metadata.Partition {
	im, err := c.store.Load(c.t.Context(), nil)
	c.check(err)
	return im.Topics[c.Topic].Partitions[0]
}

func (c *cluster) status() table.Status {
	status, err := c.Store.Status(c.t.Context(), c.Topic)
	c.check(err)
	return status
}

func (c *cluster) keys() (keys []string) {
	for _, row := range c.Rows(c.t) {
		keys = append(keys, fmt.Sprintf("%s", row["kafka_key"]))
	}
	slices.Sort(keys)
	return keys
}

// want updates the table, which must then have these keys, and lag for that cause.
func (c *cluster) want(keys string, cause table.Cause) table.Status {
	c.t.Helper()
	status := c.Update(c.t, c.running()...)
	if got := strings.Join(c.keys(), " "); got != keys || status.Cause != cause {
		c.t.Fatalf("the table has %q and lags for %q, want %q and %q", got, status.Cause, keys, cause)
	}
	return status
}

// trim moves the sealed segments to the bucket, until the leader of partition 0 has only one.
func (c *cluster) trim() {
	testwait.Until(c.t, time.Minute, "uploads", func() bool {
		c.run("upload", "damage-check", "trim")
		segments, _ := filepath.Glob(c.path(c.partition().Leader, "/", topic, "-0/*.log"))
		return len(segments) == 1
	})
}
