package commitlog

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// The limit is the one that a plain list gives, whatever ends in which order.
func TestEndedTransactions(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var ended endedTxns
	var plain []endedTxn
	var highWatermark int64
	for marker := int64(100); marker < 3000; marker++ {
		txn := endedTxn{first: marker - 1 - random.Int64N(50), marker: marker}
		ended.add(txn)
		plain = append(plain, txn)
		if random.IntN(20) == 0 {
			highWatermark += random.Int64N(marker + 2 - highWatermark)
		}

		want := highWatermark
		for _, txn := range plain {
			if txn.marker >= highWatermark {
				want = min(want, txn.first)
			}
		}
		if got := ended.limit(highWatermark); got != want {
			t.Fatalf("marker %d, high watermark %d: limit %d, want %d", marker, highWatermark, got, want)
		}
	}
}

// TestVeryManyUnreplicatedMarkers: a follower stands still while more transactions end than the
// list has room for. When it catches up, the last stable offset passes no transaction before its
// marker is replicated, and never goes back.
func TestVeryManyUnreplicatedMarkers(t *testing.T) {
	const end = 2 * 3 * maxEnded // each transaction has a record at an even offset, and then its marker
	var ended endedTxns
	for first := int64(0); first < end; first += 2 {
		ended.add(endedTxn{first: first, marker: first + 1})
	}
	if n := len(ended.mu.list); n > maxEnded {
		t.Errorf("the list has %d entries", n)
	}

	var before int64
	for marker := int64(1); marker < end; marker += 2 {
		limit := ended.limit(marker)
		if limit >= marker || limit < before {
			t.Fatalf("the marker at %d is not replicated, and the limit goes from %d to %d", marker, before, limit)
		}
		before = limit
	}
	if limit := ended.limit(end); limit != end {
		t.Errorf("all is replicated up to %d, and the limit is %d", end, limit)
	}
}

// TestLastStableAmongManyTransactions: a log with 10,000 transactions finds its last stable offset
// about as fast as one with 10, while they are open and while their markers are not replicated. A
// search through all of them would take hundreds of times as long.
func TestLastStableAmongManyTransactions(t *testing.T) {
	const margin = 30
	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	few := lookupTimes(t, openLog(t, d, "topic-0", DefaultConfig()), 10)
	many := lookupTimes(t, openLog(t, d, "topic-1", DefaultConfig()), 10_000)
	for state := range few {
		if many[state] > margin*few[state] {
			t.Errorf("%s: lookups take %v among 10 transactions, and %v among 10,000", state, few[state], many[state])
		}
	}
}

// lookupTimes has n producers begin a transaction each, and then end it. It returns how long the
// log takes for lookups of its last stable offset in both states.
func lookupTimes(t *testing.T, l *Log, n int64) map[string]time.Duration {
	t.Helper()
	times := map[string]time.Duration{}
	for id := range n {
		mustAppend(t, l, producerBatch{id, 0, 0, 1, true}.build(), 0)
	}
	times["open"] = fastestLookups(t, l, n)

	for id := range n {
		mustAppend(t, l, marker(id, 0, true, 1), 0)
	}
	times["ended"] = fastestLookups(t, l, n)
	return times
}

// fastestLookups returns the best time of many short rounds. Even on a busy machine some rounds
// are not interrupted.
func fastestLookups(t *testing.T, l *Log, highWatermark int64) time.Duration {
	t.Helper()
	best := time.Duration(math.MaxInt64)
	for range 200 {
		began := time.Now()
		for range 200 {
			if stable := l.LastStable(highWatermark); stable != 0 {
				t.Fatalf("the last stable offset is %d", stable)
			}
		}
		best = min(best, time.Since(began))
	}
	return best
}
