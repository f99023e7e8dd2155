package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/broker"
	"varve/internal/store/postgres"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/tiering/buckettest"
	_ "varve/tiering/s3" // registers s3://
)

// A pinCluster has two brokers whose jobs run on request, and a bucket that may be away.
type pinCluster struct {
	*testcluster.Cluster
	t    *testing.T
	away atomic.Bool
	ends map[string]int64 // by topic
}

func startPinCluster(t *testing.T) *pinCluster {
	t.Helper()
	c := &pinCluster{t: t, ends: map[string]int64{}}
	store := buckettest.Amazon.NewStore()
	bucket := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c.away.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		store.ServeHTTP(w, r)
	})
	c.Cluster = testcluster.New(t, inprocess.Run(), testcluster.Brokers(2), testcluster.ManualJobs(),
		testcluster.MockBucket(bucket), testcluster.Settings("min.insync.replicas=1"))
	t.Cleanup(func() { c.StopAllInOutage(t) })
	return c
}

func (c *pinCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *pinCluster) retry(try func() error) {
	c.t.Helper()
	c.check(testwait.Retry(30*time.Second, 10*time.Millisecond, try))
}

func (c *pinCluster) client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(c.Bootstrap(), ",")...),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.FetchMaxWait(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))...)
	c.check(err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *pinCluster) create(topic string) metadata.TopicID {
	c.t.Helper()
	created, err := kadm.NewClient(c.client()).CreateTopic(c.t.Context(), 1, 2, map[string]*string{
		"cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("0"), "varve.upload.max.age.ms": new("1"),
		"local.retention.ms": new("1")}, topic)
	c.check(err)
	return metadata.TopicID(created.ID)
}

// transact writes records such as "key=value", or "key" for a tombstone, and waits for the marker.
func (c *pinCluster) transact(topic string, end kgo.TransactionEndTry, records ...string) {
	c.t.Helper()
	ctx, client := c.t.Context(), c.client(kgo.TransactionalID(topic))
	c.check(client.BeginTransaction())
	for _, text := range records {
		key, value, hasValue := strings.Cut(text, "=")
		r := &kgo.Record{Topic: topic, Key: []byte(key)}
		if hasValue {
			r.Value = []byte(value)
		}
		c.check(client.ProduceSync(ctx, r).FirstErr())
		c.ends[topic] = r.Offset + 2
	}
	c.check(client.EndTransaction(ctx, end))
	c.awaitOffset(topic, kadm.NewClient(client).ListCommittedOffsets)
}

// awaitOffset runs jobs until list returns the end of the last transaction.
func (c *pinCluster) awaitOffset(topic string, list func(context.Context, ...string) (kadm.ListedOffsets, error),
	jobs ...string) {
	c.t.Helper()
	c.retry(func() error {
		c.RunJobs(c.t, jobs...)
		listed, err := list(c.t.Context(), topic)
		if got := listed[topic][0]; got.Offset < c.ends[topic] {
			return errors.Join(fmt.Errorf("%+v, want offset %d", got, c.ends[topic]), err)
		}
		return nil
	})
}

// offload leaves the leader's log without records.
func (c *pinCluster) offload(topic string) {
	c.t.Helper()
	c.awaitOffset(topic, kadm.NewClient(c.client()).ListLocalLogStartOffsets,
		"tail", "tail-report", "upload", "follower", "damage-check", "trim")
}

// pinned returns how many brokers have text in their disk caches.
func (c *pinCluster) pinned(text string) (brokers int) {
	c.t.Helper()
	for id := 1; id <= 2; id++ {
		paths, err := filepath.Glob(filepath.Join(c.LogDir(id), broker.CacheDir, "*"))
		c.check(err)
		for _, path := range paths {
			data, err := os.ReadFile(path)
			c.check(err)
			if bytes.Contains(data, []byte(text)) {
				brokers++
				break
			}
		}
	}
	return brokers
}

// awaitPinned runs the job that pins until both brokers have one value, and none has another.
func (c *pinCluster) awaitPinned(has, lacks string) {
	c.t.Helper()
	c.retry(func() error {
		c.RunJobs(c.t, "pin")
		if with, without := c.pinned(has), c.pinned(lacks); with != 2 || without != 0 {
			return fmt.Errorf("%d brokers have %q, and %d have %q", with, has, without, lacks)
		}
		return nil
	})
}

// wantState reads the committed records of a topic from a place on, up to the key "last".
func (c *pinCluster) wantState(topic string, from kgo.Offset, want map[string]string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	client := c.client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(from),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()

	got := map[string]string{}
	for got["last"] == "" && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			got[string(r.Key)] = string(r.Value)
			if r.Value == nil {
				delete(got, string(r.Key))
			}
		})
	}
	if !maps.Equal(got, want) {
		c.t.Fatalf("the state is %v, want %v", got, want)
	}
}

func TestASmallCompactedTopicIsReadWithoutTheBucket(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	const topic = "configs"
	c := startPinCluster(t)
	c.create(topic)

	c.transact(topic, kgo.TryCommit, "a=first", "b=deleted-value", "c=kept-value")
	c.offload(topic)
	c.Compact(t)
	c.awaitPinned("deleted-value", "second")

	c.transact(topic, kgo.TryCommit, "a=second", "b")
	c.offload(topic)
	c.Compact(t)
	c.awaitPinned("second", "deleted-value")

	// These are not compacted, so only the transaction index in the bucket tells what is aborted.
	c.transact(topic, kgo.TryAbort, "a=aborted", "d=aborted")
	c.transact(topic, kgo.TryCommit, "last=the-end")
	c.offload(topic)
	c.awaitPinned("the-end", "deleted-value")

	// Each broker leads in turn, with nothing in its memory.
	c.away.Store(true)
	defer c.away.Store(false)
	want := map[string]string{"a": "second", "c": "kept-value", "last": "the-end"}
	for id := 1; id <= 2; id++ {
		c.Broker(id).StopInOutage(t)
		c.wantState(topic, kgo.NewOffset().AtStart(), want)
		c.wantState(topic, kgo.NewOffset().AfterMilli(1), want)

		c.Broker(id).Start(t)
		c.RunJobs(t, "pin")
		admin := kadm.NewClient(c.client())
		c.retry(func() error {
			topics, err := admin.ListTopics(t.Context(), topic)
			if isr := topics[topic].Partitions[0].ISR; len(isr) < 2 {
				return errors.Join(fmt.Errorf("in sync: %v", isr), err)
			}
			return nil
		})
	}
}

func TestErasureAndDeletionRemoveOnlyTheirTopicsFiles(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startPinCluster(t)
	people := c.create("people")
	c.create("other")
	c.transact("people", kgo.TryCommit, "ada=erased-value", "bob=kept-value")
	c.transact("other", kgo.TryCommit, "x=other-value")
	c.offload("people")
	c.offload("other")
	c.awaitPinned("erased-value", "nothing")
	c.awaitPinned("other-value", "nothing")

	store, err := postgres.Open(t.Context(), postgres.Config{URL: c.DatabaseURL()})
	c.check(err)
	defer store.Close()
	_, _, err = store.AskErasure(t.Context(), postgres.ErasureRequest{Topic: people, Keys: [][]byte{[]byte("ada")}})
	c.check(err)

	// The erasure does not rely on the job that pins.
	c.retry(func() error {
		for _, b := range c.Brokers() {
			_ = b.Jobs.RunOnce("erase-poll")
			_ = b.Jobs.RunOnce("erase") // it may wait for the other broker
		}
		if n := c.pinned("erased-value"); n > 0 {
			return fmt.Errorf("%d brokers have the erased value", n)
		}
		return nil
	})
	if n := c.pinned("other-value"); n != 2 {
		t.Errorf("%d brokers have kept the other topic", n)
	}
	c.awaitPinned("kept-value", "erased-value")

	_, err = kadm.NewClient(c.client()).DeleteTopic(t.Context(), "other")
	c.check(err)
	c.awaitPinned("kept-value", "other-value")
}
