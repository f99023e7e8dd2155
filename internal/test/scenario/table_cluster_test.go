package scenario

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/bucket/buckets"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/table"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testpg"
	"varve/internal/test/testtable"
	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/buckettest"
	_ "varve/tiering/s3" // the driver of the mocks
)

const tableTopic = "orders"

// A tableCluster is a broker whose jobs run on request, a bucket with versioning, and a topic with two partitions.
type tableCluster struct {
	built *testcluster.Cluster
	testtable.Table
	t        *testing.T
	settings *config.Broker
	broker   *testcluster.Broker
	store    *postgres.Store
	sql      *testpg.Session
	client   *kgo.Client
	hook     atomic.Pointer[func(*http.Request) *buckettest.Answer]
}

func startTableCluster(t *testing.T, enabled bool, options ...testcluster.ClusterOption) *tableCluster {
	t.Parallel()
	c := &tableCluster{t: t}
	c.hook.Store(new(buckettest.Forbids()))
	mock := buckettest.Kind{Versioning: "Enabled",
		Refuse: func(r *http.Request) *buckettest.Answer { return (*c.hook.Load())(r) }}.NewStore()
	built := testcluster.New(t, testcluster.ManualJobs(), testcluster.MockBucket(mock), testcluster.Registry(),
		testcluster.Settings("log.segment.delete.delay.ms=0", "varve.console.local.enable=true"),
		inprocess.Run(func(settings *config.Broker) { c.settings = settings }), testcluster.Options(options...))
	c.built, c.broker = built, built.Broker(1)
	database := built.DatabaseURL()

	var err error
	c.store, err = postgres.Open(t.Context(), postgres.Config{URL: database})
	c.check(err)
	t.Cleanup(c.store.Close)
	c.Bucket, err = buckets.Open(t.Context(), built.BucketURL())
	c.check(err)
	c.client, err = kgo.NewClient(kgo.SeedBrokers(c.broker.Addr), kgo.DefaultProduceTopic(tableTopic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	c.check(err)
	t.Cleanup(c.client.Close)

	created, err := kadm.NewClient(c.client).CreateTopic(t.Context(), 2, 1,
		map[string]*string{config.TableEnable: new(fmt.Sprint(enabled))}, tableTopic)
	c.check(err)
	c.Store, c.Topic, c.sql = c.store.Tables(), metadata.TopicID(created.ID), testpg.Connect(t, database)
	return c
}

func (c *tableCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *tableCluster) run(names ...string) {
	c.t.Helper()
	for _, name := range names {
		c.check(c.broker.Jobs.RunOnce(name))
	}
}

// enable returns when the table exists, or does not.
func (c *tableCluster) enable(on bool) {
	_, err := kadm.NewClient(c.client).AlterTopicConfigs(c.t.Context(),
		[]kadm.AlterConfig{{Name: config.TableEnable, Value: new(fmt.Sprint(on))}}, tableTopic)
	c.check(err)
	testwait.Until(c.t, time.Minute, "the setting", func() bool {
		c.run("table-commit")
		_, err := c.Store.Get(c.t.Context(), table.Table{Topic: c.Topic})
		return on == (err == nil)
	})
}

// produce writes records whose values are their keys.
func (c *tableCluster) produce(partition int32, keys ...string) {
	var records []*kgo.Record
	for _, key := range keys {
		records = append(records, &kgo.Record{Partition: partition, Key: []byte(key), Value: []byte(key)})
	}
	c.check(c.client.ProduceSync(c.t.Context(), records...).FirstErr())
}

// add commits a file.
func (c *tableCluster) add(partition int32, keys ...string) {
	c.produce(partition, keys...)
	c.Update(c.t, c.broker.Jobs)
}

func (c *tableCluster) deleteRecords(below int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(tableTopic, 0, below, -1)
	deleted, err := kadm.NewClient(c.client).DeleteRecords(c.t.Context(), offsets)
	c.check(errors.Join(err, deleted.Error()))
}

// rows returns them as PARTITION/OFFSET:KEY.
func (c *tableCluster) rows() string {
	var rows []string
	for _, r := range c.Rows(c.t) {
		rows = append(rows, fmt.Sprintf("%d/%d:%s", r["kafka_partition"], r["kafka_offset"], r["kafka_key"]))
	}
	slices.Sort(rows)
	return strings.Join(rows, " ")
}

func (c *tableCluster) wantRows(want string) {
	c.t.Helper()
	if c.Update(c.t, c.broker.Jobs); c.rows() != want {
		c.t.Fatalf("the table has %s, want %s", c.rows(), want)
	}
}

func (c *tableCluster) table() table.Table {
	t, err := c.Store.Get(c.t.Context(), table.Table{Topic: c.Topic})
	c.check(err)
	return t
}

// files returns the keys of the data files in a state, the oldest first.
func (c *tableCluster) files(state table.State) []string {
	return testpg.Value[[]string](c.t, c.sql, `SELECT array_agg(key ORDER BY added) FROM iceberg_object
		WHERE state = $1 AND partitions IS NOT NULL`, int(state))
}

func (c *tableCluster) read(body io.ReadCloser, err error) []byte {
	c.check(err)
	data, err := io.ReadAll(body)
	c.check(errors.Join(err, body.Close()))
	return data
}

func (c *tableCluster) get(key string) []byte { return c.read(c.Bucket.Get(c.t.Context(), key, 0, -1)) }

func (c *tableCluster) put(key string, data []byte) {
	c.check(c.Bucket.Delete(c.t.Context(), []string{key}))
	c.check(c.Bucket.Put(c.t.Context(), key, bytes.NewReader(data), tiering.PutOptions{Size: int64(len(data)),
		CRC32C: crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))}))
}

// holders decodes every version of every object, and returns the keys of those that have text.
func (c *tableCluster) holders(text string) (keys []string) {
	bucket, _ := c.Bucket.(tiering.VersionStore)
	versions, err := bucket.ListVersions(c.t.Context(), "")
	c.check(err)
	for _, v := range versions {
		data := buckettest.Content(c.read(bucket.GetVersion(c.t.Context(), v.Key, v.ID)))
		if bytes.Contains(testtable.Content(c.t, v.Key, data), []byte(text)) {
			keys = append(keys, v.Key)
		}
	}
	return keys
}
