//go:build e2e

package queues

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testshare"
)

const minLock = "group.share.min.record.lock.duration.ms"

// TestClients runs the share consumer of each library, on one broker and on three.
func TestClients(t *testing.T) {
	testenv.CI(t)
	if *against == "kafka" {
		runClients(t, testcluster.StartKafka(t, t.TempDir(), minLock+"=1000").Addr)
		return
	}
	for _, brokers := range testenv.Size([]int{3}, []int{1, 3}) {
		t.Run(fmt.Sprint(brokers), func(t *testing.T) {
			c := testcluster.StartCluster(t, t.TempDir(), brokers, testcluster.Set(minLock, "1000"))
			runClients(t, c.Bootstrap())
		})
	}
}

func runClients(t *testing.T, addr string) {
	// They mostly wait, so more run at once than t.Parallel would allow.
	var running sync.WaitGroup
	for name, test := range map[string]func(t *testing.T, addr, library string){
		"defaults": testDefaults, "explicit": testExplicit, "renew": testRenew, "limit": testRecordLimit,
		"bucket": testFromBucket,
	} {
		for _, library := range libraries {
			if library == "confluent-kafka" && (name == "renew" || name == "limit") {
				continue // it has neither
			}
			running.Go(func() { t.Run(library+"-"+name, func(t *testing.T) { test(t, addr, library) }) })
		}
	}
	running.Wait()
}

// exactCounts is the rule without faults: a record is delivered just as often as its kind asks for.
func exactCounts(h *history) string {
	var counts []int
	for _, d := range h.deliveries {
		if d.value != h.value {
			return "delivered with a wrong value"
		}
		counts = append(counts, d.count)
	}
	slices.Sort(counts)
	kind := kindOf(h.value)
	want, special := map[string][]int{"old": nil, "flaky": {1, 2}, "poison": {1, 2, 3, 4, 5}}[kind]
	if !special {
		want = []int{1}
	}
	if !slices.Equal(counts, want) && (kind != "probe" || len(counts) > 0) {
		return fmt.Sprint("want delivery counts ", want)
	}
	return ""
}

func allConfirmed(h *history) string {
	if slices.ContainsFunc(h.deliveries, func(d *delivery) bool { return d.confirmed == 0 }) {
		return "an acknowledgement failed"
	}
	return ""
}

// finish lets the workers drain the queue and leave.
func (q *queue) finish(workers ...*worker) {
	q.t.Helper()
	q.awaitDrained()
	for _, w := range workers {
		w.stop()
	}
	q.check(exactCounts)
}

// testDefaults configures neither group nor consumers: they begin at the end of the log.
func testDefaults(t *testing.T, addr, library string) {
	q := newQueue(t, addr, 3, nil)
	q.must(q.produce(30, time.Now(), "old"))
	first, second := q.startWorker(library, "implicit"), q.startWorker(library, "implicit")
	testcluster.Eventually(t, timeout, func() error {
		q.must(q.produce(q.partitions, time.Now(), "probe"))
		q.mu.Lock()
		defer q.mu.Unlock()
		begun := map[int32]bool{}
		for at, h := range q.histories {
			if len(h.deliveries) > 0 {
				begun[at.partition] = true
			}
		}
		if len(begun) < q.partitions {
			return fmt.Errorf("only partitions %v deliver", begun)
		}
		return nil
	})
	q.must(q.produce(3000, time.Now(), "good"))
	q.finish(first, second)
	groups, err := q.admin.DescribeShareGroups(t.Context(), q.name)
	q.must(err, groups.Error())
	if members := groups[q.name].Members; len(members) > 0 {
		t.Errorf("members after all have left: %+v", members)
	}
}

func testExplicit(t *testing.T, addr, library string) {
	q := newQueue(t, addr, 3, nil)
	q.configure(testshare.Earliest)
	hasDeadLetters := *against != "kafka" // from Kafka 4.4 on
	if hasDeadLetters {
		q.enableDeadLetters()
	}
	q.must(q.produce(3, time.Now(), "poison"), q.produce(400, time.Now(), "good", "flaky", "good", "invalid"))
	q.finish(q.startWorker(library, "explicit"))
	q.check(allConfirmed)
	if hasDeadLetters {
		q.readDeadLetters()
		q.check((*history).violation)
	}
}

// testRenew holds a record for longer than its lock lasts.
func testRenew(t *testing.T, addr, library string) {
	q := newQueue(t, addr, 1, nil)
	q.configure(testshare.Earliest, "share.record.lock.duration.ms=5000")
	q.must(q.produce(1, time.Now(), "slow"))
	q.finish(q.startWorker(library, "explicit"))
	q.check(allConfirmed)
}

func testRecordLimit(t *testing.T, addr, library string) {
	q := newQueue(t, addr, 1, nil)
	q.configure(testshare.Earliest)
	q.must(q.produce(100, time.Now(), "good"))
	w := q.startWorker(library, "limit")
	q.finish(w)
	q.check(allConfirmed)
	if w.maxPoll != 7 {
		t.Errorf("the largest poll had %d records, want 7", w.maxPoll)
	}
}

// testFromBucket begins at a time that only the bucket has, and goes on to the local log.
func testFromBucket(t *testing.T, addr, library string) {
	if *against == "kafka" {
		t.Skip("the reference Kafka has no bucket")
	}
	q := newQueue(t, addr, 1, map[string]*string{"segment.ms": new("60000"), "local.retention.ms": new("600000")})
	for i, kind := range []string{"old", "good", "good", "good"} { // a segment each
		q.must(q.produce(400, time.Now().Add(time.Duration(i-3)*time.Hour), kind))
	}
	testcluster.Eventually(t, timeout, func() error {
		starts, err := q.admin.ListLocalLogStartOffsets(t.Context(), q.name)
		if start := starts[q.name][0].Offset; start < 1200 {
			return errors.Join(err, fmt.Errorf("the local log starts at %d", start))
		}
		return nil
	})
	q.configure("share.auto.offset.reset=by_duration:PT150M")
	q.finish(q.startWorker(library, "implicit"))
}
