package replica

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"varve/internal/test/testenv"
)

var (
	histories     = flag.Int("histories", 0, "histories of TestSimulate; 0: by the level of the run")
	historiesSeed = flag.Uint64("seed", 1, "seed of the first history of TestSimulate; the next one has the next seed")
	historiesFor  = flag.Duration("for", 0, "how long TestSimulate goes on, whatever -histories says")
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m).Run()) }

// TestSimulate plays seeded histories of one partition: brokers that crash, stop, are fenced while
// they live, see old images and lose answers. The production code decides who leads, who is in
// sync, where logs are cut and what is committed; logs, network and Postgres are simulated, and
// simChecker knows what clients were told. docs/internals/testing.md says more.
//
// The first history that fails is made as short as it can be, and told.
func TestSimulate(t *testing.T) { simulate(t, false, false) }

// TestSimulateTransactions is TestSimulate with producers that write transactions.
func TestSimulateTransactions(t *testing.T) { simulate(t, true, false) }

// TestSimulateBucket is both with replication through the bucket.
func TestSimulateBucket(t *testing.T) { simulate(t, false, true) }

func simulate(t *testing.T, transactions, bucket bool) {
	s := simSearch{first: *historiesSeed, transactions: transactions, bucket: bucket, began: time.Now()}
	stop := make(chan struct{})
	var progress, players sync.WaitGroup
	progress.Go(func() { s.report(t, stop) })
	for range runtime.GOMAXPROCS(0) {
		players.Go(s.play)
	}
	players.Wait()
	close(stop)
	progress.Wait()
	t.Log(s.String())
	if s.failed == nil {
		return
	}
	short := s.failed.shortened()
	w := short.play(true)
	t.Errorf("history %d fails (-histories 1 -seed %d), and so does this part of it:\n%s\n\n%s",
		s.failed.seed-s.first+1, s.failed.seed, short, strings.Join(w.story, "\n"))
}

// A history is the same every time: nothing in it depends on the order of a map, on a clock or on
// another history.
func TestHistoriesRepeat(t *testing.T) {
	for seed := range testenv.Size[uint64](40, 200) {
		h := newSimHistory(seed, seed%2 == 0, seed%3 == 0)
		first := h.play(true).story
		second := h.play(true).story
		if !slices.Equal(first, second) {
			t.Fatalf("seed %d went two ways:\n%s\n\n%s", seed, strings.Join(first, "\n"), strings.Join(second, "\n"))
		}
	}
}

// The checker notices when a replica in sync has lost a record that a client was told of, and
// nobody knows.
func TestSimulationNoticesLoss(t *testing.T) {
	w := newSimWorld(simSetup{brokers: 3, replicas: 3, minISR: 2, trouble: noTrouble}, true)
	if w.checker.elections(); w.checker.wrong != "" || len(w.checker.facts) == 0 {
		t.Fatalf("%q after %d records that went well", w.checker.wrong, len(w.checker.facts))
	}
	w.hosts[1].disk.log.truncateTo(0)
	if w.checker.elections(); !strings.Contains(w.checker.wrong,
		"broker 2 may be elected, and lacks at offset 0 record 1") {
		t.Fatalf("broker 2 has lost everything, and the checker says %q", w.checker.wrong)
	}
}

// simSearch is what the players have in common.
type simSearch struct {
	first                uint64
	transactions, bucket bool
	began                time.Time

	mu     sync.Mutex
	next   uint64 // histories that were begun
	shown  int    // records that clients were told of
	terms  int    // leader epochs
	failed *simHistory
}

// play plays one history after another until there are enough, or one fails. Those with lower seeds
// are played to their end: the one that is reported is always the first.
func (s *simSearch) play() {
	for {
		s.mu.Lock()
		enough := s.next >= uint64(cmp.Or(*histories, testenv.Size(500, 4000)))
		if *historiesFor > 0 {
			enough = time.Since(s.began) > *historiesFor
		}
		if enough || s.failed != nil {
			s.mu.Unlock()
			return
		}
		h := newSimHistory(s.first+s.next, s.transactions, s.bucket)
		s.next++
		s.mu.Unlock()

		w := h.play(false)

		s.mu.Lock()
		s.shown += len(w.checker.facts)
		s.terms += w.terms
		if w.checker.wrong != "" && (s.failed == nil || h.seed < s.failed.seed) {
			s.failed = &h
		}
		s.mu.Unlock()
	}
}

// report tells now and then how far the players are.
func (s *simSearch) report(t *testing.T, stop <-chan struct{}) {
	tick := time.NewTicker(10 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			t.Log(s.String())
		case <-stop:
			return
		}
	}
}

func (s *simSearch) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	took := time.Since(s.began)
	return fmt.Sprintf("%d histories from seed %d in %v (%.0f a second): %d records shown to clients, %d terms of "+
		"leaders", s.next, s.first, took.Round(time.Second/10), float64(s.next)/took.Seconds(), s.shown, s.terms)
}

// shortened leaves out the steps without which the history fails as well: large parts first, then
// single steps, until each one is needed.
func (h simHistory) shortened() simHistory {
	for size := len(h.steps) / 2; size > 0; {
		shorter := false
		for at := 0; at < len(h.steps); {
			if less := h.without(at, min(at+size, len(h.steps))); less.play(false).checker.wrong != "" {
				h = less
				shorter = true
			} else {
				at += size
			}
		}
		if size > 1 || !shorter {
			size /= 2
		}
	}
	return h
}

// without returns the history without the steps in [from, to).
func (h simHistory) without(from, to int) simHistory {
	steps := make([]simStep, 0, len(h.steps))
	h.steps = append(append(steps, h.steps[:from]...), h.steps[to:]...)
	return h
}
