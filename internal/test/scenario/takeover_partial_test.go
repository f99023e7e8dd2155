package scenario

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/base/jobs"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

const (
	oldestRecord = "the-oldest-record"
	takesWrites  = "partition takes writes while its older records are read"
)

// A slowOldestStore holds back the GETs of the tail object with oldestRecord, until release is called.
type slowOldestStore struct {
	*buckettest.Store
	oldest   atomic.Pointer[string] // its path
	isGone   atomic.Bool            // these GETs then find nothing
	released chan struct{}
	release  func()
}

func newSlowOldestStore() *slowOldestStore {
	s := &slowOldestStore{Store: buckettest.Kind{Conditions: true}.NewStore(), released: make(chan struct{})}
	s.release = sync.OnceFunc(func() { close(s.released) })
	return s
}

func (s *slowOldestStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/tail/") {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte(oldestRecord)) {
			s.oldest.CompareAndSwap(nil, &r.URL.Path)
		}
	}

	oldest := s.oldest.Load()
	if r.Method == http.MethodGet && oldest != nil && r.URL.Path == *oldest {
		<-s.released
		if s.isGone.Load() {
			r.URL.Path += "-gone"
		}
	}
	s.Store.ServeHTTP(w, r)
}

// A partialCluster has a partition that broker 2 is taking over. It takes writes, and lacks the oldest record.
type partialCluster struct {
	takeoverCluster
	store  *slowOldestStore
	values []string // committed ones
}

// startPartial calls before when only the oldest record is written.
func startPartial(t *testing.T, before func(*partialCluster)) *partialCluster {
	testenv.CI(t)
	store := newSlowOldestStore()
	c := &partialCluster{store: store,
		takeoverCluster: startTakeoverCluster(t, testcluster.Proxies(), testcluster.ManualJobs(),
			testcluster.MockBucket(store), testcluster.Set("log.segment.delete.delay.ms", "0"))}
	t.Cleanup(store.release)
	c.create("events", 1, 1, strictSettings...)
	writer := c.client()
	c.write(writer, oldestRecord)
	before(c)

	// Each record is an object, and every 32nd has the states.
	for i := range 34 {
		c.write(writer, fmt.Sprint(i))
	}
	c.RunJobs(t, "tail-report")

	c.Add(t)
	c.cutOff()
	c.runUntil(2, "takeover", "partition WHERE leader = 2")
	c.awaitLog(2, takesWrites)
	return c
}

func (c *partialCluster) write(client *kgo.Client, value string) {
	c.t.Helper()
	c.produce(client, "events", value)
	c.values = append(c.values, value)
}

// runUntil runs a manual job of broker id until a row matches a FROM clause.
func (c *partialCluster) runUntil(id int, job, from string) {
	c.t.Helper()
	testcluster.Eventually(c.t, takeoverTimeout, func() error {
		err := c.Broker(id).Jobs.RunOnce(job)
		if err != nil && !errors.Is(err, jobs.ErrSkipped) {
			return err
		}
		if testpg.Count(c.t, c.DatabaseURL(), "SELECT count(*) FROM "+from) == 0 {
			return fmt.Errorf("no row in %s", from)
		}
		return nil
	})
}

func (c *partialCluster) readerOf(id int) *kgo.Client {
	return c.clientOf(id, kgo.ConsumeTopics("events"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

// sendAgain sends the first batch of an idempotent producer to broker id, and returns its offset.
func (c *partialCluster) sendAgain(id int, value string) int64 {
	c.t.Helper()
	batch := record.NewBuilder()
	batch.ProducerID, batch.ProducerEpoch, batch.BaseSequence = 1<<40, 0, 0
	batch.Add(time.Now().UnixMilli(), nil, []byte(value))

	client := c.clientOf(id, kgo.ProduceRequestTimeout(takeoverTimeout))
	topics, err := kadm.NewClient(client).ListTopics(c.ctx, "events")
	c.check(err)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(takeoverTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "events", TopicID: topics["events"].ID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}}}

	resp, err := req.RequestWith(c.ctx, client.SeedBrokers()[0])
	c.check(err)
	c.check(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	return resp.Topics[0].Partitions[0].BaseOffset
}

// listOffsets returns the error code with which broker id responds to a consumer.
func (c *partialCluster) listOffsets(id int) error {
	c.t.Helper()
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = -2 // the earliest
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "events",
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}

	resp, err := req.RequestWith(c.ctx, c.clientOf(id).SeedBrokers()[0])
	c.check(err)
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func TestATakeoverTakesWritesBeforeItHasTheOlderRecords(t *testing.T) {
	var first int64
	producers := map[kgo.TransactionEndTry]*kgo.Client{}
	c := startPartial(t, func(c *partialCluster) {
		first = c.sendAgain(1, "idempotent")
		c.values = append(c.values, "idempotent", "commits")
		for end, value := range map[kgo.TransactionEndTry]string{kgo.TryCommit: "commits", kgo.TryAbort: "aborts"} {
			producers[end] = c.client(kgo.TransactionalID(value), kgo.TransactionTimeout(2*takeoverTimeout))
			c.check(producers[end].BeginTransaction())
			c.produce(producers[end], "events", value)
		}
	})

	c.write(c.clientOf(2, kgo.DisableIdempotentWrite()), "new")
	if again := c.sendAgain(2, "idempotent"); again != first {
		t.Errorf("a retry has got offset %d, want %d", again, first)
	}
	if err := c.listOffsets(2); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("a consumer has got %v, although the first records are missing", err)
	}

	c.store.release()
	c.await(0, "partition WHERE recovery = 1")
	c.Metadata(1).Heal()
	for end, producer := range producers {
		c.check(producer.EndTransaction(c.ctx, end))
	}
	c.expect(c.readerOf(2), c.values...)
	c.awaitLeadersWithoutLoss()
}

func TestTheNextTakeoverHasWhatAPartialLogAcknowledged(t *testing.T) {
	c := startPartial(t, func(*partialCluster) {})
	c.write(c.clientOf(2, kgo.DisableIdempotentWrite()), "new")

	c.Add(t)
	c.Metadata(2).Cut(testcluster.Silent)
	t.Cleanup(c.Metadata(2).Heal)
	c.runUntil(3, "takeover", "partition WHERE leader = 3")
	c.store.release()

	c.expect(c.readerOf(3), c.values...)
	c.await(0, "partition_loss")
}

func TestAPartialLogIsGivenUpIfAnOlderObjectIsMissing(t *testing.T) {
	c := startPartial(t, func(*partialCluster) {})
	c.write(c.clientOf(2, kgo.DisableIdempotentWrite()), "new")

	c.store.isGone.Store(true)
	c.store.release()
	c.awaitLog(2, "a takeover begins again")
	c.runUntil(2, "takeover", "partition WHERE leader = -1 AND NOT bucket_in_sync")

	c.store.isGone.Store(false)
	admin := kadm.NewClient(c.clientOf(2))
	_, err := admin.ElectLeaders(c.ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"events": {0: {}}})
	c.check(err)
	c.expect(c.readerOf(2), c.values...)
	c.await(0, "partition_loss")
}

// The older records that a takeover is reading may still have the key.
func TestAnErasureWaitsForAPartialLog(t *testing.T) {
	c := startPartial(t, func(*partialCluster) {})
	c.Metadata(1).Heal()
	c.await(0, "broker WHERE fenced")

	erased := make(chan error, 1)
	go func() {
		erased <- testcli.Execute(c.ctx, t, nil, io.Discard, io.Discard,
			words("topic erase events --no-confirm --key "+oldestRecord+" --config "+c.ConfigFile(2))...)
	}()
	c.await(1, "erasure")
	c.RunJobs(t, "erase-poll")
	c.runUntil(2, "erase", "erasure_broker WHERE broker_id = 2 AND doing LIKE '%its first records%'")

	c.store.release()
	testcluster.Eventually(t, takeoverTimeout, func() error {
		c.RunJobs(t, "erase-poll", "erase")
		if len(erased) == 0 {
			return errors.New("the erasure has not ended")
		}
		return nil
	})
	c.check(<-erased)
	c.expect(c.readerOf(2), slices.Delete(c.values, 0, 1)...)
}
