package scenario

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/bucket/fence"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
	"varve/tiering/file"
	_ "varve/tiering/s3"
)

var strictSettings = []string{"varve.replication.path=bucket", "varve.replication.fallback=none"}

// A lateStore can hold back the tail objects of broker 1.
type lateStore struct {
	store   http.Handler
	holding atomic.Bool
	held    chan struct{} // closed when a PUT with the record "late" waits
	release chan struct{}

	once sync.Once
}

func newLateStore(kind buckettest.Kind) *lateStore {
	return &lateStore{store: kind.NewStore(), held: make(chan struct{}), release: make(chan struct{})}
}

func (s *lateStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	isPut := r.Method == http.MethodPut
	if isPut && s.holding.Load() && strings.Contains(r.URL.Path, "/tail/"+uuid.Nil.String()+"/1-") {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte("late")) {
			s.once.Do(func() { close(s.held) })
		}
		<-s.release
	}
	s.store.ServeHTTP(w, r)
}

// cutOff takes broker 1 from Postgres, and waits until nobody counts it as live. It goes on running.
func (c takeoverCluster) cutOff() {
	c.t.Helper()
	c.Metadata(1).Cut(testcluster.Silent)
	c.t.Cleanup(c.Metadata(1).Heal)
	c.await(1, "broker WHERE broker_id = 1 AND fenced")
}

// clientOf returns a client that reaches only broker id, whatever the metadata says.
func (c takeoverCluster) clientOf(id int, options ...kgo.Opt) *kgo.Client {
	return c.client(append(options, kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, c.Listener(id).Target())
	}))...)
}

func TestAReplacedLeaderAcknowledgesNothing(t *testing.T) {
	testenv.CI(t)
	store := newLateStore(buckettest.Kind{Conditions: true})
	c := startTakeoverCluster(t, testcluster.Proxies(), testcluster.MockBucket(store))
	release := sync.OnceFunc(func() { close(store.release) })
	t.Cleanup(release)
	c.create("events", 1, 1, strictSettings...)
	old := c.clientOf(1, kgo.DisableIdempotentWrite(), kgo.ProduceRequestTimeout(takeoverTimeout))
	c.produce(old, "events", "before")
	c.Add(t)

	// Its PUT arrives when another broker leads.
	store.holding.Store(true)
	outcome := make(chan error, 1)
	old.Produce(c.ctx, &kgo.Record{Topic: "events", Value: []byte("late")}, func(_ *kgo.Record, err error) {
		outcome <- err
	})
	<-store.held
	c.cutOff()
	c.await(1, "partition WHERE leader = 2 AND recovery = 0 AND bucket_in_sync")
	release()
	c.awaitLog(1, "a takeover has fenced this broker")
	old.Close()
	if err := <-outcome; err == nil {
		t.Error("the late record was acknowledged")
	}

	c.Metadata(1).Heal()
	c.await(0, "broker WHERE fenced")
	c.produce(c.client(), "events", "after")
	c.expect(c.reader("events"), "before", "after")
	c.awaitLeadersWithoutLoss()
}

func TestATakeoverAfterACrashNoticesALostTailObject(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Proxies())
	c.create("events", 1, 1, strictSettings...)
	c.produce(c.client(), "events", "lost", "b")
	c.Add(t)

	// The reports would show it, too, but they are seconds old.
	c.Metadata(1).Cut(testcluster.Silent)
	testpg.Exec(t, c.DatabaseURL(), "DELETE FROM tail_stream")
	objects, err := filepath.Glob(filepath.Join(c.BucketDir(), "tail", "*", "*", "*"))
	c.check(err)
	lost := objects[slices.IndexFunc(objects, func(path string) bool {
		data, _ := os.ReadFile(path)
		return bytes.Contains(data, []byte("lost"))
	})]
	c.check(os.Rename(lost, filepath.Join(c.Dir, "lost")))
	c.cutOff()
	c.awaitLog(2, "the bucket lacks records that it had stored")
	c.await(1, "partition WHERE leader = -1")

	c.check(os.Rename(filepath.Join(c.Dir, "lost"), lost))
	_, err = kadm.NewClient(c.clientOf(2)).ElectLeaders(c.ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"events": {0: {}}})
	c.check(err)
	c.expect(c.clientOf(2, kgo.ConsumeTopics("events")), "lost", "b")
	c.await(0, "partition_loss")
}

// The operator brings the old log back, and not the object. Nothing but that disk would have its records.
func TestARebuildShipsAgainWhatTheTailHasLost(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t)
	c.create("events", 1, 1, strictSettings...)
	c.produce(c.client(), "events", "a", "b")
	c.StopAll(t)
	c.check(os.RemoveAll(filepath.Join(c.BucketDir(), "tail")))
	testpg.Exec(t, c.DatabaseURL(), "UPDATE partition SET recovery = 1")
	c.StartAll(t)
	c.produce(c.client(), "events", "c")

	c.StopAll(t)
	c.wipe(1)
	c.StartAll(t)
	c.awaitLeadersWithoutLoss()
	c.expect(c.reader("events"), "a", "b", "c")
}

func TestTheBucketCorrectsATruncatedLog(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t)
	c.create("events", 1, 1, strictSettings...)
	c.produce(c.client(), "events", "a", "b")
	c.StopAll(t)
	c.check(os.Truncate(filepath.Join(c.LogDir(1), "events-0", "00000000000000000000.log"), 0))
	c.StartAll(t)
	c.produce(c.client(), "events", "c")
	c.expect(c.reader("events"), "a", "b", "c")
	c.await(0, "partition_loss")
}

func TestAFallbackTakesTheBucketOutOfTheISRFirst(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t)
	c.create("events", 1, 1, "varve.replication.path=bucket")
	c.produce(c.client(), "events", "in the bucket")
	c.await(1, "partition WHERE bucket_in_sync")

	c.BlockTails(t)
	c.produce(c.client(), "events", "only on the disk")
	if testpg.Count(t, c.DatabaseURL(), "SELECT count(*) FROM partition WHERE bucket_in_sync") != 0 {
		t.Error("a takeover would lose an acknowledged record")
	}
}

func TestWithoutIfNoneMatchACrashWaitsForAnOperator(t *testing.T) {
	testenv.All(t)
	c := startTakeoverCluster(t, testcluster.Proxies(), testcluster.MockBucket(buckettest.Kind{}.NewStore()))
	c.create("events", 1, 1, strictSettings...)
	c.produce(c.client(), "events", "a")
	c.Add(t)
	c.cutOff()
	c.awaitLog(2, "no partition is taken over after a crash")
	c.await(1, "partition WHERE leader = -1")
}

// Postgres has lost a takeover that no broker remembers.
func TestAFenceFromALostHistoryDoesNotStopWritesForEver(t *testing.T) {
	testenv.All(t)
	c := startTakeoverCluster(t)
	c.create("events", 1, 1, strictSettings...)
	b, err := file.Open(c.ctx, &url.URL{Scheme: "file", Path: c.BucketDir()})
	c.check(err)
	c.check(fence.NewChain(b, uuid.Nil).Raise(c.ctx, 1<<40))
	c.produce(c.client(), "events", "a")
}
