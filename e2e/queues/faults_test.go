//go:build e2e

package queues

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testshare"
	"varve/internal/test/testwait"
)

var records = flag.Int("records", 0, "records of TestFaults (default a million, in CI 100,000)")

// TestFaults kills brokers, consumers and Postgres in the middle of a load. Each record must end
// accepted or dead-lettered, and none may be delivered after its acknowledgement was confirmed.
func TestFaults(t *testing.T) {
	testenv.CI(t)
	c := testcluster.StartCluster(t, t.TempDir(), 3, testcluster.Set(minLock, "1000"))
	q := newQueue(t, c.Bootstrap(), 6, nil)
	q.configure(testshare.Earliest, "share.record.lock.duration.ms=3000")
	q.enableDeadLetters()

	var workers []*worker
	for _, library := range libraries {
		workers = append(workers, q.startWorker(library, "explicit"))
	}
	killMembers := q.startMembers()
	killConsumers := func() {
		for i, w := range workers {
			w.kill()
			workers[i] = q.startWorker(w.library, "explicit")
		}
		killMembers()
		killMembers = q.startMembers()
	}
	leader := func() (b *testcluster.Broker) {
		testcluster.Eventually(t, timeout, func() error {
			topics, err := q.admin.ListTopics(t.Context(), q.name)
			for p := range int32(q.partitions) {
				detail := topics[q.name].Partitions[p]
				if detail.Leader < 1 || len(detail.ISR) < 3 {
					return fmt.Errorf("not in sync: %+v, %v", detail, err)
				}
				b = c.Broker(int(detail.Leader))
			}
			return nil
		})
		return b
	}

	var victim *testcluster.Broker
	faults := slices.Repeat([]struct {
		name   string
		inject func()
	}{
		{"a leader is killed", func() { victim.Kill(t) }},
		{"Postgres crashes", func() { c.Postgres.Crash(); c.Postgres.Start() }},
		{"consumers are killed", killConsumers},
		{"a leader is killed while Postgres restarts", func() {
			c.Postgres.Stop()
			victim.Kill(t)
			c.Postgres.Start()
		}},
		{"all brokers are killed", func() { c.KillAll(t); c.StartAll(t) }},
	}, testenv.Size(1, 2))

	kinds := slices.Repeat([]string{"good"}, 9973) // a prime, so that each partition gets each kind
	for i := 0; i < len(kinds); i += 499 {
		kinds[i], kinds[i+1] = "flaky", "invalid"
	}
	kinds[2] = "poison"
	each := cmp.Or(*records, testenv.Size(100_000, 1_000_000)) / len(faults)
	for _, fault := range faults {
		q.awaitWorking(workers)
		victim = leader()
		began, before := time.Now(), q.delivered.Load()
		produced := make(chan error, 1)
		go func() { produced <- q.produce(each, began, kinds...) }()
		testwait.Until(t, timeout, "a third of the records is delivered",
			func() bool { return q.delivered.Load()-before >= int64(each/3) })
		fault.inject()
		injected := time.Since(began)
		q.must(<-produced)
		written := time.Since(began)
		q.awaitDrained()
		c.StartAll(t)
		if testenv.IsAll() { // each library has to recover, which takes some of them seconds
			for _, w := range workers {
				w.confirmed.Store(false)
			}
		}
		t.Logf("%s after %.1f s; %d records are written after %.1f s, and finished after %.1f s",
			fault.name, injected.Seconds(), each, written.Seconds(), time.Since(began).Seconds())
	}
	q.awaitWorking(workers)
	q.awaitDrained()
	for _, w := range workers {
		w.kill()
	}
	killMembers()
	q.readDeadLetters()
	q.check((*history).violation)

	outcomes := map[string]int{}
	for _, h := range q.histories {
		outcome := "accepted without a response"
		if len(h.deadLetters) > 0 {
			outcome = "dead-lettered " + kindOf(h.value)
		} else if i := slices.IndexFunc(h.deliveries, (*delivery).isFinal); i >= 0 {
			outcome = "confirmed to " + h.deliveries[i].consumer
		}
		outcomes[outcome]++
	}
	t.Log(outcomes)

	// The rules would also hold for a broker that confirms nothing, or gives up on everything.
	if n := outcomes["accepted without a response"] + outcomes["dead-lettered good"]; n > len(q.histories)/4 {
		t.Errorf("%d good records have no confirmed acknowledgement", n)
	}
}
