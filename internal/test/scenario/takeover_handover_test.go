package scenario

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

const handedOver = "partitions are handed over through the bucket"

// awaitFenceProbe returns when broker id has found out whether the store can fence.
func (c takeoverCluster) awaitFenceProbe(id int) {
	c.t.Helper()
	c.awaitLog(id, "the store was probed for fences")
}

func TestARollingRestartHandsStrictPartitionsOver(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Brokers(2), testcluster.Settings(noTakeover))
	c.create("events", 4, 1, strictSettings...)

	// Without idempotence, a record that reaches the bucket unacknowledged would be there twice.
	var acked []string
	var isDone atomic.Bool
	var writing sync.WaitGroup
	writer := c.client(kgo.DisableIdempotentWrite())
	writing.Go(func() {
		for i := 0; !isDone.Load(); i++ {
			value := fmt.Sprint(i)
			if writer.ProduceSync(c.ctx, &kgo.Record{Topic: "events", Value: []byte(value)}).FirstErr() == nil {
				acked = append(acked, value)
			}
		}
	})
	for id := 1; id <= 2; id++ {
		c.awaitFenceProbe(id)
		c.Broker(id).Stop(t)
		c.awaitLog(id, handedOver)
		led := fmt.Sprint(`SELECT count(*) FROM partition JOIN topic USING (topic_id)
			WHERE name = 'events' AND leader = `, 3-id)
		if n := testpg.Count(t, c.DatabaseURL(), led); n != 4 {
			t.Errorf("the other broker leads %d partitions after the stop of %d", n, id)
		}
		c.await(0, "partition WHERE recovery = 1")
		c.Broker(id).Start(t)
		if strays, _ := filepath.Glob(filepath.Join(c.LogDir(id), "*-stray")); len(strays) > 0 {
			t.Errorf("%v would fill the disk", strays)
		}
	}
	isDone.Store(true)
	writing.Wait()

	c.produce(writer, "events", "a", "b", "c", "d")
	c.expect(c.reader("events"), append(acked, "a", "b", "c", "d")...)
	c.await(0, "partition_loss")
}

func TestBrokersWithStrictPartitionsStopTogether(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Brokers(3))
	c.create("events", 6, 1, strictSettings...)
	c.produce(c.client(), "events", "a", "b", "c")
	c.awaitFenceProbe(1)

	// The others stop while they are being elected, or rebuild.
	stopped := make(chan error, 1)
	go func() { stopped <- c.Broker(1).TryStop() }()
	c.await(1, "broker WHERE in_shutdown")
	others := make(chan error, 1)
	go func() { others <- c.Broker(2).TryStop() }()
	c.Broker(3).Stop(t)
	c.check(<-stopped)
	c.check(<-others)
	c.await(6, "partition JOIN topic USING (topic_id) WHERE name = 'events' AND final_offset IS NOT NULL")

	c.wipe(1, 2, 3)
	c.StartAll(t)
	c.awaitLeadersWithoutLoss()
	c.expect(c.reader("events"), "a", "b", "c")
}

func TestAHandOverKeepsTheLogThatTheTakeoverMayLack(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t)
	c.create("events", 1, 1, strictSettings...)
	c.produce(c.client(), "events", "a")
	c.awaitFenceProbe(1)
	c.Add(t)
	c.check(os.RemoveAll(filepath.Join(c.BucketDir(), "tail")))
	c.Broker(1).Stop(t)
	c.awaitLog(2, "the bucket lacks records that it had stored")
	if logs, _ := filepath.Glob(filepath.Join(c.LogDir(1), "events-0*", "*.log")); len(logs) == 0 {
		t.Error("the last copy is removed")
	}
}

// startWithOutage returns a cluster whose store is down, and whose broker has a record that it could not acknowledge.
// An earlier one is in a segment.
func startWithOutage(t *testing.T, kind buckettest.Kind, options ...testcluster.ClusterOption) (takeoverCluster,
	*atomic.Bool) {
	var isDown atomic.Bool
	kind.Refuse = func(r *http.Request) *buckettest.Answer {
		if !isDown.Load() {
			return nil
		}
		return &buckettest.Answer{Status: http.StatusForbidden, Code: "AccessDenied"}
	}
	options = append(options, testcluster.Set("varve.upload.max.age.ms", "1000"),
		testcluster.Set("remote.log.manager.task.interval.ms", "200"))
	c := startTakeoverCluster(t, append(options, testcluster.MockBucket(kind.NewStore()))...)
	c.create("events", 1, 1, strictSettings...)
	writer := c.client()
	c.produce(writer, "events", "acknowledged")
	c.await(1, "remote_segment WHERE state = 1")
	c.awaitFenceProbe(1)

	isDown.Store(true)
	writer.Produce(c.ctx, &kgo.Record{Topic: "events", Value: []byte("late")}, nil)
	c.awaitLog(1, "partitions cannot replicate through the bucket")
	writer.Close()
	return c, &isDown
}

func TestAStrictPartitionNeedsNoDiskWhileTheBucketIsDown(t *testing.T) {
	testenv.CI(t)
	c, isDown := startWithOutage(t, buckettest.Kind{Conditions: true})
	err := c.Broker(1).TryStop()
	if !testcluster.IsNotBackedUp(err) || testcluster.IsDiskNeeded(err) {
		t.Fatalf("the stop ended with %v, want status 4", err)
	}
	if strings.Contains(c.Broker(1).LogText(t), "the stop waits for") {
		t.Error("the stop has waited for the bucket")
	}

	isDown.Store(false)
	c.wipe(1)
	c.StartAll(t)
	c.awaitLeadersWithoutLoss()
	c.produce(c.client(), "events", "next")
	c.expect(c.reader("events"), "acknowledged", "next")
}

func TestAStoreThatCannotFenceLeavesTheDiskNeeded(t *testing.T) {
	testenv.CI(t)
	c, _ := startWithOutage(t, buckettest.Kind{}, testcluster.Set("varve.shutdown.timeout.ms", "10000"))
	if err := c.Broker(1).TryStop(); !testcluster.IsDiskNeeded(err) {
		t.Errorf("the stop ended with %v, want status 3", err)
	}
}

func TestTheLastCopyOfASegmentLeavesTheDiskNeeded(t *testing.T) {
	testenv.CI(t)
	c, _ := startWithOutage(t, buckettest.Kind{Conditions: true}, testcluster.Set("varve.shutdown.timeout.ms", "20000"))
	testpg.Exec(t, c.DatabaseURL(), `INSERT INTO damaged_segment (segment_id, problem)
		SELECT segment_id, 'a checksum fails' FROM remote_segment WHERE state = 1`)
	err := c.Broker(1).TryStop()
	if !testcluster.IsDiskNeeded(err) || !strings.Contains(err.Error(), "sound copy") {
		t.Errorf("the stop ended with %v, want status 3", err)
	}
}
